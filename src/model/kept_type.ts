/**
 * The type that a key has after a write that names none.
 *
 * The state machine calls this, so what it and the parsers below it return is part of the format
 * level. With other results, nodes would diverge, and backups would replay differently.
 */

import { err, fromUtf8, latin1Text, ok, printedKey, type Result } from "../base/mod.ts";
import { U64_CONTENT_TYPE, V8_CONTENT_TYPE } from "./deno_values.ts";
import { literalOf } from "./literals.ts";
import { isJsonType, isScalarJson, syntaxOf, typedJson } from "./typed_value.ts";

export type TypedBytes = { readonly value: Uint8Array; readonly contentType: string };

/** What programs get for a typed value. A date or time reaches them as a string. */
export type ValueKind = "boolean" | "number" | "string" | "date" | "list" | "object" | "null";
/** The kinds for which a write can be refused. Any text can take the place of a string. */
export type StrictKind = Exclude<ValueKind, "string">;

/** {@link keptType} needs no more of the former value, so that a long one costs nothing to replace. */
export const FORMER_BYTES_MAX = 4_096;

/** A longer new value must be JSON, because parsing YAML or TOML would hold up the node. */
const SPELLED_BYTES_MAX = 65_536;

const KINDS: Readonly<Record<string, ValueKind>> = {
  '"': "string",
  "[": "list",
  "{": "object",
  t: "boolean",
  f: "boolean",
  n: "null",
};

export const TEXT_TYPE = "text/plain; charset=utf-8";
/** A string without quotes. Readers of JSON get it as a string, even if it is "12". */
export const STRING_TYPE = `${TEXT_TYPE}; value=string`;
/**
 * A string of an imported file. The client's `json()` refuses one such as "12", whose meaning is
 * open: it may be a real string, or a counter in plain text that an export has put in quotes.
 */
export const QUOTED_TYPE = `${TEXT_TYPE}; value=quoted`;

const DEFAULT_TYPE = /^(text\/plain|application\/(octet-stream|x-www-form-urlencoded))?\s*(;|$)/i;

/** Whether this type says no more than "text" or "bytes", as when a writer has chosen none. */
export function isPlainType(contentType: string): boolean {
  return contentType !== STRING_TYPE && contentType !== QUOTED_TYPE &&
    DEFAULT_TYPE.test(contentType);
}

/** Whether this is plain text that readers of JSON get as a number, a boolean or null. */
export function isPlainScalar({ value, contentType }: TypedBytes): boolean {
  return isPlainType(contentType) && isScalarJson(latin1Text(value));
}

/** The value in JSON. Undefined if programs get it as text or bytes. */
export function jsonOfStored({ value, contentType }: TypedBytes): string | undefined {
  const text = syntaxOf(contentType) && fromUtf8(value);
  return text?.ok ? typedJson(text.value, contentType) : undefined;
}

/** Whether keys under the name of this value take its place in exports and live objects. */
export function isPlaceholder(stored: TypedBytes): boolean {
  return /^(null|\{\s*\})$/.test(jsonOfStored(stored) ?? "");
}

/** Whether this is the null of a name without a value in YAML, such as `password:`. */
export function isValueless(stored: TypedBytes): boolean {
  return stored.value.length === 0 && isPlaceholder(stored);
}

/** Undefined if programs get the value as text or bytes. */
export function kindOf(stored: TypedBytes): ValueKind | undefined {
  const json = jsonOfStored(stored);
  if (json === undefined) return undefined;
  const kind = KINDS[json.charAt(0)] ?? "number";
  return kind === "string" && isDate(stored) ? "date" : kind;
}

function isDate({ value, contentType }: TypedBytes): boolean {
  const syntax = syntaxOf(contentType) ?? "json";
  return syntax !== "json" && literalOf(latin1Text(value).trim(), syntax)?.kind === "time";
}

/** A long value is known by its first character, unless it is a file of YAML or TOML. */
function formerKindOf({ value, contentType }: TypedBytes): ValueKind | undefined {
  if (value.length < FORMER_BYTES_MAX) return kindOf({ value, contentType });
  const start = latin1Text(value, 0, FORMER_BYTES_MAX);
  const isValue = isJsonType(contentType) || (syntaxOf(contentType) && !start.includes("\n"));
  return isValue ? KINDS[/^\s*([[{"])/.exec(start)?.[1] ?? ""] : undefined;
}

/** `former` if the value can have that type. Otherwise the default type that comes with it. */
export function fittingType(former: string, { value, contentType }: TypedBytes): string {
  const isOfDeno = former === V8_CONTENT_TYPE || former === U64_CONTENT_TYPE;
  if (isOfDeno || isPlainType(former)) return contentType;
  return isJsonType(former) && !kindOf({ value, contentType: former }) ? contentType : former;
}

/** Like {@link fittingType}, but fails with the kind of the former value if the new one has another. */
export function keptType(former: TypedBytes, next: TypedBytes): Result<string, StrictKind> {
  const before = formerKindOf(former);
  if (before === undefined) return ok(fittingType(former.contentType, next));
  const isLong = next.value.length > SPELLED_BYTES_MAX && !isJsonType(former.contentType);
  const contentType = isLong ? "application/json" : former.contentType;
  // YAML would read an empty value as null.
  const after = next.value.length === 0 ? undefined : kindOf({ value: next.value, contentType });
  if (after === before) return ok(contentType);
  if (before === "string") return ok(STRING_TYPE);
  // Text may fill a placeholder too. But only its writer knows whether 007 or false is text.
  return before === "null" && after === undefined ? ok(next.contentType) : err(before);
}

const KIND_TEXTS: Readonly<Record<StrictKind, string>> = {
  boolean: "a boolean such as true",
  number: "a number such as 1.5",
  date: "a date or time such as 2030-12-31",
  list: 'a list such as ["a", 1]',
  object: 'an object such as {"a": 1}',
  null: "null, so it is open whether the new value is text (text/plain) or not (application/json)",
};

/** It quotes no value, which may be secret. */
export function typeMismatchText(key: Uint8Array, kind: StrictKind): string {
  const holds = `${printedKey(key)} holds ${KIND_TEXTS[kind]}`;
  return kind === "null" ? holds : `${holds}, and the new value does not fit that`;
}
