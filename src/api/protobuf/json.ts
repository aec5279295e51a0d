/**
 * The JSON format of Protocol Buffers, as gRPC gateways use it: integers are strings, bytes are
 * base64, enumerations are names, and fields that are 0 or empty are left out.
 */

import { DecodeError, err, ok, type Result, utf8 } from "../../base/mod.ts";
import {
  compileFieldTable,
  type Decoded,
  defaultFieldValues,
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

const NUMBER = /^(-?(?:0|[1-9]\d{0,39}))(?:\.(\d{1,40}))?(?:[eE]([+-]?\d{1,2}))?$/;
const PIECE_LENGTH = 64 * 1024;

// --- Decoding ------------------------------------------------------------------------------------

/**
 * A reviver for `JSON.parse` that keeps a number as its source text unless it is a safe integer.
 */
export function exactNumberReviver(
  _name: string,
  value: unknown,
  context?: { source?: string },
): unknown {
  return typeof value === "number" && !Number.isSafeInteger(value) ? context?.source : value;
}

/**
 * Decodes a message from parsed JSON. Names may be in camel case, integers and enumerations may be
 * numbers, and unknown fields are skipped.
 */
export function messageFromJson<S extends Schema>(
  schema: S,
  json: unknown,
): Result<Decoded<S>, DecodeError> {
  try {
    return ok(fieldsFrom(compileFieldTable(schema), json, { recursions: 0 }) as Decoded<S>);
  } catch (error) {
    if (error instanceof DecodeError) return err(error);
    throw error;
  }
}

type Counter = { recursions: number };

function fieldsFrom(table: FieldTable, json: unknown, counter: Counter): FieldValues {
  if (typeof json !== "object" || json === null || Array.isArray(json)) {
    throw new DecodeError("a message is not an object");
  }
  const values = defaultFieldValues(table);
  let oneof: string | undefined;
  for (const field of table.fields) {
    const { name, countMax } = field;
    const [snake, camel] = [(json as FieldValues)[name], (json as FieldValues)[camelCase(name)]];
    const given = snake ?? camel ?? null;
    if (given === null) continue;
    if (given !== (camel ?? given)) throw new DecodeError(`it has the field ${name} twice`);
    if (field.isOneof) {
      if (oneof !== undefined) throw new DecodeError(`it has both ${oneof} and ${name}`);
      oneof = name;
    }
    if (countMax === 0) values[name] = valueFrom(field, given, counter);
    else if (!Array.isArray(given)) throw new DecodeError(`the field ${name} is not a list`);
    else if (given.length > countMax) throw new TooManyError(countMax, name);
    else values[name] = given.map((one) => valueFrom(field, one, counter));
  }
  return values;
}

function valueFrom(field: FieldInfo, given: unknown, counter: Counter): unknown {
  const { name, type, names } = field;
  if (type === "message") {
    if (field.isRecursive && ++counter.recursions > RECURSIONS_MAX) {
      throw new TooManyError(RECURSIONS_MAX, "nested messages");
    }
    return fieldsFrom(field.table(), given, counter);
  }
  if (type === "bool" && typeof given === "boolean") return given;
  if (type === "string" && typeof given === "string") return given;
  if (type === "bytes" && typeof given === "string") return bytesFrom(name, given);
  if (typeof given === "string" && names?.includes(given)) return names.indexOf(given);
  const isNumber = typeof given === "number" || (typeof given === "string" && !names);
  const integer = isNumber && type.endsWith("int") ? integerFrom(String(given)) : undefined;
  if (integer !== undefined && BigInt.asIntN(names ? 32 : 64, integer) === integer) {
    return type === "int" ? Number(integer) : integer;
  }
  const expected = names?.join(", ") ?? (type.endsWith("int") ? "a 64-bit integer" : type);
  throw new DecodeError(`the field ${name} must be ${names ? "one of " : ""}${expected}`);
}

/** Parses an integer. It accepts `1.0` and `1e3`, which languages with only floats may send. */
function integerFrom(text: string): bigint | undefined {
  const [, whole, fraction = "", exponent = "0"] = NUMBER.exec(text) ?? [];
  if (whole === undefined) return undefined;
  const [digits, shift] = [BigInt(whole + fraction), Number(exponent) - fraction.length];
  const factor = 10n ** BigInt(Math.abs(shift));
  if (shift >= 0) return digits * factor;
  return digits % factor === 0n ? digits / factor : undefined;
}

function bytesFrom(name: string, text: string): Uint8Array {
  try {
    return Uint8Array.fromBase64(text, { alphabet: /[-_]/.test(text) ? "base64url" : "base64" });
  } catch {
    throw new DecodeError(`the field ${name} is not base64`);
  }
}

function camelCase(name: string): string {
  return name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
}

// --- Encoding ------------------------------------------------------------------------------------

/** Yields the JSON of the messages in pieces, with `before` and `after` around each message. */
export async function* encodeJsonChunks<S extends Schema>(
  schema: S,
  messages: readonly Encodable<S>[],
  { before = "", after = "" } = {},
): AsyncGenerator<Uint8Array, void> {
  let text = "";
  for (const message of messages) {
    const parts = new Texts(before);
    parts.addFields(compileFieldTable(schema), message as FieldValues);
    for (const part of parts.end(after)) {
      for await (const more of typeof part === "string" ? [part] : part) {
        text += more;
        if (text.length < PIECE_LENGTH) continue;
        yield utf8(text);
        text = "";
      }
    }
  }
  if (text !== "") yield utf8(text);
}

/** Each slice has a multiple of three bytes, so that only the last one gets padding. */
async function* base64Slices(bytes: Uint8Array): AsyncGenerator<string> {
  const step = 3 * Math.ceil(PIECE_LENGTH / 4);
  for (let at = 0; at < bytes.length; at += step) yield bytes.subarray(at, at + step).toBase64();
}

/** Builds the JSON of a message. Lists are encoded lazily, because they may not fit into memory. */
class Texts {
  readonly #parts: (string | AsyncIterable<string>)[] = [];
  #text: string;

  constructor(start: string) {
    this.#text = start;
  }

  end(text = ""): readonly (string | AsyncIterable<string>)[] {
    return [...this.#parts, this.#text + text];
  }

  addFields({ fields }: FieldTable, values: FieldValues): void {
    let separator = "{";
    for (const field of fields) {
      const value = values[field.name];
      if (typeof value !== "function" && !shouldEncodeField(field, value)) continue;
      this.#text += `${separator}"${field.name}":`;
      separator = ",";
      if (field.countMax === 0) this.#add(field, value);
      else {
        this.#parts.push(
          this.#text,
          Texts.#list(field, value as readonly unknown[] | StreamedList),
        );
        this.#text = "";
      }
    }
    this.#text += separator === "{" ? "{}" : "}";
  }

  #add({ type, names, table }: FieldInfo, value: unknown): void {
    if (type === "message") this.addFields(table(), value as FieldValues);
    else if (type === "bytes") this.#addBytes(value as Uint8Array);
    else if (type === "bool" || type === "string" || type === "uint32") {
      this.#text += JSON.stringify(value);
    } else if (names) this.#text += JSON.stringify(names[value as number] ?? value);
    else this.#text += `"${value}"`;
  }

  /** A long value is encoded in slices, because short strings are collected much sooner. */
  #addBytes(bytes: Uint8Array): void {
    if (bytes.length <= PIECE_LENGTH) return void (this.#text += `"${bytes.toBase64()}"`);
    this.#parts.push(`${this.#text}"`, base64Slices(bytes));
    this.#text = '"';
  }

  static async *#list(
    field: FieldInfo,
    list: readonly unknown[] | StreamedList,
  ): AsyncGenerator<string> {
    let texts = new Texts("[");
    let separator = "";
    for await (const values of typeof list === "function" ? list() : [list]) {
      for (const value of values) {
        texts.#text += separator;
        separator = ",";
        texts.#add(field, value);
        if (texts.#parts.length === 0 && texts.#text.length < PIECE_LENGTH) continue;
        for (const part of texts.end()) yield* typeof part === "string" ? [part] : part;
        texts = new Texts("");
      }
    }
    yield `${texts.#text}]`;
  }
}
