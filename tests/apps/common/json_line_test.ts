import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { keyValueJsonLine, terminalSafeJson } from "../../../src/apps/common/json_line.ts";

Deno.test("keyValueJsonLine() adds keyText and valueText after the other fields if they are text", () => {
  const item = { key: utf8("größe"), value: utf8("5 €\n"), contentType: "text/plain", revision: 7 };
  const line = keyValueJsonLine(item);
  assert.deepEqual(Object.entries(JSON.parse(line)), [
    ["key", "Z3LDtsOfZQ=="],
    ["value", "NSDigqwK"],
    ["contentType", "text/plain"],
    ["revision", 7],
    ["keyText", "größe"],
    ["valueText", "5 €\n"],
  ]);
  const binary = { kind: "put", key: Uint8Array.of(0xff), value: new Uint8Array(0) };
  assert.deepEqual(JSON.parse(keyValueJsonLine(binary)), {
    kind: "put",
    key: "/w==",
    value: "",
    valueText: "",
  });
  assert.deepEqual(JSON.parse(keyValueJsonLine({ kind: "synced" })), { kind: "synced" });
});

Deno.test("harmlessJson() returns equivalent JSON without control characters", () => {
  const value = { "a\x9b31m": "\x1b[2J \u202eabc \u2028 \x7f \u{e0001} ü 🙂 \ud800" };
  const line = terminalSafeJson(value);
  assert.deepEqual(JSON.parse(line), value);
  assert.doesNotMatch(line.trimEnd(), /[\p{C}\p{Zl}]/u);
  assert.match(line, / ü 🙂 /);
});
