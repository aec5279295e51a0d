/** HPACK, with the examples of RFC 7541. */

import assert from "node:assert/strict";
import { FrameWriter } from "../../../src/api/http2/frames.ts";
import { HpackDecoder, writeField } from "../../../src/api/http2/hpack.ts";

function decoded(hex: string, decoder = new HpackDecoder()): string {
  const fields = decoder.decode(Uint8Array.fromHex(hex));
  return fields.ok ? fields.value.map((field) => field.join("=")).join(" ") : fields.error;
}

Deno.test("HpackDecoder decodes the requests of C.4, which refer to each other", () => {
  const decoder = new HpackDecoder();
  const first = ":method=GET :scheme=http :path=/ :authority=www.example.com";
  assert.equal(decoded("828684418cf1e3c2e5f23a6ba0ab90f4ff", decoder), first);
  assert.equal(decoded("828684be5886a8eb10649cbf", decoder), `${first} cache-control=no-cache`);
  assert.equal(
    decoded("828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf", decoder),
    ":method=GET :scheme=https :path=/index.html :authority=www.example.com custom-key=custom-value",
  );
  assert.equal(decoded("3f17be", decoder), "custom-key=custom-value", "54 bytes keep the newest");
  assert.match(decoded("bf", decoder), /outside/);
});

Deno.test("HpackDecoder refuses invalid blocks", () => {
  const reasons = {
    "80": /outside/,
    "3fe21f": /too large/,
    "8220": /after a field/,
    "ffffffffff01": /too long/,
    "048100": /padding/,
    "0481ff": /padding/,
    "0484ffffffff": /end mark/,
  };
  for (const [hex, reason] of Object.entries(reasons)) assert.match(decoded(hex), reason, hex);
});

Deno.test("writeField() encodes long values, and no line breaks", () => {
  const writer = new FrameWriter();
  writeField(writer, "content-type", "a\r\nb");
  writeField(writer, "x", "v".repeat(1_337));
  assert.equal(decoded(writer.take().toHex()), `content-type=a??b x=${"v".repeat(1_337)}`);
});
