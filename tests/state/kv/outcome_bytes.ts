import { ByteWriter } from "../../../src/base/mod.ts";
import { type Outcome, writeOutcome } from "../../../src/state/kv/mod.ts";

/** The encoding of one outcome in a buffer of its own. */
export function encodeOutcome(outcome: Outcome): Uint8Array {
  return writeOutcome(new ByteWriter(), outcome).finish();
}
