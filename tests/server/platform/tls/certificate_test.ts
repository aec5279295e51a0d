/** The common names of certificates. */

import assert from "node:assert/strict";
import { latin1Bytes, latin1Text } from "../../../../src/base/mod.ts";
import { commonNames } from "../../../../src/server/platform/tls/certificate.ts";
import { Authority } from "../../../support/certificates.ts";

/** A certificate whose common name is a string of the ASN.1 type `tag`, with these bytes. */
async function namesIn(tag: string, bytes: string): Promise<string[]> {
  const filler = "x".repeat(bytes.length);
  const { certificate } = await (await Authority.make("CN=ca")).issue({ subject: `CN=${filler}` });
  const der = latin1Text(Uint8Array.fromBase64(certificate.replace(/-----[^-]+-----|\s/g, "")));
  const start = der.indexOf(filler);
  const tagAt = start - (bytes.length < 0x80 ? 2 : 3);
  return commonNames(latin1Bytes(
    der.slice(0, tagAt) + tag + der.slice(tagAt + 1, start) + bytes +
      der.slice(start + bytes.length),
  ));
}

Deno.test("commonNames() reads each type of string, and cuts no character short", async () => {
  const [utf8, bmp, universal] = ["\x0c", "\x1e", "\x1c"];
  assert.deepEqual(await namesIn(utf8, "Zo\xc3\xab, a"), ["Zoë, a"]);
  assert.deepEqual(await namesIn(bmp, "\0Z\0o\0\xeb"), ["Zoë"]);
  for (const count of [2, 40]) {
    const plain = "\0\0\0a".repeat(count);
    assert.deepEqual(await namesIn(universal, plain), ["a".repeat(count)]);
    assert.deepEqual(await namesIn(universal, `${plain}\0\x01\0a`), []);
  }
});
