/** Bodies in JSON: what is parsed, and what is refused before it costs anything. */

import assert from "node:assert/strict";
import { parseJsonBody } from "../../../src/api/http/json_body.ts";
import { limits, utf8 } from "../../../src/base/mod.ts";
import { fc } from "../../support/property.ts";
import { valueOf } from "../../support/value_of.ts";

const MIB = 1024 * 1024;
const TOO_MANY = `It has more than ${limits.jsonValuesMax} values.`;
const NO_JSON = "It is not JSON in UTF-8.";

async function parsed(
  body: Uint8Array | string,
  pause = () => Promise.resolve(),
): Promise<unknown> {
  const request = { body: typeof body === "string" ? utf8(body) : body };
  const result = valueOf(await parseJsonBody(request, { pause }));
  return result.ok ? result.value : result.error;
}

Deno.test("jsonBody() gives what JSON.parse does", async () => {
  await fc.assert(fc.property(fc.json({ stringUnit: "binary" }), async (text) => {
    assert.deepEqual(await parsed(text), JSON.parse(text));
  }));
  // Signs inside of texts are no values.
  for (const char of [",", "[", "{", '\\"', "\\\\", "ü"]) {
    const text = `{"a":"${char.repeat(MIB / 4)}"}`;
    assert.deepEqual(await parsed(text), JSON.parse(text));
  }
});

Deno.test("jsonBody() counts the values before it parses them", async () => {
  const numbers = (count: number) => `[${Array(count).fill("1").join()}]`;
  assert.equal((await parsed(numbers(limits.jsonValuesMax - 1)) as unknown[]).length, 4095);
  assert.equal(await parsed(numbers(limits.jsonValuesMax)), TOO_MANY);
  // None of them is JSON, which nobody finds out.
  const short = ["1,", "{},", "[],", '"",', "[", "{", '{"":', '"a":1,', '{"a":[', " [ "];
  for (const part of short) assert.equal(await parsed(part.repeat(MIB / 8)), TOO_MANY, part);
});

Deno.test("jsonBody() refuses what is no JSON", async () => {
  const bodies = ["", "{", '"', '"\\', "'a'", "\ufeff{}", "]".repeat(MIB), '"a'.repeat(MIB / 2)];
  for (const body of bodies) assert.equal(await parsed(body), NO_JSON);
  assert.equal(await parsed(new Uint8Array(MIB).fill(0xff)), NO_JSON);
});

Deno.test("jsonBody() lets others in while it reads a long body", async () => {
  let pauses = 0;
  const pause = () => Promise.resolve(void pauses++);
  await parsed(`"${"a".repeat(1000)}"`, pause);
  assert.equal(pauses, 0);
  await parsed(`"${"a".repeat(MIB)}"`, pause);
  assert.ok(pauses >= 3);
});
