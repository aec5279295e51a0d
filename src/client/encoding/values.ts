/** Converts between stored bytes and the values of a program. */

import { fromUtf8, printedKey } from "../../base/mod.ts";
import {
  isJsonType,
  isScalarJson,
  parseTypedValue,
  QUOTED_TYPE,
  STRING_TYPE,
  TEXT_TYPE,
  typedJson,
} from "../../model/mod.ts";
import { invalidArgument, KevaError } from "../error.ts";
import { bytesOf, isBinary, typeNameOf } from "./key_target.ts";
import type { Bytes, KeyReader, ValueReader } from "../types.ts";

export const JSON_TYPE = "application/json";
const BYTES_TYPE = "application/octet-stream";

type Stored = {
  readonly key?: Uint8Array;
  readonly value?: Uint8Array;
  readonly contentType?: string;
};

const READERS: PropertyDescriptorMap = {
  ...reader("keyText", ({ key }) => keyTextOf(key as Uint8Array)),
  ...reader("text", textOf),
  ...reader("json", jsonOf),
};

/**
 * A method that is not enumerable, so that items can be compared, copied and printed as plain data.
 * A program may replace it by a field of its own, as in `item.text = decode(item.value)`.
 */
function reader(name: string, read: (item: Stored) => unknown): PropertyDescriptorMap {
  function get(this: Stored): () => unknown {
    return () => read(this);
  }
  function set(this: Stored, value: unknown): void {
    Object.defineProperty(this, name, { value, enumerable: true, writable: true });
  }
  return { [name]: { get, set, configurable: true } };
}

export function readable<const T extends Stored>(item: T): T & KeyReader & ValueReader {
  return Object.defineProperties(item, READERS) as T & KeyReader & ValueReader;
}

function keyTextOf(key: Uint8Array): string {
  const text = fromUtf8(key);
  if (text.ok) return text.value;
  throw invalidValue(`the key ${printedKey(key)} is not text`, "Use its bytes in key.");
}

function textOf(item: Stored): string {
  if (item.value === undefined) {
    throw invalidArgument(`${valueName(item)} was not read`, "List it with values: true.");
  }
  const text = fromUtf8(item.value);
  if (text.ok) return text.value;
  throw invalidValue(`${valueName(item)} is not text`, "Use its bytes in value.");
}

/** Reads JSON whatever its content type is, and what an import has stored in YAML or TOML. */
export function jsonOf(item: Stored): unknown {
  if (item.contentType === STRING_TYPE) return textOf(item);
  checkNotQuoted(item, "Read it with text()");
  const text = textOf(item).replace(/^\ufeff/, "");
  try {
    const { contentType = "" } = item;
    const json = isJsonType(contentType) ? text : typedJson(text, contentType) ?? text;
    return parseTypedValue(json, JSON_TYPE);
  } catch (cause) {
    throw notJson(`${valueName(item)} is not JSON`, "Read it with text().", cause);
  }
}

/** Throws for an imported string that parsing would turn into a number, a boolean or null. */
export function checkNotQuoted(item: Stored, advice: string): void {
  if (item.contentType !== QUOTED_TYPE || !isScalarJson(textOf(item))) return;
  throw notJson(
    `${valueName(item)} is a string since an import, and parsing would change its type`,
    `${advice}, or if it is no string, import it without quotes or store it with putJson.`,
  );
}

/** What the content type says: parsed JSON, text, or else bytes. */
export function settingOf(item: Required<Stored>): unknown {
  const text = fromUtf8(item.value);
  try {
    return text.ok ? parseTypedValue(text.value, item.contentType) : item.value;
  } catch (cause) {
    throw notJson(
      `${valueName(item)} has the type ${item.contentType}, but is not JSON`,
      "Correct it.",
      cause,
    );
  }
}

/** Throws for data that JSON would turn into something else, such as a Date, a Map or NaN. */
export function jsonText(data: unknown, what = "the value"): string {
  return JSON.stringify(data, function (this: Record<string, unknown>, name, converted) {
    const fault = jsonFaultOf(this[name]) ?? jsonFaultOf(converted, { isConverted: true });
    if (fault === undefined) return converted;
    throw notJson(
      `${what} ${name === "" ? `is ${fault}` : `has ${fault} for ${name}`}, so nothing was stored`,
      "Use only objects, arrays, strings, finite numbers, booleans and null.",
    );
  });
}

function jsonFaultOf(value: unknown, { isConverted = false } = {}): string | undefined {
  if (typeof value === "string" || typeof value === "boolean" || value === null) return undefined;
  if (typeof value === "number") return Number.isFinite(value) ? undefined : String(value);
  if (value === undefined) return "undefined";
  if (Array.isArray(value)) return undefined;
  const type = typeNameOf(value);
  if (type !== "Object") return isBinary(value) ? "bytes" : `a ${type}`;
  // An instance whose fields are all private would become {}. Jest has its own Object.prototype.
  const isInstance =
    Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) !== null;
  return isConverted && isInstance && Object.keys(value).length === 0
    ? "an object without public fields"
    : undefined;
}

/** The body and the default content type of a put. From JavaScript, the value may be of any type. */
export function bodyOf(value: unknown): { body: Uint8Array; contentType: string } {
  if (typeof value === "string") return { body: bytesOf(value), contentType: TEXT_TYPE };
  if (isBinary(value)) return { body: bytesOf(value as Bytes), contentType: BYTES_TYPE };
  if (value === undefined || value === null) {
    throw invalidArgument(
      `the value is ${value}, so nothing was stored`,
      'For an empty value, write "". To remove the key, use delete.',
    );
  }
  // The step `sum` gives a bigint, whose digits say the same.
  const text = typeof value === "bigint" ? String(value) : jsonText(value);
  return { body: bytesOf(text), contentType: JSON_TYPE };
}

export function invalidValue(message: string, next: string, cause?: unknown): KevaError {
  return new KevaError({ code: "valueInvalid", effect: "none", message, next, cause });
}

export function notJson(message: string, next: string, cause?: unknown): KevaError {
  return new KevaError({ code: "notJson", effect: "none", message, next, cause });
}

function valueName({ key }: Stored): string {
  return key ? `the value of ${printedKey(key)}` : "the value under this key";
}
