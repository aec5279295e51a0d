/**
 * The Hash port, implemented with the runtime's native functions. All but scrypt are synchronous,
 * which keeps simulations deterministic.
 */

import { halfSipHash, type Hash } from "../../base/mod.ts";
import { nodeCrypto, nodeZlib } from "./built_ins.ts";

/** Up to this length, computing a CRC in JavaScript is faster than calling the runtime. */
const SHORT_BYTES = 32;
/** A hash takes 32 MiB and about a tenth of a second. */
const SCRYPT_COST = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 * 1024 * 1024 };
const POLYNOMIAL = 0xedb88320;
const CRC_TABLE = Int32Array.from({ length: 256 }, (_, rest) => {
  for (let bit = 0; bit < 8; bit++) rest = (rest >>> 1) ^ (rest & 1 ? POLYNOMIAL : 0);
  return rest;
});

function shortCrc32(bytes: Uint8Array, seed: number): number {
  let crc = ~seed;
  for (let at = 0; at < bytes.length; at++) {
    crc = (crc >>> 8) ^ (CRC_TABLE[(crc ^ (bytes[at] as number)) & 0xff] as number);
  }
  return ~crc >>> 0;
}

export function nativeHash(): Hash {
  const [low, high] = crypto.getRandomValues(new Uint32Array(2)) as unknown as [number, number];
  const key = { low, high };
  return {
    crc32: (bytes, seed = 0) =>
      bytes.length <= SHORT_BYTES ? shortCrc32(bytes, seed) : nodeZlib().crc32(bytes, seed),
    sha256: (bytes) => new Uint8Array(nodeCrypto().createHash("sha256").update(bytes).digest()),
    scrypt: (password, salt) =>
      new Promise((resolve, reject) =>
        nodeCrypto().scrypt(
          password,
          salt,
          32,
          SCRYPT_COST,
          (error, key) => error ? reject(error) : resolve(new Uint8Array(key)),
        )
      ),
    md5: (bytes) => new Uint8Array(nodeCrypto().createHash("md5").update(bytes).digest()),
    keyed: (bytes) => halfSipHash(key, bytes),
    equal: (a, b) => a.length === b.length && nodeCrypto().timingSafeEqual(a, b),
  };
}
