/** The Ed25519 port, implemented with the runtime's native functions. */

import { Buffer } from "node:buffer";
import { concat, type Ed25519, type PublicKeyBytes } from "../../base/mod.ts";
import { nodeCrypto } from "./built_ins.ts";

export const ed25519: Ed25519 = {
  publicKey(privateKeyPem) {
    const spki = nodeCrypto().createPublicKey(nodeCrypto().createPrivateKey(privateKeyPem)).export({
      format: "der",
      type: "spki",
    });
    return new Uint8Array(spki.subarray(spki.length - KEY_BYTES));
  },
};

const KEY_BYTES = 32;
/** The fixed bytes that precede an Ed25519 key in a SubjectPublicKeyInfo (RFC 8410). */
const SPKI_HEAD = Uint8Array.fromHex("302a300506032b6570032100");

export function signWith(privateKeyPem: string, message: Uint8Array): Uint8Array {
  return new Uint8Array(
    nodeCrypto().sign(null, message, nodeCrypto().createPrivateKey(privateKeyPem)),
  );
}

/** Whether `signature` is the signature of `message` by `key`. */
export function verifyWith(
  key: PublicKeyBytes,
  message: Uint8Array,
  signature: Uint8Array,
): boolean {
  const spki = Buffer.from(concat([SPKI_HEAD, key]));
  return nodeCrypto().verify(
    null,
    message,
    nodeCrypto().createPublicKey({ key: spki, format: "der", type: "spki" }),
    signature,
  );
}
