/** What the state machine and the protocol of Deno KV agree on. Stored data depends on it. */

/** The content type of a JavaScript value that V8 has serialised. */
export const V8_TYPE = "application/x-v8";
/** The content type of a `Deno.KvU64`: 8 bytes, little-endian. */
export const U64_TYPE = "application/x-u64le";

/** What a versionstamp adds to a key: the byte 2, 20 hexadecimal digits, and the byte 0. */
export const VERSIONSTAMP_KEY_BYTES = 22;

/** The revision as a big-endian u64, and two zeros. */
export function versionstampOf(revision: number): Uint8Array {
  const stamp = new Uint8Array(10);
  for (let at = 7; revision > 0; revision = Math.floor(revision / 256)) {
    stamp[at--] = revision % 256;
  }
  return stamp;
}
