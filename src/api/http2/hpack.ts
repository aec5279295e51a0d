/**
 * HPACK (RFC 7541), the encoding of headers. Texts have one character for each byte.
 *
 * The encoder uses only the static table. So it needs no state, and the length of a response
 * reveals nothing about earlier ones.
 */

import { ByteReader, DecodeError, err, latin1Text, ok, type Result } from "../../base/mod.ts";
import type { FrameWriter } from "./frames.ts";
import { type Field, HUFFMAN_CODE_LENGTHS, STATIC_FIELDS } from "./hpack_tables.ts";

const INDEXED = 0x80;
const WITH_INDEXING = 0x40;
/** The first byte of a dynamic table size update. On its own, it sets the table size to 0. */
export const TABLE_SIZE_UPDATE = 0x20;
const HUFFMAN = 0x80;
const TABLE_BYTES_MAX = 4_096;
const FIELD_EXTRA_BYTES = 32;

const NAME_INDEXES = new Map(STATIC_FIELDS.map(([name], at) => [name, at + 1]));

/** Encodes one header field. `name` must be in lower case. */
export function writeField(writer: FrameWriter, name: string, value: string): void {
  const index = NAME_INDEXES.get(name) ?? 0;
  writeInteger(writer, index, 0x0f);
  if (index === 0) writeInteger(writer, name.length, 0x7f).text(name);
  writeInteger(writer, value.length, 0x7f).text(value);
}

/** Encodes an integer with a prefix. `mask` has the bits of the first byte that it may use. */
function writeInteger(writer: FrameWriter, value: number, mask: number): FrameWriter {
  if (value < mask) return writer.u8(value);
  writer.u8(mask);
  for (value -= mask; value >= 0x80; value >>>= 7) writer.u8(value | 0x80);
  return writer.u8(value);
}

/**
 * Decodes header blocks. It must see every block of a connection, and is unusable after an error.
 */
export class HpackDecoder {
  /** The dynamic table; the newest field is the last one. */
  readonly #table: Field[] = [];
  #tableBytes = 0;
  #tableBytesMax = TABLE_BYTES_MAX;

  /** Decodes one block. Indexed fields are shared, so a short block cannot take much memory. */
  decode(block: Uint8Array): Result<Field[], string> {
    const reader = new ByteReader(block);
    const fields: Field[] = [];
    try {
      while (reader.remaining > 0) this.#read(reader, fields);
      return ok(fields);
    } catch (error) {
      if (error instanceof DecodeError) return err(error.message);
      throw error;
    }
  }

  #read(reader: ByteReader, fields: Field[]): void {
    const first = reader.u8();
    if (first >= INDEXED) {
      fields.push(this.#lookUp(readInteger(reader, first, 0x7f)));
    } else if (first >= WITH_INDEXING) {
      const field = this.#literal(reader, readInteger(reader, first, 0x3f));
      fields.push(field);
      this.#table.push(field);
      this.#tableBytes += sizeOf(field);
    } else if (first >= TABLE_SIZE_UPDATE) {
      this.#tableBytesMax = readInteger(reader, first, 0x1f);
      if (this.#tableBytesMax > TABLE_BYTES_MAX) throw new DecodeError("the table is too large");
      if (fields.length > 0) throw new DecodeError("a table size after a field");
    } else {
      fields.push(this.#literal(reader, readInteger(reader, first, 0x0f)));
    }
    while (this.#tableBytes > this.#tableBytesMax) {
      this.#tableBytes -= sizeOf(this.#table.shift() as Field);
    }
  }

  #literal(reader: ByteReader, nameIndex: number): Field {
    return [nameIndex === 0 ? readText(reader) : this.#lookUp(nameIndex)[0], readText(reader)];
  }

  #lookUp(index: number): Field {
    const age = index - STATIC_FIELDS.length;
    const field = age > 0 ? this.#table.at(-age) : STATIC_FIELDS[index - 1];
    if (field === undefined) throw new DecodeError("an index outside of the tables");
    return field;
  }
}

function sizeOf([name, value]: Field): number {
  return name.length + value.length + FIELD_EXTRA_BYTES;
}

function readInteger(reader: ByteReader, first: number, mask: number): number {
  let value = first & mask;
  if (value < mask) return value;
  for (let shift = 0; shift < 28; shift += 7) {
    const byte = reader.u8();
    value += (byte & 0x7f) << shift;
    if (byte < 0x80) return value;
  }
  throw new DecodeError("a number is too long");
}

function readText(reader: ByteReader): string {
  const first = reader.u8();
  const bytes = reader.raw(readInteger(reader, first, 0x7f));
  return first & HUFFMAN ? decodeHuffman(bytes) : latin1Text(bytes);
}

const END_MARK = 256;
/** The Huffman symbols, sorted by their codes. */
const SYMBOLS = [...HUFFMAN_CODE_LENGTHS.keys()].sort((a, b) =>
  HUFFMAN_CODE_LENGTHS[a]! - HUFFMAN_CODE_LENGTHS[b]!
);
/** The number of Huffman codes of each bit length. */
const CODE_COUNTS = new Uint8Array(31);
for (const bits of HUFFMAN_CODE_LENGTHS) CODE_COUNTS[bits]!++;
const SHORT_TEXT = new Uint8Array(1024);

function decodeHuffman(bytes: Uint8Array): string {
  const text = 2 * bytes.length > SHORT_TEXT.length ? new Uint8Array(2 * bytes.length) : SHORT_TEXT;
  let length = 0;
  // The state of the Huffman code being read: its `bits` so far, how many symbols have `shorter`
  // codes, and its `rank` among the bit patterns of this length that no shorter code begins.
  let bits = 0, shorter = 0, rank = 0;
  for (let at = 0; at < 8 * bytes.length; at++) {
    rank = rank << 1 | bytes[at >> 3]! >> (7 - (at & 7)) & 1;
    const count = CODE_COUNTS[++bits]!;
    if (rank >= count) {
      rank -= count;
      shorter += count;
      continue;
    }
    const symbol = SYMBOLS[shorter + rank]!;
    if (symbol === END_MARK) throw new DecodeError("an end mark in Huffman code");
    text[length++] = symbol;
    bits = shorter = rank = 0;
  }
  const padding = (1 << bits) - 1;
  if (bits > 7 || ((bytes.at(-1) ?? 0) & padding) !== padding) {
    throw new DecodeError("wrong padding of Huffman code");
  }
  return latin1Text(text, 0, length);
}
