/**
 * The type that a key has after a write that names none.
 *
 * The state machine calls this, so what it and the parsers below it return is part of the format
 * level. With other results, nodes would diverge, and backups would replay differently.
 */

import { fromUtf8 } from "./bytes.ts";
import { U64_CONTENT_TYPE, V8_CONTENT_TYPE } from "./deno_values.ts";
import { printedKey } from "./printed.ts";
import { err, ok, type Result } from "./result.ts";
import { isJsonType, syntaxOf, typedJson } from "./typed_value.ts";

export type TypedBytes = { readonly value: Uint8Array; readonly contentType: string };

/** What programs get for a typed value. A date is a string to them. */
export type ValueKind = "boolean" | "number" | "string" | "list" | "object" | "null";

const KINDS: Readonly<Record<string, ValueKind>> = {
  '"': "string",
  "[": "list",
  "{": "object",
  t: "boolean",
  f: "boolean",
  n: "null",
};

/** What writers send when they have chosen nothing. */
const DEFAULT_TYPE = /^(text\/plain|application\/(octet-stream|x-www-form-urlencoded))?\s*(;|$)/i;

/** Undefined if programs get the value as text or bytes. */
export function kindOf({ value, contentType }: TypedBytes): ValueKind | undefined {
  const text = syntaxOf(contentType) && fromUtf8(value);
  const json = text?.ok ? typedJson(text.value, contentType) : undefined;
  return json === undefined ? undefined : KINDS[json.charAt(0)] ?? "number";
}

/** `former` if the value can have that type. Otherwise the default type that comes with it. */
export function fittingType(former: string, { value, contentType }: TypedBytes): string {
  const isOfDeno = former === V8_CONTENT_TYPE || former === U64_CONTENT_TYPE;
  if (former === "" || isOfDeno || DEFAULT_TYPE.test(former)) return contentType;
  return isJsonType(former) && !kindOf({ value, contentType: former }) ? contentType : former;
}

/** Like {@link fittingType}, but fails with the kind of the former value if the new one has another. */
export function keptType(former: TypedBytes, next: TypedBytes): Result<string, ValueKind> {
  const before = kindOf(former);
  if (before === undefined) return ok(fittingType(former.contentType, next));
  const after = kindOf({ value: next.value, contentType: former.contentType });
  if (after === before) return ok(former.contentType);
  // A placeholder may get text. But only its writer knows whether 007 or false is text too.
  return before === "null" && after === undefined ? ok(next.contentType) : err(before);
}

const KIND_TEXTS: Readonly<Record<ValueKind, string>> = {
  boolean: "a boolean such as true",
  number: "a number such as 1.5",
  string: 'a date, or JSON such as "a"',
  list: 'a list such as ["a", 1]',
  object: 'an object such as {"a": 1}',
  null: "null, which has no type",
};

/** It quotes no value, which may be secret. */
export function typeMismatchText(key: Uint8Array, kind: ValueKind): string {
  return `${printedKey(key)} holds ${KIND_TEXTS[kind]}, and the new value does not fit that`;
}
