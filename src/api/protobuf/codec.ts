/**
 * The binary format of Protocol Buffers, driven by the tables of `schema.ts`.
 *
 * No message may stall the node. So the decoder limits repeated fields and recursion while it
 * decodes, and returns bytes as views. A long message is encoded piece by piece as the client reads
 * it, without copying its long fields.
 */

import {
  ByteWriter,
  DecodeError,
  err,
  fromUtf8,
  limits,
  ok,
  pooledBytes,
  type Result,
  utf8,
} from "../../base/mod.ts";
import {
  compileFieldTable,
  type Decoded,
  defaultFieldValues,
  ELEMENTS_MAX,
  type Encodable,
  type FieldInfo,
  type FieldTable,
  type FieldValues,
  RECURSIONS_MAX,
  type Schema,
  shouldEncodeField,
  type StreamedList,
  TooManyError,
} from "./schema.ts";

const VARINT = 0;
const FIXED_64 = 1;
const DELIMITED = 2;
const FIXED_32 = 5;
const VARINT_BYTES_MAX = 10;
const VARINT_BUFFER = new Uint8Array(VARINT_BYTES_MAX);
const UNCOPIED_BYTES_MIN = 256;
const PIECE_BYTES = 64 * 1024;

// --- Decoding ------------------------------------------------------------------------------------

/** Decodes a message, and skips unknown fields. The error is a phrase that says what is wrong. */
export function decodeMessage<S extends Schema>(
  schema: S,
  bytes: Uint8Array,
): Result<Decoded<S>, string> {
  const decoded = decodeMessageWithCause(schema, bytes);
  return decoded.ok ? ok(decoded.value.message) : err(decoded.error.message);
}

/**
 * Like {@link decodeMessage}, for a caller that answers a {@link TooManyError} in its own way.
 * `elements` counts the values of repeated fields.
 */
export function decodeMessageWithCause<S extends Schema>(
  schema: S,
  bytes: Uint8Array,
): Result<{ message: Decoded<S>; elements: number }, DecodeError> {
  try {
    const [reader, decoder] = [new MessageReader(bytes, 0, bytes.length), new MessageDecoder()];
    const message = decoder.fields(reader, compileFieldTable(schema)) as Decoded<S>;
    return ok({ message, elements: decoder.elements });
  } catch (error) {
    if (error instanceof DecodeError) return err(error);
    throw error;
  }
}

class MessageDecoder {
  #recursions = 0;
  elements = 0;

  /** Decodes fields into `values`. An inner message that occurs twice is merged into one. */
  fields(
    reader: MessageReader,
    table: FieldTable,
    values = defaultFieldValues(table),
  ): FieldValues {
    while (reader.next()) {
      const field = table.byNumber[reader.number];
      if (field === undefined) continue;
      const { name, countMax } = field;
      const isPacked = countMax > 0 && field.isVarint && reader.wireType === DELIMITED;
      if (!isPacked && reader.wireType !== (field.isVarint ? VARINT : DELIMITED)) {
        throw new DecodeError(`the field ${name} has another type`);
      }
      if (countMax === 0) {
        const earlier = values[name];
        if (field.isOneof) {
          for (const other of table.fields) if (other.isOneof) values[other.name] = undefined;
        }
        values[name] = this.#value(reader, field, earlier);
        continue;
      }
      const list = values[name] as unknown[];
      if (isPacked) {
        const packed = reader.inner();
        while (list.length <= countMax && packed.nextPacked()) {
          list.push(this.#value(packed, field));
        }
      } else list.push(this.#value(reader, field));
      if (list.length > countMax) throw new TooManyError(countMax, name);
      if (countMax < Infinity && ++this.elements > ELEMENTS_MAX) {
        throw new TooManyError(ELEMENTS_MAX, "elements");
      }
    }
    return values;
  }

  #value(reader: MessageReader, field: FieldInfo, earlier?: unknown): unknown {
    switch (field.type) {
      case "int":
      case "uint32":
        return reader.value;
      case "bigint":
        return reader.exactValue;
      case "bool":
        return reader.value !== 0;
      case "message":
        if (field.isRecursive && ++this.#recursions > RECURSIONS_MAX) {
          throw new TooManyError(RECURSIONS_MAX, "nested messages");
        }
        return this.fields(reader.inner(), field.table(), earlier as FieldValues | undefined);
    }
    const bytes = reader.bytes.subarray(reader.start, reader.end);
    if (field.type === "bytes") return bytes;
    const text = fromUtf8(bytes);
    if (!text.ok) throw new DecodeError("a string is not UTF-8");
    return text.value;
  }
}

/** Goes through the fields of a message without copying it. Throws DecodeError. */
export class MessageReader {
  number = 0;
  wireType = 0;
  /** The value of the current field, if it is a number. */
  value = 0;
  /** The range of the current field's content in `bytes`, if the field is not a varint. */
  start = 0;
  end = 0;
  readonly bytes: Uint8Array;
  /** The low and high 32 bits of the last varint. */
  #low = 0;
  #high = 0;
  #at: number;
  readonly #until: number;

  constructor(bytes: Uint8Array, start: number, end: number) {
    this.bytes = bytes;
    this.#at = start;
    this.#until = end;
  }

  get exactValue(): bigint {
    return BigInt(this.#high) << 32n | BigInt(this.#low >>> 0);
  }

  /** Advances to the next field. Returns false at the end. */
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

  /** Advances to the next number of a packed field. Returns false at the end. */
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

  /** Returns a reader for the content of the current field. */
  inner(): MessageReader {
    return new MessageReader(this.bytes, this.start, this.end);
  }

  #content(length: number): void {
    if (length < 0 || length > this.#until - this.#at) throw new DecodeError("it is incomplete");
    this.start = this.#at;
    this.end = this.#at += length;
  }

  /** Reads a varint, as two halves because JavaScript's shifts are limited to 32 bits. */
  #varint(): number {
    let low = 0, high = 0;
    for (let shift = 0; shift < 7 * VARINT_BYTES_MAX; shift += 7) {
      if (this.#at === this.#until) throw new DecodeError("it is incomplete");
      const byte = this.bytes[this.#at++] as number;
      const bits = byte & 0x7f;
      if (shift < 32) low |= bits << shift;
      if (shift >= 28) high |= shift === 28 ? bits >> 4 : bits << shift - 32;
      if (byte >= 0x80) continue;
      this.#low = low;
      this.#high = high;
      return high * 2 ** 32 + (low >>> 0);
    }
    throw new DecodeError("a number is too long");
  }
}

// --- Encoding ------------------------------------------------------------------------------------

/** Encodes a message without `StreamedList` fields into pieces. Long byte fields are not copied. */
export function encodeMessage<S extends Schema>(schema: S, message: Encodable<S>): Uint8Array[] {
  const parts = new Parts();
  parts.addFields(compileFieldTable(schema), message as FieldValues);
  const writer = new ByteWriter(undefined, UNCOPIED_BYTES_MIN);
  for (const part of parts.all as readonly (number | Uint8Array)[]) {
    if (typeof part === "number") {
      writer.part(VARINT_BUFFER, 0, writeVarint(VARINT_BUFFER, 0, part));
    } else writer.raw(part);
  }
  return writer.pieces();
}

const ENCODED = Symbol("encoded");

/** Attaches the encoded bytes to a message, so that many outer messages can reuse them. */
export function withCachedEncoding<S extends Schema>(
  schema: S,
  message: Encodable<S>,
): Encodable<S> {
  const encoder = new MessageEncoder(schema, message);
  const bytes = pooledBytes(encoder.length);
  encoder.writeTo(bytes, 0);
  return { ...message as FieldValues, [ENCODED]: bytes } as Encodable<S>;
}

/** A part of an encoded message: a varint, raw bytes, or a list that is streamed later. */
type Part = number | Uint8Array | { readonly field: FieldInfo; readonly list: StreamedList };

export class MessageEncoder<S extends Schema> {
  /** The encoded length. With `StreamedList` fields, it is only correct after `measure`. */
  length: number;
  /** The length without those fields. */
  readonly #fixedLength: number;
  readonly #table: FieldTable;
  readonly #message: FieldValues;
  #parts = new Parts();

  constructor(schema: S, message: Encodable<S>) {
    this.#table = compileFieldTable(schema);
    this.#message = message as FieldValues;
    this.length = this.#fixedLength = this.#parts.addFields(this.#table, this.#message);
  }

  get hasLongLists(): boolean {
    return this.#parts.listBytes !== undefined;
  }

  /** About the memory that the message keeps in use at present, also for what is already sent. */
  get heldBytes(): number {
    const lists = this.#parts.listBytes?.keys() ?? [];
    let bytes = this.#fixedLength;
    for (const list of lists) bytes += list.heldBytes?.() ?? 0;
    // A list that has not begun yet is about to read its first batch.
    return Math.max(bytes, Math.min(this.length, limits.turnBytesMax));
  }

  /** Writes the message, which must have no `StreamedList`, and returns the offset after it. */
  writeTo(bytes: Uint8Array, start: number): number {
    let at = start;
    for (const part of this.#parts.all) {
      if (typeof part === "number") at = writeVarint(bytes, at, part);
      else {
        bytes.set(part as Uint8Array, at);
        at += (part as Uint8Array).length;
      }
    }
    return at;
  }

  /**
   * Reads each `StreamedList` once to find the total length, which gRPC sends first. May reject.
   */
  async measure(): Promise<void> {
    if (!this.hasLongLists) return;
    const measured = new Parts();
    const listBytes = measured.listBytes = new Map<StreamedList, number>();
    for (const part of this.#parts.all) {
      if (typeof part === "number" || part instanceof Uint8Array) continue;
      let length = 0;
      for await (const values of part.list({ onlyMeasures: true })) {
        length += new Parts().addEach(part.field, values);
      }
      listBytes.set(part.list, length);
    }
    this.length = measured.addFields(this.#table, this.#message);
    this.#parts = measured;
  }

  /** Yields `head` and the message, which is encoded as it is read. Call `measure` first. */
  async *pieces(head: Uint8Array): AsyncGenerator<Uint8Array, void> {
    // A long batch may consist of short messages, which must not take a whole piece each.
    const neededBytes = this.hasLongLists ? Infinity : head.length + this.length + VARINT_BYTES_MAX;
    const output = new Pieces(Math.min(neededBytes, PIECE_BYTES));
    yield* output.add([head]);
    let from = 0;
    const { all } = this.#parts;
    for (const [at, part] of all.entries()) {
      if (typeof part === "number" || part instanceof Uint8Array) continue;
      yield* output.add(all.slice(from, at));
      from = at + 1;
      for await (const values of part.list()) {
        const parts = new Parts();
        parts.addEach(part.field, values);
        yield* output.add(parts.all);
      }
    }
    yield* output.add(all.slice(from));
    yield* output.flush();
  }
}

/** Collects the parts of an encoded message. Each method returns the number of bytes it added. */
class Parts {
  readonly all: Part[] = [];
  /** The measured length of each long list. Undefined if the message has no long lists. */
  listBytes: Map<StreamedList, number> | undefined;

  addFields({ fields }: FieldTable, values: FieldValues): number {
    let length = 0;
    for (const field of fields) {
      const value = values[field.name];
      if (value === undefined) continue;
      if (field.countMax === 0) {
        length += shouldEncodeField(field, value) ? this.#add(field, value) : 0;
      } else if (Array.isArray(value)) length += this.addEach(field, value);
      else {
        const list = value as StreamedList;
        this.all.push({ field, list });
        const bytes = this.listBytes?.get(list) ?? 0;
        (this.listBytes ??= new Map()).set(list, bytes);
        length += bytes;
      }
    }
    return length;
  }

  addEach(field: FieldInfo, values: readonly unknown[]): number {
    let length = 0;
    for (const value of values) length += this.#add(field, value);
    return length;
  }

  #add(field: FieldInfo, value: unknown): number {
    const { all } = this;
    const tag = 8 * field.number + (field.isVarint ? VARINT : DELIMITED);
    if (field.isVarint) {
      const number = Number(value);
      const part = typeof value === "bigint" && !Number.isSafeInteger(number)
        ? longVarint(value)
        : number;
      all.push(tag, part);
      return varintBytes(tag) + (typeof part === "number" ? varintBytes(part) : part.length);
    }
    const lengthAt = all.push(tag, 0) - 1;
    let length: number;
    const content = field.type === "message"
      ? (value as { [ENCODED]?: Uint8Array })[ENCODED]
      : value;
    if (content === undefined) length = this.addFields(field.table(), value as FieldValues);
    else {
      const bytes = typeof content === "string" ? utf8(content) : content as Uint8Array;
      all.push(bytes);
      length = bytes.length;
    }
    all[lengthAt] = length;
    return varintBytes(tag) + varintBytes(length) + length;
  }
}

/** Packs parts into pieces of at most `pieceBytes`. Longer byte fields are split, not copied. */
class Pieces {
  readonly #pieceBytes: number;
  #bytes: Uint8Array | undefined;
  #length = 0;

  constructor(pieceBytes: number) {
    this.#pieceBytes = pieceBytes;
  }

  *add(parts: readonly Part[]): Generator<Uint8Array> {
    const pieceBytes = this.#pieceBytes;
    for (const part of parts as readonly (number | Uint8Array)[]) {
      const length = typeof part === "number" ? VARINT_BYTES_MAX : part.length;
      if (this.#length + length > pieceBytes) yield* this.flush();
      if (typeof part === "number") this.#length = writeVarint(this.#buffer(), this.#length, part);
      else if (length <= pieceBytes) {
        this.#buffer().set(part, this.#length);
        this.#length += length;
      } else {
        for (let at = 0; at < length; at += pieceBytes) yield part.subarray(at, at + pieceBytes);
      }
    }
  }

  *flush(): Generator<Uint8Array> {
    if (this.#length === 0) return;
    yield this.#buffer().subarray(0, this.#length);
    [this.#bytes, this.#length] = [undefined, 0];
  }

  #buffer(): Uint8Array {
    return this.#bytes ??= new Uint8Array(this.#pieceBytes);
  }
}

function varintBytes(value: number): number {
  if (value < 0x80) return value < 0 ? VARINT_BYTES_MAX : 1;
  let count = 1;
  for (; value >= 0x80; value /= 0x80) count++;
  return count;
}

function writeVarint(bytes: Uint8Array, start: number, value: number): number {
  let at = start;
  if (value >= 0 && value < 2 ** 31) { // fast path with 32-bit arithmetic
    for (; value >= 0x80; value >>>= 7) bytes[at++] = value | 0x80;
    bytes[at] = value;
    return at + 1;
  }
  for (let left = varintBytes(value); left > 1; left--) {
    bytes[at++] = value & 0x7f | 0x80;
    value = Math.floor(value / 0x80);
  }
  bytes[at] = Math.abs(value); // a negative number leaves -1 here, which is sent as 1 (bit 63)
  return at + 1;
}

/**
 * Encodes a varint beyond ±2^53. Its low 28 bits fill four bytes, and the rest is a safe integer.
 */
function longVarint(value: bigint): Uint8Array {
  const unsigned = BigInt.asUintN(64, value);
  const [low, high] = [Number(unsigned & 0xfff_ffffn), Number(unsigned >> 28n)];
  const bytes = new Uint8Array(4 + varintBytes(high));
  for (let at = 0; at < 4; at++) bytes[at] = low >> 7 * at & 0x7f | 0x80;
  writeVarint(bytes, 4, high);
  return bytes;
}
