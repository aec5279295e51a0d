/**
 * Items as lines of JSON, the format of `keva export` and `keva import`.
 *
 * Keys and values are text if they are valid UTF-8, otherwise base64 as `key64` and `value64`.
 * Unknown fields are errors, because an import without them would lose a part of the item.
 */

import * as z from "zod";
import { err, fromUtf8, limits, ok, printableText, type Result, utf8 } from "../../base/mod.ts";
import { terminalSafeJson } from "../common/mod.ts";

export type ExportedItem = {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Without one, the key keeps its type. */
  readonly contentType?: string | undefined;
  /** When the item expires, in milliseconds since 1970. Absent: never. */
  readonly expiresMs?: number;
  /** Lists of items name leases. An export has their expiry instead. */
  readonly lease?: string;
};

/** The longest line: JSON takes up to six bytes per byte of the value, plus the other fields. */
export const ITEM_LINE_BYTES_MAX = 6 * limits.valueBytesCeiling + 64 * 1024;

/** The least length of key plus value for guessing base64. Short text is often valid by chance. */
const ENCODED_LENGTH_MIN = 8;

const TEXT_EXPECTED = "it must be text in quotes";

const schema = z.strictObject({
  key: z.string(TEXT_EXPECTED).optional(),
  key64: z.base64().optional(),
  value: z.string(TEXT_EXPECTED).optional(),
  value64: z.base64().optional(),
  contentType: z.string().regex(/^[ -~]{0,255}$/, "it must be at most 255 ASCII characters")
    .optional(),
  expiresMs: z.int().min(1).max(1e15 - 1, "it must be milliseconds since 1970").optional(),
  lease: z.string().regex(/^[\da-f]{1,16}$/).optional(),
});

/**
 * Formats an item as a line. If the first item's key and value look like base64, its key is written
 * as `key64`, or `keva import` could not tell the file from `--json` output and would warn.
 */
export function formatItem(item: ExportedItem, isFirst: boolean): string {
  const { key, value, contentType, expiresMs } = item;
  const names = { ...named("key", key), ...named("value", value) };
  const { key: text, ...others } = names;
  const isUnclear = isFirst && looksLikeBase64(text, names["value"]);
  const shown = isUnclear ? { key64: key.toBase64(), ...others } : names;
  return terminalSafeJson({ ...shown, contentType, expiresMs });
}

export function parseItem(json: unknown): Result<ExportedItem, string> {
  const fields = schema.safeParse(json);
  if (!fields.success) {
    const [issue] = fields.error.issues;
    const where = issue?.path.length ? `${issue.path.join(".")}: ` : "";
    return err(printableText(`${where}${issue?.message}`));
  }
  const { key, key64, value, value64, contentType, expiresMs, lease } = fields.data;
  const bytes = [bytesOf("key", key, key64), bytesOf("value", value, value64)] as const;
  const [keyBytes, valueBytes] = bytes;
  if (!keyBytes.ok) return keyBytes;
  if (!valueBytes.ok) return valueBytes;
  const { length } = keyBytes.value;
  if (length === 0 || length > limits.keyBytesMax) return err(wrongKeyLength(length));
  const lifetime = expiresMs !== undefined ? { expiresMs } : lease !== undefined && { lease };
  return ok({ key: keyBytes.value, value: valueBytes.value, contentType, ...lifetime });
}

export function wrongKeyLength(bytes: number): string {
  return `the key has ${bytes} bytes, but must have 1 to ${limits.keyBytesMax}`;
}

/** Whether key and value are probably base64: both are valid, and the key is readable text. */
export function looksLikeBase64(key: unknown, value: unknown): boolean {
  if (typeof key !== "string" || typeof value !== "string") return false;
  if (key.length + value.length < ENCODED_LENGTH_MIN || fromStrictBase64(value) === null) {
    return false;
  }
  const decoded = fromStrictBase64(key);
  const text = decoded === null ? null : fromUtf8(decoded);
  return text !== null && text.ok && text.value !== "" && printableText(text.value) === text.value;
}

/** Null if the text is not valid base64. White space and missing padding are not accepted. */
export function fromStrictBase64(text: string): Uint8Array | null {
  if (/\s/.test(text)) return null;
  try {
    return Uint8Array.fromBase64(text, { lastChunkHandling: "strict" });
  } catch {
    return null;
  }
}

function named(name: "key" | "value", bytes: Uint8Array): Record<string, string> {
  const text = fromUtf8(bytes);
  return text.ok ? { [name]: text.value } : { [`${name}64`]: bytes.toBase64() };
}

function bytesOf(
  name: string,
  text: string | undefined,
  base64: string | undefined,
): Result<Uint8Array, string> {
  if (text !== undefined && base64 === undefined) {
    return text.isWellFormed() ? ok(utf8(text)) : err(`${name} is not valid text`);
  }
  if (base64 !== undefined && text === undefined) return ok(Uint8Array.fromBase64(base64));
  return err(`it needs either ${name} or ${name}64`);
}
