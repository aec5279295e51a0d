/**
 * Protocol Buffers (proto3). A message is described by a table of its fields, from which its type
 * follows. Bytes are decoded as views, and long ones are encoded without a copy.
 */

import {
  ByteWriter,
  DecodeError,
  EMPTY,
  err,
  fromUtf8,
  ok,
  type Result,
  utf8,
} from "../../base/mod.ts";

type Scalars = {
  /** Any integer type without zigzag encoding, or an enumeration. Exact between ±2^53. */
  int: number;
  bool: boolean;
  bytes: Uint8Array;
  string: string;
};

/** A field with `countMax` is repeated, and a message with more of it is refused. */
type Field = readonly [number: number, type: keyof Scalars | Schema, countMax?: number];
export type Schema = { readonly [name: string]: Field };

/** A decoded message. Absent fields have their default values. */
export type Decoded<S> = S extends keyof Scalars ? Scalars[S] : {
  [Name in keyof S]: S[Name] extends readonly [number, infer T, number] ? Decoded<T>[]
    : S[Name] extends readonly [number, infer T] ? Decoded<T>
    : never;
};

/** A message to encode, which may leave fields out. */
export type Encodable<S> = S extends keyof Scalars ? Scalars[S] : {
  [Name in keyof S]?: S[Name] extends readonly [number, infer T, number] ? readonly Encodable<T>[]
    : S[Name] extends readonly [number, infer T] ? Encodable<T> | undefined
    : never;
};

type Values = Record<string, unknown>;

const VARINT = 0;
const FIXED_64 = 1;
const DELIMITED = 2;
const FIXED_32 = 5;
const VARINT_BYTES_MAX = 10;
const UNCOPIED_BYTES_MIN = 256;
const DEFAULTS: Scalars = { int: 0, bool: false, bytes: EMPTY, string: "" };

// --- Decoding ------------------------------------------------------------------------------------

/** Unknown fields are skipped. */
export function decodeMessage<S extends Schema>(
  schema: S,
  bytes: Uint8Array,
): Result<Decoded<S>, string> {
  try {
    const reader = new MessageReader(bytes, 0, bytes.length);
    return ok(readFields(reader, schema, defaultsOf(schema)) as Decoded<S>);
  } catch (error) {
    if (error instanceof DecodeError) return err(error.message);
    throw error;
  }
}

function defaultsOf(schema: Schema): Values {
  const values: Values = {};
  for (const name in schema) {
    const { 1: type, 2: countMax } = schema[name] as Field;
    if (countMax !== undefined) values[name] = [];
    else values[name] = typeof type === "string" ? DEFAULTS[type] : defaultsOf(type);
  }
  return values;
}

function readFields(reader: MessageReader, schema: Schema, values: Values): Values {
  while (reader.next()) {
    for (const name in schema) {
      const { 0: number, 1: type, 2: countMax } = schema[name] as Field;
      if (number !== reader.number) continue;
      const isPacked = countMax !== undefined && isVarint(type) && reader.wireType === DELIMITED;
      if (!isPacked && reader.wireType !== (isVarint(type) ? VARINT : DELIMITED)) {
        throw new DecodeError(`the field ${name} has another type`);
      }
      if (countMax === undefined) {
        values[name] = readValue(reader, type, values[name]);
        break;
      }
      const list = values[name] as unknown[];
      if (isPacked) {
        const packed = reader.inner();
        while (list.length <= countMax && packed.nextPacked()) list.push(readValue(packed, type));
      } else list.push(readValue(reader, type));
      if (list.length > countMax) throw new DecodeError(`it has more than ${countMax} ${name}`);
    }
  }
  return values;
}

/** A message that occurs again is merged into the `earlier` one. */
function readValue(reader: MessageReader, type: Field[1], earlier?: unknown): unknown {
  if (typeof type !== "string") {
    return readFields(reader.inner(), type, earlier as Values | undefined ?? defaultsOf(type));
  }
  if (isVarint(type)) return type === "int" ? reader.value : reader.value !== 0;
  const bytes = reader.bytes.subarray(reader.start, reader.end);
  if (type === "bytes") return bytes;
  const text = fromUtf8(bytes);
  if (!text.ok) throw new DecodeError("a string is not UTF-8");
  return text.value;
}

function isVarint(type: Field[1]): boolean {
  return type === "int" || type === "bool";
}

/** Goes through the fields of a message without copying it. Throws DecodeError. */
export class MessageReader {
  number = 0;
  wireType = 0;
  /** The value of the current field, if it is a number. */
  value = 0;
  /** The position of its content otherwise. */
  start = 0;
  end = 0;
  readonly bytes: Uint8Array;
  #at: number;
  readonly #until: number;

  constructor(bytes: Uint8Array, start: number, end: number) {
    this.bytes = bytes;
    this.#at = start;
    this.#until = end;
  }

  /** False at the end. */
  next(): boolean {
    if (this.#at === this.#until) return false;
    const tag = this.#varint();
    if (tag < 8 || tag >= 2 ** 32) throw new DecodeError("a field has no valid number");
    this.number = tag >>> 3;
    this.wireType = tag & 7;
    if (this.wireType === VARINT) this.value = this.#varint();
    else if (this.wireType === DELIMITED) this.#content(this.#varint());
    else if (this.wireType === FIXED_64) this.#content(8);
    else if (this.wireType === FIXED_32) this.#content(4);
    else throw new DecodeError("a field has no valid type");
    return true;
  }

  /** The same for the numbers of a packed field. */
  nextPacked(): boolean {
    if (this.#at === this.#until) return false;
    this.value = this.#varint();
    return true;
  }

  /** Advances to the next field with this number. False if there is none. */
  find(number: number): boolean {
    while (this.next()) if (this.number === number) return true;
    return false;
  }

  /** The content of the current field. */
  inner(): MessageReader {
    return new MessageReader(this.bytes, this.start, this.end);
  }

  #content(length: number): void {
    if (length < 0 || length > this.#until - this.#at) throw new DecodeError("it is incomplete");
    this.start = this.#at;
    this.end = this.#at += length;
  }

  /** In two halves, because shifts are limited to 32 bits. */
  #varint(): number {
    let low = 0, high = 0;
    for (let shift = 0; shift < 7 * VARINT_BYTES_MAX; shift += 7) {
      if (this.#at === this.#until) throw new DecodeError("it is incomplete");
      const byte = this.bytes[this.#at++] as number;
      const bits = byte & 0x7f;
      if (shift < 32) low |= bits << shift;
      if (shift >= 28) high |= shift === 28 ? bits >> 4 : bits << shift - 32;
      if (byte < 0x80) return high * 2 ** 32 + (low >>> 0);
    }
    throw new DecodeError("a number is too long");
  }
}

// --- Encoding ------------------------------------------------------------------------------------

/** The message in pieces, of which the long ones are views of its fields. */
export function encodeMessage<S extends Schema>(schema: S, message: Encodable<S>): Uint8Array[] {
  const parts: Part[] = [];
  addFields(parts, schema, message as Values);
  const writer = new ByteWriter(undefined, UNCOPIED_BYTES_MIN);
  for (const part of parts) {
    if (typeof part === "number") writeVarint(writer, part);
    else writer.raw(part);
  }
  return writer.pieces();
}

/** A varint or bytes. Parts are collected first, because a length comes before its content. */
type Part = number | Uint8Array;

/** Returns their length in bytes. */
function addFields(parts: Part[], schema: Schema, values: Values): number {
  let length = 0;
  for (const name in schema) {
    const [field, value] = [schema[name] as Field, values[name]];
    if (Array.isArray(value)) { for (const one of value) length += addField(parts, field, one); }
    else if (value && (value as Uint8Array).length !== 0) length += addField(parts, field, value);
  }
  return length;
}

function addField(parts: Part[], { 0: number, 1: type }: Field, value: unknown): number {
  const tag = 8 * number + (isVarint(type) ? VARINT : DELIMITED);
  if (isVarint(type)) {
    parts.push(tag, Number(value));
    return varintBytes(tag) + varintBytes(Number(value));
  }
  const lengthAt = parts.push(tag, 0) - 1;
  let length: number;
  if (typeof type === "string") {
    const bytes = typeof value === "string" ? utf8(value) : value as Uint8Array;
    parts.push(bytes);
    length = bytes.length;
  } else length = addFields(parts, type, value as Values);
  parts[lengthAt] = length;
  return varintBytes(tag) + varintBytes(length) + length;
}

function varintBytes(value: number): number {
  if (value < 0) return VARINT_BYTES_MAX;
  let count = 1;
  for (; value >= 0x80; value /= 0x80) count++;
  return count;
}

function writeVarint(writer: ByteWriter, value: number): void {
  for (let left = varintBytes(value); left > 1; left--) {
    writer.u8(value & 0x7f | 0x80);
    value = Math.floor(value / 0x80);
  }
  writer.u8(Math.abs(value)); // of a negative number, -1 is left, and only its bit 63 is sent
}
