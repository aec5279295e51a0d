/** Keys as text: as they are shown, and as they are typed. */

import {
  escapedValuePreview,
  fromUtf8,
  latin1Text,
  parseQuotedKey,
  utf8,
} from "../../../base/mod.ts";

const DATABASE = /^deno\/[\w.-]{1,64}\//;
const DATABASE_BYTES_MAX = 70;

/** The codes of the parts of a Deno KV key, which are those of FoundationDB's tuples. */
const BYTES = 0x01;
const STRING = 0x02;
const LONG_NEGATIVE = 0x0b;
const ZERO = 0x14;
const LONG_POSITIVE = 0x1d;
const DOUBLE = 0x21;
const FALSE = 0x26;
const TRUE = 0x27;

/** One decoded part of a Deno KV key: its text as in JavaScript, and the offset after it. */
type Part = readonly [text: string, end: number];

/** Formats a key for display. Decodes Deno KV keys, and escapes unprintable bytes in others. */
export function keyText(key: Uint8Array): string {
  return denoKeyText(key) ?? escapedValuePreview(key, Infinity);
}

/** Formats what follows `folder` in a key, or the whole key if nothing does. */
export function keyTextWithin(folder: Uint8Array, key: Uint8Array): string {
  if (key.length === folder.length) return keyText(key);
  // A database's name is ASCII, so it has as many characters as bytes.
  return denoKeyText(key)?.slice(folder.length) ??
    escapedValuePreview(key.subarray(folder.length), Infinity);
}

/** The prefix of the Deno KV database that contains a key, such as `deno/shop/`. */
export function denoDatabaseOf(key: Uint8Array): string | undefined {
  return DATABASE.exec(latin1Text(key.subarray(0, DATABASE_BYTES_MAX)))?.[0];
}

/** Reads a key as the command line does, so that `$'…'` can name any bytes. */
export function parseKeyInput(text: string): Uint8Array {
  const quoted = parseQuotedKey(text);
  return quoted.ok && quoted.value !== null ? quoted.value : utf8(text);
}

/** Formats a Deno KV key, as in `deno/shop/["users", 7]`. Returns null for other keys. */
function denoKeyText(key: Uint8Array): string | null {
  const database = denoDatabaseOf(key);
  if (database === undefined || database.length === key.length) return null;
  const parts: string[] = [];
  for (let at = database.length; at < key.length;) {
    const part = partAt(key, at);
    if (part === null || part[1] > key.length) return null;
    parts.push(part[0]);
    at = part[1];
  }
  return `${database}[${parts.join(", ")}]`;
}

function partAt(key: Uint8Array, at: number): Part | null {
  const code = key[at] as number;
  if (code === BYTES || code === STRING) return terminatedAt(key, at);
  if (code >= LONG_NEGATIVE && code <= LONG_POSITIVE) return integerAt(key, at);
  if (code === DOUBLE) return doubleAt(key, at);
  return code === FALSE || code === TRUE ? [String(code === TRUE), at + 1] : null;
}

/** Decodes a string or byte array. It ends with a zero; a zero within it is followed by 0xff. */
function terminatedAt(key: Uint8Array, start: number): Part | null {
  const bytes: number[] = [];
  let at = start + 1;
  for (; at < key.length && (key[at] !== 0 || key[at + 1] === 0xff); at += key[at] === 0 ? 2 : 1) {
    bytes.push(key[at] as number);
  }
  if (key[start] === BYTES) return [`Uint8Array [${bytes.join(", ")}]`, at + 1];
  const text = Uint8Array.from(bytes);
  if (!fromUtf8(text).ok) return null;
  return [`"${escapedValuePreview(text, Infinity).replaceAll('"', '\\"')}"`, at + 1];
}

/**
 * Decodes a bigint. The type code gives its sign and length; for long ones the next byte is the
 * length. The bytes of negative numbers are inverted.
 */
function integerAt(key: Uint8Array, at: number): Part {
  const code = key[at] as number;
  const mask = code < ZERO ? 0xff : 0;
  const isLong = code === LONG_NEGATIVE || code === LONG_POSITIVE;
  const start = at + (isLong ? 2 : 1);
  const end = start + (isLong ? (key[at + 1] ?? 0) ^ mask : Math.abs(code - ZERO));
  const size = BigInt(`0x0${key.subarray(start, end).map((byte) => byte ^ mask).toHex()}`);
  return [`${code < ZERO ? -size : size}n`, end];
}

/** Decodes a double. For sorting, a negative one has all bits inverted, any other only its sign. */
function doubleAt(key: Uint8Array, at: number): Part | null {
  const stored = key.subarray(at + 1, at + 9);
  if (stored.length < 8) return null;
  const isNegative = (stored[0] as number) < 0x80;
  const bytes = stored.map((byte, i) => byte ^ (isNegative ? 0xff : i === 0 ? 0x80 : 0));
  const value = new DataView(bytes.buffer).getFloat64(0);
  return [Object.is(value, -0) ? "-0" : String(value), at + 9];
}
