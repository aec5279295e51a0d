import assert from "node:assert/strict";
import { parseRemoteReason } from "../../src/model/mod.ts";

Deno.test("the sentences of released nodes are recognised", () => {
  const rows = [
    ["n2 is bound to data directory 0a, not 0b: its data was lost", "otherDirectory"],
    ["n2 already runs in another process, on a copy of its data directory", "duplicateProcess"],
    ["n2 was at start 12 of its data directory before, now at 3", "oldCopy"],
    ["n2 claims the identity of this node", "sameName"],
    ["If it is new, use another node, because this one is not up to date.", "staleNode"],
    ["n2 is no member of this cluster", undefined],
  ] as const;
  for (const [text, code] of rows) assert.equal(parseRemoteReason(text), code, text);
});
