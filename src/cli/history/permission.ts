/** Tells before a write whether the caller may read and write all of its keys. */

import { type KevaClient, KevaError } from "../../client/mod.ts";
import type { Selection } from "./selection.ts";

/** The refusal, if a permission is lacking. Other failures are left to the command itself. */
export async function permissionError(
  client: KevaClient,
  selection: Selection,
): Promise<KevaError | undefined> {
  try {
    // A revert to the same revision needs both permissions, and writes nothing.
    const revision = await client.revision();
    await client.revert({ ...selection, since: revision, until: revision });
  } catch (error) {
    if (!(error instanceof KevaError)) throw error;
    if (error.code === "forbidden") return error;
  }
  return undefined;
}
