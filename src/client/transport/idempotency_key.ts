/** Names a write, so that the cluster applies it once however often it is sent. */

const RANDOM_KEY_BYTES = 16;

export function randomKey(): string {
  return crypto.getRandomValues(new Uint8Array(RANDOM_KEY_BYTES)).toHex();
}
