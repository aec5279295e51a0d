/**
 * Writes JSON that contains the bytes of keys and values: as text if they are UTF-8, else as base64
 * in a field whose name ends in `Base64`.
 *
 * The JSON is ASCII; other characters are escaped. A value of 8 MiB can become 48 MiB, so it is
 * written in pieces, and other requests are served between them.
 */

import { fromUtf8, utf8 } from "../../base/mod.ts";
import type { Pauser } from "../service/mod.ts";
import { JSON_HEADERS, type Response } from "./response.ts";

/** Longer values are written in pieces. It is a multiple of 3, so base64 pieces need no padding. */
const PIECE_BYTES = 48 * 1024;
/** The most bytes that are written in one turn of the event loop. */
const TURN_BYTES = 512 * 1024;

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
/** The characters that still need escaping after `JSON.stringify`. */
const NOT_ASCII = /[\x7f-\uffff]/;
/** The length of an escaped character, as in `\u00fc`. */
const ESCAPE_BYTES = 6;
const HEX = utf8("0123456789abcdef");

/** Returns `{ key: "text" }` if the bytes are UTF-8, and `{ keyBase64: "…" }` otherwise. */
function jsonBytes(name: string, bytes: Uint8Array): Record<string, string> {
  const text = fromUtf8(bytes);
  return text.ok ? { [name]: text.value } : { [`${name}Base64`]: bytes.toBase64() };
}

type Fields = Readonly<Record<string, unknown>>;
type LongField = [name: string, value: Uint8Array | Map<string, unknown>];

/** Responds with a JSON object of `fields`, followed by a named array that may be very long. */
export async function jsonResponseWithLongArray(
  turns: Pauser,
  fields: Fields,
  [name, objects]: readonly [string, Iterable<Fields>],
): Promise<Response> {
  const writer = new JsonWriter(turns).raw(`${JSON.stringify(fields).slice(0, -1)},"${name}":[`);
  let separator = "";
  for (const object of objects) {
    await writer.raw(separator).object(object);
    separator = ",";
  }
  return { status: 200, headers: JSON_HEADERS, body: await writer.raw("]}\n").finish() };
}

export class JsonWriter {
  readonly #pause: () => Promise<void>;
  readonly #written: Uint8Array[] = [];
  /** JSON text that has not been encoded and moved to `#written` yet. */
  #text = "";
  #turnBytes = 0;

  constructor({ pause }: Pauser) {
    this.#pause = pause;
  }

  /** Writes JSON text unchanged. */
  raw(json: string): this {
    this.#text += json;
    if (this.#text.length >= PIECE_BYTES) this.#flush();
    return this;
  }

  /** Writes an object whose fields are bytes, maps of such fields, or what `JSON.stringify` accepts. */
  async object(fields: Fields): Promise<void> {
    const short: Record<string, unknown> = {};
    const long: LongField[] = [];
    for (const name in fields) {
      const value = fields[name];
      if (value instanceof Map) long.push([name, value]);
      else if (!(value instanceof Uint8Array)) short[name] = value;
      else if (value.length > PIECE_BYTES) long.push([name, value]);
      else Object.assign(short, jsonBytes(name, value));
    }
    const json = JSON.stringify(short);
    if (long.length === 0) this.raw(json);
    else await this.#longer(json, long);
    await this.#worked(0);
  }

  /** Whether `bytes` are UTF-8. */
  async isText(bytes: Uint8Array): Promise<boolean> {
    for (const piece of textPieces(bytes)) {
      if (!fromUtf8(piece).ok) return false;
      await this.#worked(piece.length);
    }
    return true;
  }

  /** Writes `bytes` as a string. They must be UTF-8. */
  async text(bytes: Uint8Array): Promise<void> {
    this.raw('"');
    for (const piece of textPieces(bytes)) {
      this.raw(JSON.stringify(decoder.decode(piece)).slice(1, -1));
      await this.#worked(0);
    }
    this.raw('"');
  }

  /** Writes `bytes` as a string in base64. */
  async base64(bytes: Uint8Array): Promise<void> {
    this.raw('"');
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      this.raw(bytes.subarray(at, at + PIECE_BYTES).toBase64());
      await this.#worked(0);
    }
    this.raw('"');
  }

  /** Returns everything that was written, as one array. */
  async finish(): Promise<Uint8Array> {
    this.#flush();
    const [first, ...others] = this.#written;
    if (others.length === 0) return first as Uint8Array;
    const all = new Uint8Array(this.#written.reduce((sum, { length }) => sum + length, 0));
    let at = 0;
    for (const part of this.#written) {
      all.set(part, at);
      at += part.length;
      await this.#worked(part.length);
    }
    return all;
  }

  /** Writes the JSON object `json` with `fields` added, whose long values are written in pieces. */
  async #longer(json: string, fields: readonly LongField[]): Promise<void> {
    this.raw(json.slice(0, -1));
    let comma = json === "{}" ? "" : ",";
    for (const [name, bytes] of fields) {
      this.raw(comma);
      comma = ",";
      if (bytes instanceof Map) await this.raw(`"${name}":`).object(Object.fromEntries(bytes));
      else if (await this.isText(bytes)) await this.raw(`"${name}":`).text(bytes);
      else await this.raw(`"${name}Base64":`).base64(bytes);
    }
    this.raw("}");
  }

  #flush(): void {
    const bytes = toAsciiJsonBytes(this.#text);
    this.#text = "";
    this.#written.push(bytes);
    this.#turnBytes += bytes.length;
  }

  /** Counts `bytes` as processed, and yields to the event loop after every `TURN_BYTES`. */
  async #worked(bytes: number): Promise<void> {
    this.#turnBytes += bytes;
    if (this.#turnBytes < TURN_BYTES) return;
    this.#turnBytes = 0;
    await this.#pause();
  }
}

/** Encodes `json`, and escapes everything that is not ASCII. */
export function toAsciiJsonBytes(json: string): Uint8Array {
  if (!NOT_ASCII.test(json)) return utf8(json);
  const bytes = new Uint8Array(ESCAPE_BYTES * json.length);
  let end = 0;
  for (let at = 0; at < json.length; at++) {
    const code = json.charCodeAt(at);
    if (code < 0x7f) {
      bytes[end++] = code;
      continue;
    }
    bytes[end++] = 0x5c; // \
    bytes[end++] = 0x75; // u
    for (let shift = 12; shift >= 0; shift -= 4) bytes[end++] = HEX[(code >> shift) & 15] as number;
  }
  return bytes.subarray(0, end);
}

/** Splits UTF-8 into pieces without cutting a character, which has at most four bytes. */
function* textPieces(bytes: Uint8Array): Iterable<Uint8Array> {
  for (let start = 0, end = 0; start < bytes.length; start = end) {
    end = Math.min(start + PIECE_BYTES, bytes.length);
    for (let back = 0; back < 3 && end < bytes.length && isInner(bytes[end]); back++) end--;
    yield bytes.subarray(start, end);
  }
}

function isInner(byte: number | undefined): boolean {
  return byte !== undefined && (byte & 0xc0) === 0x80;
}
