/** JSON files in different layouts and encodings. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { readJsonValues } from "../../../src/apps/formats/json_values.ts";
import { readLines } from "../../../src/apps/formats/lines.ts";

const ITEMS = [{ key: "größe {[", value: 'a "b" \\ \n' }, { key: "b", value: "" }];

/** In pieces, so that some characters and byte order marks are split. */
async function* pieces(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += 5) yield await Promise.resolve(bytes.slice(at, at + 5));
}

async function read(file: string | Uint8Array, lengthMax = 1_000) {
  const bytes = typeof file === "string" ? utf8(file) : file;
  const found = [];
  for await (const value of readJsonValues(readLines(pieces(bytes), 10_000), lengthMax)) {
    found.push(value);
  }
  return found;
}

function utf16(text: string, littleEndian: boolean): Uint8Array {
  const view = new DataView(new ArrayBuffer(text.length * 2));
  for (let at = 0; at < text.length; at++) {
    view.setUint16(at * 2, text.charCodeAt(at), littleEndian);
  }
  return new Uint8Array(view.buffer);
}

Deno.test("jsonValues() reads values on one line or several, in any encoding", async () => {
  const lines = ITEMS.map((item) => JSON.stringify(item)).join("\n");
  const files = {
    lines,
    "no line end, blank lines": `\n\n${lines.replace("\n", "\n\n \n")}`,
    CRLF: `${lines.replace("\n", "\r\n")}\r\n`,
    "CR alone": `${lines.replace("\n", "\r")}\r`,
    "byte-order mark": `\ufeff${lines}\n`,
    "UTF-16 from PowerShell": utf16(`\ufeff${lines}\r\n`, true),
    "UTF-16, big-endian": utf16(`\ufeff${lines}\n`, false),
    pretty: ITEMS.map((item) => JSON.stringify(item, null, 2)).join("\n"),
    "pretty with tabs and CRLF": ITEMS.map((item) => JSON.stringify(item, null, "\t")).join("\n")
      .replaceAll("\n", "\r\n"),
  };
  for (const [name, file] of Object.entries(files)) {
    assert.deepEqual((await read(file)).map(({ value }) => value), ITEMS, name);
  }
  assert.deepEqual((await read(JSON.stringify(ITEMS, null, 2)))[0]?.value, ITEMS);
  assert.deepEqual((await read(`\n{}\n{\n}\n[1]`)).map(({ line }) => line), [2, 3, 5]);
  assert.deepEqual(await read(""), []);
});

Deno.test("jsonValues() reports the line and the reason of invalid JSON", async () => {
  const cases: [string | Uint8Array, RegExp][] = [
    ["{}\n\nkey=value\n", /^line 3: it is not valid JSON: unexpected "k" in column 1$/],
    ['{"then": [\n\n  {"a": 1},\n]}', /^line 4: .* comma before the closing \]$/],
    ['{\n"a": 1\n"b": 2\n}', /^line 3: .*: unexpected "\\"" in column 1$/],
    ['{"a": “b”}', /^line 1: .*: unexpected "“" in column 7$/],
    ["{}\r\r{a}\r", /^line 3: .* unexpected "a" in column 2$/],
    ['{}\n{"a": 1', /^line 2: .* is incomplete$/],
    ['{}\n{"a": "b\nc"}', /^line 2: .* in it as \\n and \\t$/],
    ['{}\n{"a": "b\tc"}', /^line 2: .* in it as \\n and \\t$/],
    ['{"a": 1}}', /^line 1: .* unexpected "}"/],
    [Uint8Array.of(0x1f, 0x8b, 8, 0, 0), /^it is compressed; unpack it first, .*gunzip$/],
    [utf16("\ufeff{}", true).subarray(0, 5), /^line 1 is not UTF-16LE text/],
    [utf16("{}", true), /^line 1 has a zero byte, as in UTF-16 without a byte order mark/],
    [Uint8Array.of(...utf8('1\n"aä"\n'), 0xe9, 10), /^line 3 is not UTF-8 text/],
    [Uint8Array.of(...utf8("1\n22\n"), 0xe9, 10, 10), /^line 3 is not UTF-8 text/],
    [Uint8Array.of(10, 0x22, 0xe9, 0x22), /^line 2 is not UTF-8 text; save it as UTF-8$/],
  ];
  for (const [file, message] of cases) {
    await assert.rejects(read(file), { name: "CommandError", message });
  }
});

Deno.test("jsonValues() refuses a value that exceeds the limit", async () => {
  const rest = `{"a": "${"b".repeat(90)}"}\n`.repeat(50);
  await assert.rejects(
    read(`{"a": [\n${rest}`, 500),
    /^CommandError: line 3: .* unexpected "{"/,
  );
});
