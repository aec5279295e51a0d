/** How the web page turns keys and values into text, and back. */

import assert from "node:assert/strict";
import * as fc from "fast-check";
import { concat, printedKey, utf8 } from "../../../src/base/mod.ts";
import { keyText, parseKeyInput } from "../../../src/apps/ui/common/key_text.ts";
import {
  editableText,
  fromHexText,
  hexText,
  indentedJson,
  sliceAtUtf8Boundaries,
} from "../../../src/apps/ui/keys/value_text.ts";

const DATABASE = utf8("deno/shop/");

/** As Deno has stored them in a local database. */
const DENO_KEYS = {
  "2726": "[true, false]",
  "0100ffff00": "[Uint8Array [0, 255]]",
  "0275736572730021c01c000000000000": '["users", 7]',
  "02c3a400ff2200": '["ä\\x00\\""]',
  "0bf6bfffffffffffffffff": "[-1180591620717411303424n]",
  "1416012c12fed3": "[0n, 300n, -300n]",
  "1d09400000000000000000": "[1180591620717411303424n]",
  "214007ffffffffffff217fffffffffffffff21fff0000000000000": "[-1.5, -0, Infinity]",
};

function denoKey(digits: string): Uint8Array {
  return concat([DATABASE, fromHexText(digits) as Uint8Array]);
}

Deno.test("a key of Deno KV is shown as its parts", () => {
  for (const [digits, text] of Object.entries(DENO_KEYS)) {
    assert.equal(keyText(denoKey(digits)), `deno/shop/${text}`);
  }
});

Deno.test("a key under deno/ that is not in the encoding of Deno KV is shown as it is", () => {
  assert.equal(keyText(utf8("deno/shop/plain")), "deno/shop/plain");
  assert.equal(keyText(denoKey("0261")), "deno/shop/\\x02a");
  for (const cut of ["21c0", "1601", "1d", "02ff00"]) {
    assert.doesNotMatch(keyText(denoKey(cut)), /\[/);
  }
});

Deno.test("no key is shown with an invisible character, and each survives a link", async () => {
  await fc.assert(fc.property(fc.uint8Array({ minLength: 1 }), fc.boolean(), (bytes, isDeno) => {
    const key = isDeno ? concat([DATABASE, bytes]) : bytes;
    assert.doesNotMatch(keyText(key), /\p{C}/u);
    assert.deepEqual(parseKeyInput(printedKey(key)), key);
  }));
});

Deno.test("JSON is indented without a change of its numbers", async () => {
  await fc.assert(fc.property(fc.jsonValue({ maxDepth: 6 }), (value) => {
    assert.equal(indentedJson(utf8(JSON.stringify(value))), JSON.stringify(value, null, 2));
  }));
  assert.equal(indentedJson(utf8("[12345678901234567890]")), "[\n  12345678901234567890\n]");
  assert.equal(indentedJson(utf8("{a}")), null);
  const nested = indentedJson(utf8("[".repeat(2_000) + "]".repeat(2_000))) as string;
  assert.ok(nested.length < 200_000);
});

Deno.test("the parts of a long text have whole characters, and all of them", () => {
  const text = utf8("aä€😀".repeat(5));
  const parts = Array.from({ length: 8 }, (_, i) => sliceAtUtf8Boundaries(text, 7 * i, 7 * i + 7));
  const decoder = new TextDecoder("utf-8", { fatal: true });
  assert.equal(parts.map((part) => decoder.decode(part)).join(""), "aä€😀".repeat(5));
});

Deno.test("a value that a text field would change is edited as bytes", () => {
  assert.equal(editableText(utf8("a\n\tä")), "a\n\tä");
  for (const value of [utf8("a\r\n"), utf8("\0"), utf8("\u202e"), Uint8Array.of(0xff)]) {
    assert.equal(editableText(value), null);
    assert.deepEqual(fromHexText(hexText(value)), value);
  }
  for (const wrong of ["0", "0 0", "zz"]) assert.equal(fromHexText(wrong), null);
});
