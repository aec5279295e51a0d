/** Constants of Deno KV that the state machine and the API share. Stored data depends on them. */

/** The content type of a JavaScript value that V8 has serialised. */
export const V8_CONTENT_TYPE = "application/x-v8";
/** The content type of a `Deno.KvU64`: 8 bytes, little-endian. */
export const U64_CONTENT_TYPE = "application/x-u64le";

/** The bytes that a versionstamp adds to a key: 0x02, 20 hexadecimal digits, and 0x00. */
export const VERSIONSTAMP_KEY_BYTES = 22;

/** A versionstamp is the revision as a big-endian u64, followed by two zero bytes. */
export function versionstampOf(revision: number): Uint8Array {
  const stamp = new Uint8Array(10);
  for (let at = 7; revision > 0; revision = Math.floor(revision / 256)) {
    stamp[at--] = revision % 256;
  }
  return stamp;
}
