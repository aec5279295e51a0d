/** What programs get for stored values, and where JSON is wrong. */

import assert from "node:assert/strict";
import { jsonFault, limits, utf8 } from "../../src/base/mod.ts";
import { kindOf, LINE_LENGTH_MAX, parseTypedValue } from "../../src/model/mod.ts";
import { golden } from "../support/golden.ts";
import { fc } from "../support/property.ts";

Deno.test("parseTypedValue() reads literals and lists, and rounds no integer", () => {
  const cases: [string, string, unknown][] = [
    ["yaml", "False\n", false],
    ["yaml", "", null],
    ["yaml", "[0x1F, a b, 'it''s', http://a:1, {? \"k\" : ~},]", [31, "a b", "it's", "http://a:1", {
      k: null,
    }]],
    ["toml", "[1_0, {1 = 2026-01-02 03:04:05}]", [10, { 1: "2026-01-02 03:04:05" }]],
    ["toml", "9_007_199_254_740_993", 9007199254740993n],
    ["json", '{"__proto__":[-9007199254740993,"9007199254740993",0.9007199254740993]}', {
      ["__proto__"]: [-9007199254740993n, "9007199254740993", 0.9007199254740993],
    }],
  ];
  for (const [syntax, text, value] of cases) {
    assert.deepEqual(parseTypedValue(text, `application/${syntax}`), value);
  }
});

Deno.test("parseTypedValue() leaves files and unclear spellings as text", () => {
  for (const text of ["no", "010", "0_", "a: 1\n", "- a", "[1] # c", "[1", "[a]\nb = 1", "12:30"]) {
    for (const type of ["application/yaml", "application/toml"]) {
      assert.equal(parseTypedValue(text, type), text);
    }
  }
});

Deno.test("jsonFault() agrees with JSON.parse, and names the place", async () => {
  assert.equal(jsonFault('{\n "a": 1,,}')?.text, 'unexpected "," in line 2, column 9');
  assert.equal(jsonFault("[1")?.text, "unexpected end in line 1, column 3");
  const char = fc.constantFrom("", ...'[]{},:"\\\n 0-.e');
  await fc.assert(
    fc.property(fc.json(), fc.nat(), char, (json, place, char) => {
      const at = place % (json.length + 1);
      const text = json.slice(0, at) + char + json.slice(at + 1);
      if (jsonFault(text)) assert.throws(() => JSON.parse(text));
      else JSON.parse(text);
    }),
    { numRuns: 3_000 },
  );
});

Deno.test("the parsers that the state machine calls give what format level 5 has frozen", () => {
  const words = [
    ..."true True no null ~ 5 007 010 1e3 0x1F 1_0 .inf inf 12:30 2026-01-02 flase € \"a\" 'a'"
      .split(" "),
    "",
  ];
  const texts = [
    ...words.flatMap((word) => [word, `[${word}]`, `{a: ${word}}`, `{a = ${word}}`]),
    ...[
      "[1,]",
      "[1,,]",
      "[1",
      "[\n1\n]",
      '{"a":1,"a":2}',
      "{a: 1, a: 2}",
      "\ufeff1\r\n",
      "a: 1",
      "[- a]",
    ],
  ];
  const lines = texts.map((text) =>
    JSON.stringify([
      text,
      ...["json", "yaml", "toml"].map((syntax) =>
        kindOf({ value: utf8(text), contentType: `application/${syntax}` }) ?? "-"
      ),
    ])
  );
  golden(import.meta.url, "kinds_level_5.txt", `${lines.join("\n")}\n`);
});

Deno.test("no value of the greatest length makes a parser of the state machine throw", () => {
  for (
    const [start, part] of [
      ["", "["],
      ["[", "a"],
      ["[", "a:"],
      ['["', "\\n"],
      ["[", "''"],
      ["0x", "f"],
      ["[", " "],
    ] as const
  ) {
    for (const length of [LINE_LENGTH_MAX, limits.valueBytesCeiling]) {
      const value = utf8(start + part.repeat((length - 2) / part.length));
      for (const syntax of ["json", "yaml", "toml"]) {
        assert.equal(kindOf({ value, contentType: `application/${syntax}` }), undefined);
      }
    }
  }
});
