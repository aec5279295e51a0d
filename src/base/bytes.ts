/**
 * Byte helpers shared by every codec: a growing writer, a bounds-checked reader, and conversions
 * between bytes and text. Integers are little-endian; every length precedes its bytes.
 */

import { assert } from "./assert.ts";
import type { Hash } from "./ports.ts";
import { err, ok, type Result } from "./result.ts";

const encoder = new TextEncoder();
// `ignoreBOM` keeps a byte order mark, so that text which is read and written again stays the same.
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const HIGH = 2 ** 32;
/**
 * ASCII text up to this length is converted character by character, which is faster than a call of
 * the runtime's encoder or decoder.
 */
const SHORT_TEXT = 64;
/** Characters per call of `String.fromCharCode`, which takes each as an argument. */
const CODES_MAX = 1024;
/** The smallest buffer that a writer allocates when it grows. */
const CAPACITY_BYTES_MIN = 256;

const SHORT_PART = 48;
const LONG_INPUT = 4096;

export const EMPTY: Uint8Array = new Uint8Array(0);

export function utf8(text: string): Uint8Array {
  return encoder.encode(text);
}

export function fromUtf8(bytes: Uint8Array): Result<string, "invalid UTF-8"> {
  try {
    return ok(decoder.decode(bytes));
  } catch {
    return err("invalid UTF-8");
  }
}

export function bytesEqual(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

export function lengthOf(pieces: readonly Uint8Array[]): number {
  let length = 0;
  for (const piece of pieces) length += piece.length;
  return length;
}

export function concat(parts: readonly Uint8Array[]): Uint8Array {
  const all = new Uint8Array(lengthOf(parts));
  let offset = 0;
  for (const part of parts) {
    all.set(part, offset);
    offset += part.length;
  }
  return all;
}

/** Like {@link concat}, for a caller that owns `parts` and does not use them afterwards. */
export function concatAndFree(parts: readonly Uint8Array[]): Uint8Array {
  if (parts.length === 1) return parts[0] as Uint8Array;
  const all = concat(parts);
  parts.forEach(freeBytes);
  return all;
}

/**
 * Frees memory at once, where garbage would pile up faster than it is collected. A view of a part
 * of a buffer is left alone, because the rest may be in use.
 */
export function freeBytes({ buffer, length }: Uint8Array): void {
  if (length === buffer.byteLength) (buffer as ArrayBuffer).transfer(0);
}

/** The CRC-32 of `pieces` as if they were one byte string. */
export function crc32Of(hash: Hash, pieces: readonly Uint8Array[], seed = 0): number {
  return pieces.reduce((check, piece) => hash.crc32(piece, check), seed);
}

/**
 * Bytes as printable ASCII for logs, errors and `keva inspect`. Everything else, including the
 * backslash, becomes `\xNN`, so that a key cannot forge a log line or control the terminal.
 */
export function printable(bytes: Uint8Array, lengthMax = 64): string {
  let text = "";
  for (const byte of bytes.subarray(0, lengthMax)) {
    text += byte >= 0x20 && byte < 0x7f && byte !== 0x5c
      ? String.fromCharCode(byte)
      : `\\x${byte.toString(16).padStart(2, "0")}`;
  }
  return bytes.length > lengthMax ? `${text}… (${bytes.length} bytes)` : text;
}

/** Copies `bytes` if it is a small view that would keep a much larger buffer in memory. */
export function copyIfSmallView(bytes: Uint8Array): Uint8Array {
  return 2 * bytes.length >= bytes.buffer.byteLength ? bytes : bytes.slice();
}

const POOL_BYTES = 16 * 1024;
let pool = new ArrayBuffer(0);
let poolLeft = 0;

/**
 * Allocates a zeroed array for short-lived data. Small arrays are cut from a shared buffer, because
 * allocating a buffer for each is slow. The arrays never overlap.
 */
export function pooledBytes(length: number): Uint8Array {
  if (length > POOL_BYTES / 8) return new Uint8Array(length);
  if (length > poolLeft) pool = new ArrayBuffer(poolLeft = POOL_BYTES);
  return new Uint8Array(pool, poolLeft -= length, length);
}

/**
 * Appends to a growing buffer. `view()` shares the buffer, `finish()` gives it away.
 *
 * With `longBytesMin`, long byte strings are referenced instead of copied, because allocating large
 * buffers is slow. The result must then be read with `pieces()`, and offsets given to `pieces` and
 * `patchU32` must lie before the first referenced string.
 */
export class ByteWriter {
  #buffer: Uint8Array;
  #length = 0;
  readonly #longBytesMin: number;
  /** The byte strings that were not copied, and their positions in `#buffer`. */
  #long: { readonly at: number; readonly bytes: Uint8Array }[] = [];
  #longBytes = 0;

  /**
   * `first` is the initial buffer or its size. Byte strings of `longBytesMin` or more are
   * referenced instead of copied.
   */
  constructor(first: number | Uint8Array = CAPACITY_BYTES_MIN, longBytesMin = Infinity) {
    this.#buffer = typeof first === "number" ? new Uint8Array(first) : first;
    this.#longBytesMin = longBytesMin;
  }

  get length(): number {
    return this.#length + this.#longBytes;
  }

  u8(value: number): this {
    const at = this.#grow(1);
    this.#buffer[at] = value;
    return this;
  }

  u16(value: number): this {
    const at = this.#grow(2);
    const buffer = this.#buffer;
    buffer[at] = value;
    buffer[at + 1] = value >>> 8;
    return this;
  }

  u32(value: number): this {
    return this.patchU32(this.#grow(4), value);
  }

  /** A non-negative safe integer (below 2^53) in eight bytes. */
  u64(value: number): this {
    assert(value >= 0 && Number.isSafeInteger(value), "a non-negative safe integer");
    const at = this.#grow(8);
    return this.patchU32(at, value >>> 0).patchU32(at + 4, Math.floor(value / HIGH));
  }

  /** A signed 64-bit integer in eight bytes, in two's complement. */
  i64(value: bigint): this {
    const unsigned = BigInt.asUintN(64, value);
    assert(BigInt.asIntN(64, unsigned) === value, "a signed 64-bit integer");
    return this.u32(Number(unsigned & 0xffff_ffffn)).u32(Number(unsigned >> 32n));
  }

  raw(bytes: Uint8Array): this {
    if (bytes.length >= this.#longBytesMin) {
      this.#long.push({ at: this.#length, bytes });
      this.#longBytes += bytes.length;
      return this;
    }
    const at = this.#grow(bytes.length);
    this.#buffer.set(bytes, at);
    return this;
  }

  /** Appends a range of `bytes`. For short ranges, a loop is faster than `subarray`. */
  part(bytes: Uint8Array, from: number, length: number): this {
    if (length > SHORT_PART) return this.raw(bytes.subarray(from, from + length));
    const at = this.#grow(length);
    const buffer = this.#buffer;
    for (let i = 0; i < length; i++) buffer[at + i] = bytes[from + i] as number;
    return this;
  }

  /** Writes the length as u32, then the bytes. */
  bytes(bytes: Uint8Array): this {
    return this.u32(bytes.length).raw(bytes);
  }

  /** Writes the length as u32, then one byte per character. All characters must be below 256. */
  latin1(text: string): this {
    this.u32(text.length);
    const at = this.#grow(text.length);
    const buffer = this.#buffer;
    for (let i = 0; i < text.length; i++) buffer[at + i] = text.charCodeAt(i);
    return this;
  }

  /** Writes the length in bytes as u16, then the text as UTF-8. */
  text(text: string): this {
    if (isShortAscii(text)) {
      this.u16(text.length);
      const at = this.#grow(text.length);
      for (let i = 0; i < text.length; i++) this.#buffer[at + i] = text.charCodeAt(i);
      return this;
    }
    const bytes = utf8(text);
    assert(bytes.length <= 0xffff, "a text whose length fits into two bytes");
    return this.u16(bytes.length).raw(bytes);
  }

  /** Writes zeros up to the next multiple of `alignment`. */
  pad(alignment: number): this {
    const at = this.#grow((alignment - (this.length % alignment)) % alignment);
    this.#buffer.fill(0, at, this.#length);
    return this;
  }

  /** Overwrites four earlier bytes, for lengths and checksums that are known only at the end. */
  patchU32(at: number, value: number): this {
    setU32At(this.#buffer, at, value);
    return this;
  }

  /** The bytes written so far. They share the buffer, so they are valid until the next write. */
  view(): Uint8Array {
    assert(this.#long.length === 0, "everything is in the buffer");
    return this.#buffer.subarray(0, this.#length);
  }

  /**
   * Returns the bytes written since `from` as a list: the uncopied byte strings, and views of the
   * buffer between them. The views are valid until the next write.
   */
  pieces(from = 0): Uint8Array[] {
    const pieces: Uint8Array[] = [];
    let start = from;
    for (const { at, bytes } of this.#long) {
      if (at > start) pieces.push(this.#buffer.subarray(start, at));
      pieces.push(bytes);
      start = at;
    }
    if (this.#length > start) pieces.push(this.#buffer.subarray(start, this.#length));
    return pieces;
  }

  /** Returns the bytes written so far for the caller to keep, and starts a new buffer. */
  finish(): Uint8Array {
    const bytes = this.view();
    this.#buffer = EMPTY; // most writers are used once, so the next buffer is allocated on demand
    this.#length = 0;
    return bytes;
  }

  /** Starts over in the same buffer, which overwrites the bytes that `view` returned. */
  reset(): this {
    this.#length = 0;
    if (this.#long.length > 0) this.#long = [];
    this.#longBytes = 0;
    return this;
  }

  /**
   * Reserves `size` uninitialised bytes and returns their offset. This may replace `#buffer`, so
   * read `#buffer` after the call, not earlier in the same expression.
   */
  #grow(size: number): number {
    const at = this.#length;
    const needed = at + size;
    if (needed > this.#buffer.length) {
      const larger = new Uint8Array(Math.max(needed, this.#buffer.length * 2, CAPACITY_BYTES_MIN));
      larger.set(this.#buffer.subarray(0, at));
      this.#buffer = larger;
    }
    this.#length = needed;
    return at;
  }
}

/** The input ended early or is invalid. {@link decode} catches it. */
export class DecodeError extends Error {
  override readonly name = "DecodeError";
}

/**
 * Reads what {@link ByteWriter} writes. It never reads past the end, and returns views instead of
 * copies, so that a false length in the input cannot make it allocate memory. Throws
 * {@link DecodeError}, which {@link decode} turns into a Result.
 */
export class ByteReader {
  readonly #bytes: Uint8Array;
  /** The ArrayBuffer of a long input, or null. Creating views on it is faster than `subarray`. */
  readonly #memory: ArrayBufferLike | null = null;
  readonly #start: number = 0;
  #offset: number;

  /** Beginning at an `offset` is cheaper than making a view that begins there. */
  constructor(bytes: Uint8Array, offset = 0) {
    this.#bytes = bytes;
    this.#offset = offset;
    if (bytes.length < LONG_INPUT) return;
    this.#memory = bytes.buffer;
    this.#start = bytes.byteOffset;
  }

  get offset(): number {
    return this.#offset;
  }

  get remaining(): number {
    return this.#bytes.length - this.#offset;
  }

  u8(): number {
    return this.#bytes[this.#take(1)] as number;
  }

  flag(): boolean {
    return this.tag([0, 1], "flag") === 1;
  }

  u16(): number {
    const at = this.#take(2);
    return (this.#bytes[at] as number) | ((this.#bytes[at + 1] as number) << 8);
  }

  u32(): number {
    return u32At(this.#bytes, this.#take(4));
  }

  u64(): number {
    const at = this.#take(8);
    const high = u32At(this.#bytes, at + 4);
    // Without the multiplication, V8 keeps the result as an integer and allocates nothing for it.
    if (high === 0) return u32At(this.#bytes, at);
    if (high >= 2 ** 21) throw new DecodeError(`integer past 2^53 at byte ${at}`);
    return high * HIGH + u32At(this.#bytes, at);
  }

  i64(): bigint {
    const low = BigInt(this.u32());
    return BigInt.asIntN(64, low | (BigInt(this.u32()) << 32n));
  }

  /** A view of the bytes that have not been read yet. */
  get rest(): Uint8Array {
    return this.#bytes.subarray(this.#offset);
  }

  /** A view of the bytes that were read since `offset`. */
  since(offset: number): Uint8Array {
    return this.#bytes.subarray(offset, this.#offset);
  }

  /** Reads `length` bytes as a view, which keeps the whole input in memory. Copy it to store it. */
  raw(length: number): Uint8Array {
    const at = this.#take(length);
    if (this.#memory === null) return this.#bytes.subarray(at, at + length);
    return new Uint8Array(this.#memory, this.#start + at, length);
  }

  bytes(): Uint8Array {
    return this.raw(this.u32());
  }

  /** If the text is `likely`, that string is returned, which is faster than making a new one. */
  text(likely = ""): string {
    const at = this.#offset;
    const length = this.u16();
    if (length === 0) return "";
    const start = this.#take(length);
    if (length === likely.length && hasAsciiAt(this.#bytes, start, likely)) return likely;
    const short = shortAscii(this.#bytes, start, start + length);
    if (short !== null) return short;
    const text = fromUtf8(this.#bytes.subarray(start, start + length));
    if (!text.ok) throw new DecodeError(`${text.error} at byte ${at}`);
    return text.value;
  }

  /** Reads a one-byte tag, which must be one of `allowed`. */
  tag<T extends number>(allowed: readonly T[], what: string): T {
    const at = this.#offset;
    const tag = this.u8();
    if (!allowed.includes(tag as T)) throw new DecodeError(`unknown ${what} ${tag} at byte ${at}`);
    return tag as T;
  }

  /** Throws when bytes are left over: every value has exactly one encoding. */
  end(): void {
    if (this.remaining > 0) {
      throw new DecodeError(`${this.remaining} unexpected bytes at byte ${this.#offset}`);
    }
  }

  #take(size: number): number {
    const at = this.#offset;
    if (size > this.remaining) {
      throw new DecodeError(`${size} bytes wanted at byte ${at}, ${this.remaining} there`);
    }
    this.#offset = at + size;
    return at;
  }
}

/** Reads a little-endian u32. */
export function u32At(bytes: Uint8Array, at: number): number {
  const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
  return (low | ((bytes[at + 2] as number) << 16) | ((bytes[at + 3] as number) << 24)) >>> 0;
}

export function setU32At(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

function isShortAscii(text: string): boolean {
  if (text.length > SHORT_TEXT) return false;
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) >= 0x80) return false;
  return true;
}

/** Decodes short ASCII text. Returns null if the range is long or not ASCII. */
function shortAscii(bytes: Uint8Array, from: number, to: number): string | null {
  if (to - from > SHORT_TEXT || !isAscii(bytes, from, to)) return null;
  return latin1Text(bytes, from, to);
}

/** Whether `text` is ASCII, and `bytes` has it at `start`. The time depends only on its length. */
export function hasAsciiAt(bytes: Uint8Array, start: number, text: string): boolean {
  let difference = 0;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    difference |= code ^ (bytes[start + i] as number) | code >> 7;
  }
  return difference === 0;
}

export function isAscii(bytes: Uint8Array, from = 0, to = bytes.length): boolean {
  for (let at = from; at < to; at++) if ((bytes[at] as number) >= 0x80) return false;
  return true;
}

const codes: number[] = [];

/**
 * A string with one character per byte. Such strings have the order of their bytes, so they can be
 * keys of a Map or of a sorted tree. For short texts this takes a third of the time of the
 * runtime's decoder, and less than half of appending one character at a time.
 */
export function latin1Text(bytes: Uint8Array, from = 0, to = bytes.length): string {
  let text = "";
  for (let at = from; at < to;) {
    codes.length = Math.min(to - at, CODES_MAX);
    for (let i = 0; i < codes.length; i++) codes[i] = bytes[at++] as number;
    text += String.fromCharCode.apply(null, codes);
  }
  return text;
}

/** The bytes of a text that {@link latin1Text} made. */
export function latin1Bytes(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  return bytes;
}

/** Decodes base64. Returns undefined if `text` is not valid. */
export function fromBase64(text: string): Uint8Array | undefined {
  try {
    return Uint8Array.fromBase64(text);
  } catch {
    return undefined;
  }
}

/** Decodes all of `bytes`. Malformed input gives an error that names the offset. */
export function decode<T>(bytes: Uint8Array, read: (reader: ByteReader) => T): Result<T, string> {
  const reader = new ByteReader(bytes);
  try {
    const value = read(reader);
    reader.end();
    return ok(value);
  } catch (error) {
    if (error instanceof DecodeError) return err(error.message);
    throw error;
  }
}

/** Parses a JSON object. Invalid JSON and other values give an empty one. */
export function jsonObjectOf(bytes: Uint8Array): Readonly<Record<string, unknown>> {
  try {
    const value = JSON.parse(decoder.decode(bytes));
    return typeof value === "object" && value !== null ? value : {};
  } catch {
    return {};
  }
}
