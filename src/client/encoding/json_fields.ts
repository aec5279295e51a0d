/** Fields of the JSON that nodes send: bytes as text or base64, and lifetimes. */

import { utf8 } from "../../base/mod.ts";

/** Reads bytes from the text field `name`, or else from the base64 field `${name}Base64`. */
export function bytesFromJsonField(
  fields: Record<string, unknown>,
  name: string,
): Uint8Array | undefined {
  const [text, encoded] = [fields[name], fields[`${name}Base64`]];
  if (typeof text === "string") return utf8(text);
  return typeof encoded === "string" ? Uint8Array.fromBase64(encoded) : undefined;
}

/** Picks an item's lease or expiry time from its JSON fields. Empty if the item is permanent. */
export function pickLeaseOrExpiry(
  { expiresMs, lease }: Record<string, unknown>,
): { readonly expiresMs?: number; readonly lease?: string } {
  if (typeof lease === "string") return { lease };
  return typeof expiresMs === "number" ? { expiresMs } : {};
}
