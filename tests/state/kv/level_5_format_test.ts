/** The commands that level 5 adds, and those that it applies differently. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import {
  type Command,
  decodeCommand,
  encodeCommand,
  KvState,
  raiseLevelCommand,
} from "../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { golden, hexDump } from "../../support/golden.ts";
import { applyTo } from "../../support/state.ts";
import { valueOf } from "../../support/value_of.ts";
import { encodeOutcome } from "./outcome_bytes.ts";

const key = utf8("flag");
const put = (text: string) => ({ kind: "put", key, value: utf8(text), contentType: "" } as const);

function withFlag(level: number) {
  const state = new KvState(nativeHash());
  const apply = (command: Command) => applyTo(state, state.applied + 1, encodeCommand(command));
  apply(raiseLevelCommand([], level));
  apply({ checks: [], mutations: [{ ...put("true"), contentType: "application/json" }] });
  return { apply, type: () => state.find(key)?.contentType };
}

Deno.test("puts that keep a type, and their outcomes, have the bytes of level 5", () => {
  const { apply } = withFlag(5);
  const commands: Command[] = [
    { checks: [], mutations: [{ ...put("5"), keepsType: "always" }] },
    {
      checks: [],
      steps: [{ ...put("false"), keepsType: "ifFits", lifetime: { afterMs: 9 } }],
      elseSteps: [],
    },
  ];
  const texts = commands.map((command) => {
    const bytes = encodeCommand(command);
    assert.deepEqual(valueOf(decodeCommand(bytes)), { timeMs: 0, ...command });
    return `${hexDump(bytes)}# outcome\n${hexDump(encodeOutcome(apply(command)))}`;
  });
  golden(import.meta.url, "commands_level_5.txt", texts.join("\n"));
});

Deno.test("a put of etcd's API keeps a type that fits from level 5 on, and is never refused", () => {
  for (const [level, kept] of [[4, ""], [5, "application/json"]] as const) {
    const { apply, type } = withFlag(level);
    for (const [text, expected] of [["false", kept], ["flase", ""]] as const) {
      const { kind } = apply({ action: { ...put(text), lease: 0n, returnsPrevious: false } });
      assert.deepEqual([kind, type()], ["actionApplied", expected]);
    }
  }
});

Deno.test("an append in a log of level 4 is applied as it was", () => {
  const append = { kind: "append", key, value: utf8("!"), bytesMax: 9 } as const;
  const outcomes = [4, 5].map((level) =>
    withFlag(level).apply({ checks: [], steps: [append], elseSteps: [] }).kind
  );
  assert.deepEqual(outcomes, ["transactionApplied", "stepFailed"]);
});
