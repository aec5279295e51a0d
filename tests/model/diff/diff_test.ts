/** The changed lines of two values. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { lineDiff } from "../../../src/model/diff/mod.ts";

function numbers(count: number, prefix = ""): string {
  return Array.from({ length: count }, (_, at) => `${prefix}${at}\n`).join("");
}

Deno.test("lineDiff() shows a changed line with two lines on each side", () => {
  const lines = lineDiff(utf8(numbers(11)), utf8(numbers(11).replace("5", "five")));
  assert.deepEqual(lines?.map(({ kind, text }) => `${kind} ${text}`), [
    "skipped 3 unchanged lines",
    "same 3",
    "same 4",
    "removed 5",
    "added five",
    "same 6",
    "same 7",
    "skipped 3 unchanged lines",
  ]);
});

Deno.test("lineDiff() gives up on bytes that are no text, and on too much work", () => {
  assert.equal(lineDiff(utf8("a"), Uint8Array.of(0xff)), null);
  assert.equal(lineDiff(utf8("a"), utf8("a\0")), null);
  assert.equal(lineDiff(utf8(numbers(20_001)), utf8(numbers(20_001))), null);
  assert.equal(lineDiff(utf8(numbers(600)), utf8(numbers(600, "x"))), null);
});
