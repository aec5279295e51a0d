/** JSON with bytes: the same as from `JSON.stringify`, but in ASCII and in pieces. */

import assert from "node:assert/strict";
import { JsonWriter, toAsciiJsonBytes } from "../../../src/api/http/json_bytes.ts";
import { fromUtf8, latin1Text, utf8 } from "../../../src/base/mod.ts";
import { Harness } from "../support.ts";
import { fc } from "../../support/property.ts";

const MIB = 1024 * 1024;

/** The JSON of one object, and the most bytes that were written between two pauses. */
async function written(
  fields: Record<string, unknown>,
): Promise<{ text: string; pauses: number }> {
  let pauses = 0;
  const writer = new JsonWriter({ pause: () => Promise.resolve(void pauses++) });
  await writer.object(fields);
  const text = latin1Text(await writer.finish());
  assert.match(text, /^[\x20-\x7e]*$/);
  return { text, pauses };
}

function expected(name: string, bytes: Uint8Array): Record<string, string> {
  const text = fromUtf8(bytes);
  return text.ok ? { [name]: text.value } : { [`${name}Base64`]: bytes.toBase64() };
}

Deno.test("toAsciiJsonBytes() returns equivalent JSON in ASCII", async () => {
  await fc.assert(fc.property(fc.json({ stringUnit: "binary" }), (json) => {
    const text = latin1Text(toAsciiJsonBytes(json));
    assert.match(text, /^[\x20-\x7e]*$/);
    assert.deepEqual(JSON.parse(text), JSON.parse(json));
  }));
  assert.equal(
    latin1Text(toAsciiJsonBytes('"ü\x7f€😀"')),
    String.raw`"\u00fc\u007f\u20ac\ud83d\ude00"`,
  );
});

Deno.test("JsonWriter writes short and long bytes in the same form", async () => {
  const pieces = ["a", "ü", "€", "😀", "\0", '"\\\n', "\ufeff", "\x7f"].map((text) => utf8(text));
  const broken = [[0x80], [0xc3], [0xf0, 0x9f, 0x98], [0xed, 0xa0, 0x80]].map((bytes) =>
    Uint8Array.from(bytes)
  );
  const unit = fc.oneof(
    { weight: 20, arbitrary: fc.constantFrom(...pieces) },
    { weight: 1, arbitrary: fc.constantFrom(...broken) },
  );
  const bytes = fc.tuple(fc.array(unit, { maxLength: 8 }), fc.integer({ min: 0, max: 20_000 }))
    .map(([units, times]) => {
      const once = units.flatMap((one) => [...one]);
      return Uint8Array.from(
        { length: once.length * times },
        (_, at) => once[at % once.length] ?? 0,
      );
    });
  await fc.assert(
    fc.property(bytes, fc.constantFrom({}, { a: 1, b: undefined }), async (value, others) => {
      const { text } = await written({ ...others, value });
      assert.deepEqual(
        JSON.parse(text),
        JSON.parse(JSON.stringify({ ...others, ...expected("value", value) })),
      );
    }),
    { numRuns: 60 },
  );
});

Deno.test("JsonWriter pauses while it writes a long value", async () => {
  assert.equal((await written({ value: utf8("a".repeat(1000)) })).pauses, 0);
  for (const value of [utf8("ü".repeat(MIB)), new Uint8Array(2 * MIB).fill(0xff)]) {
    const { text, pauses } = await written({ value });
    assert.ok(pauses >= text.length / MIB, `${pauses} pauses for ${text.length} bytes`);
  }
});

Deno.test("other requests are served while a list or a watch writes a long value", async () => {
  const harness = await Harness.start();
  const value = utf8("ü".repeat(MIB / 4));
  harness.replica.change({ kind: "put", key: utf8("long"), value, contentType: "" });
  const get = (target: string) => `GET /v1/storage/${target} HTTP/1.1\r\nHost: n1\r\n\r\n`;
  const { clock } = harness;
  const pause = clock.yield.bind(clock);
  for (const target of ["keys?values=true", "watch?initial=true", "watch?from=1"]) {
    const [reader, other] = [await harness.connect(), await harness.connect()];
    const gate = Promise.withResolvers<void>();
    let pauses = 0;
    clock.yield = () => ++pauses === 1 ? gate.promise : pause();
    const before = await reader.exchange(get(target));
    assert.ok(!before.includes("00fc"), `${target} was written in one piece`);
    assert.match(await other.exchange(get("key/none")), /^HTTP\/1.1 204 /);
    gate.resolve();
    const text = await reader.exchange("");
    assert.equal(text.split(String.raw`\u00fc`).length - 1, MIB / 4);
    assert.ok(pauses >= text.length / MIB, `${pauses} pauses for ${text.length} bytes`);
    clock.yield = pause;
    reader.close();
    other.close();
  }
  await harness.stop();
});
