/** What programs get for stored values, and where JSON is wrong. */

import assert from "node:assert/strict";
import { jsonFault, parseTypedValue } from "../../src/base/mod.ts";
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

Deno.test("jsonFault() agrees with JSON.parse, and names the place", () => {
  assert.equal(jsonFault('{\n "a": 1,,}')?.text, 'unexpected "," in line 2, column 9');
  assert.equal(jsonFault("[1")?.text, "unexpected end in line 1, column 3");
  const char = fc.constantFrom("", ...'[]{},:"\\\n 0-.e');
  fc.assert(
    fc.property(fc.json(), fc.nat(), char, (json, place, char) => {
      const at = place % (json.length + 1);
      const text = json.slice(0, at) + char + json.slice(at + 1);
      if (jsonFault(text)) assert.throws(() => JSON.parse(text));
      else JSON.parse(text);
    }),
    { numRuns: 3_000 },
  );
});
