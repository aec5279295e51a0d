/** Reading PEM and other text files that people have edited. */

import assert from "node:assert/strict";
import { decodeTextFile, parsePem, pemText, utf8 } from "../../src/base/mod.ts";
import { fc } from "../support/property.ts";

const [first, second] = [1, 2].map((seed) => ({
  label: "CERTIFICATE",
  bytes: new Uint8Array(100).fill(seed),
  encrypted: false,
})) as [Parameters<typeof pemText>[0], Parameters<typeof pemText>[0]];
const [one, two] = [pemText(first), pemText(second)];

const READABLE: Record<string, string> = {
  "as it should be": one + two,
  "a missing line break between them": one.trimEnd() + two,
  "no line break at the end": one + two.trimEnd(),
  "a byte-order mark in the middle, as of joined files": `${one}\ufeff${two}`,
  "the line breaks of Windows": (one + two).replaceAll("\n", "\r\n"),
  "the line breaks of old Macs": (one + two).replaceAll("\n", "\r"),
  "indentation, as in a file of YAML": (one + two).replaceAll(/^/gm, "    "),
  "line breaks spelled out, as in a variable": (one + two).replaceAll("\n", "\\n"),
  "text around them": `Bag Attributes\n    friendlyName: a\n${one}subject=CN = b\n\n${two}bye\n`,
  "all on one line": (one + two).replaceAll("\n", " "),
};

for (const [name, text] of Object.entries(READABLE)) {
  Deno.test(`parsePem() finds every block: ${name}`, () => {
    assert.deepEqual(parsePem(text), { ok: true, value: [first, second] });
  });
}

Deno.test("parsePem() says where a block is cut short or damaged", () => {
  const wrong = (text: string) => {
    const parsed = parsePem(text);
    return parsed.ok ? "" : parsed.error;
  };
  assert.equal(
    wrong(one + two.slice(0, 60)),
    "the CERTIFICATE that begins on line 6 has no END line: the file is cut short",
  );
  assert.equal(
    wrong(one.slice(0, 60) + two),
    "the CERTIFICATE that begins on line 1 has no END line: the file is cut short",
  );
  assert.equal(
    wrong(one + two.replace("AgIC", "A*IC")),
    "the CERTIFICATE that begins on line 6 is damaged: it is not base64",
  );
  assert.deepEqual(parsePem("nothing"), { ok: true, value: [] });
});

Deno.test("parsePem() sees which key OpenSSL has protected by a passphrase", () => {
  const headers = "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\n";
  const text = pemText({ ...first, label: "RSA PRIVATE KEY" }).replace("\n", `\n${headers}`);
  const parsed = parsePem(text);
  assert.deepEqual(parsed.ok && parsed.value.map(({ encrypted, bytes }) => [encrypted, bytes]), [
    [true, first.bytes],
  ]);
});

Deno.test("parsePem() takes any text, and what pemText() writes comes back", async () => {
  await fc.assert(fc.property(fc.string(), fc.uint8Array({ minLength: 1 }), (around, bytes) => {
    parsePem(one.slice(0, 40) + around + two.slice(20));
    const parsed = parsePem(pemText({ ...first, bytes }));
    return parsed.ok && parsed.value[0]?.bytes.toHex() === bytes.toHex();
  }));
});

Deno.test("decodeTextFile() takes what programs of any system write, and names what it cannot read", () => {
  const utf16 = (text: string) =>
    new Uint8Array(Uint16Array.from(text, (c) => c.charCodeAt(0)).buffer);
  assert.deepEqual(decodeTextFile(utf8("\ufeffa = 1")), { ok: true, value: "a = 1" });
  assert.deepEqual(decodeTextFile(utf8("ü")), { ok: true, value: "ü" });
  assert.deepEqual(decodeTextFile(new Uint8Array(0)), { ok: true, value: "" });
  assert.deepEqual(decodeTextFile(utf8("a\r\nb\rc\n")), { ok: true, value: "a\nb\nc\n" });
  assert.deepEqual(decodeTextFile(utf16("\ufeffä = 1\r\n")), { ok: true, value: "ä = 1\n" });
  assert.deepEqual(decodeTextFile(utf16("a = 1")), {
    ok: false,
    error: "line 1 has a zero byte, as in UTF-16 without a byte order mark; save it as UTF-8",
  });
  assert.deepEqual(decodeTextFile(utf16("1 = a\ufeff").reverse()), { ok: true, value: "a = 1" });
  assert.deepEqual(decodeTextFile(utf16("\ufeffa").subarray(0, 3)), {
    ok: false,
    error: "line 1 is not UTF-16LE text; save it as UTF-8",
  });
  assert.deepEqual(decodeTextFile(Uint8Array.of(0x61, 0x0a, 0xfc, 0x0a)), {
    ok: false,
    error: "line 2 is not UTF-8 text; save it as UTF-8",
  });
});
