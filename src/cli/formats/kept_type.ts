/** Keeps a number, boolean or list what it is when text without a type replaces it. */

import {
  fromUtf8,
  isJsonType,
  jsonFault,
  literalOf,
  meansString,
  syntaxOf,
  typedJson,
  utf8,
} from "../../base/mod.ts";
import type { Stored } from "./entry.ts";

const JSON_TYPE = "application/json";
const YAML_TYPE = "application/yaml";
/** By the first character of a value in JSON. */
const KINDS: Readonly<Record<string, string>> = {
  '"': "a string",
  "[": "a list",
  "{": "an object",
  t: "a boolean",
  f: "a boolean",
  n: "null",
};

/** Numbers that lose characters when they are read: the version 1.10, the id 007, the hash 12e4567. */
const MAY_BE_TEXT = /^0\d+$|^\d+\.\d+0$|^\d+e\d+$/;

/** The value in JSON. Undefined if programs get it as text or bytes. */
export function jsonOfStored({ value, contentType }: Stored): string | undefined {
  const text = fromUtf8(value);
  return text.ok ? typedJson(text.value, contentType) : undefined;
}

/** The value for a variable. A list is always JSON, also if one of its items has a spelling of YAML. */
export function variableValue(stored: Stored): Uint8Array {
  const json = isJsonType(stored.contentType) ? undefined : jsonOfStored(stored);
  return json?.startsWith("[") ? utf8(json) : stored.value;
}

/** What to store for `given`. `warn` takes the rest of a sentence that begins with the key. */
export function withKeptType(old: Stored, given: Stored, warn: (warning: string) => void): Stored {
  const syntax = syntaxOf(old.contentType);
  if (syntax === undefined) {
    warnOfKind(old, given, warn);
    return given;
  }
  const before = jsonOfStored(old);
  if (syntax !== "json" && before === undefined && isFile(old)) {
    return fromUtf8(given.value).ok ? { ...given, contentType: old.contentType } : given;
  }
  const chosen = retyped(old, given) ?? given;
  const after = jsonOfStored(chosen);
  const text = new TextDecoder().decode(withoutLineEnd(given.value));
  const fault = /^\s*[[{]/.test(text) && jsonFault(text);
  const isString = (json: string | undefined) => json?.startsWith('"') ?? true;
  // A placeholder may well be meant for a string, and a date is one already.
  const isAsBefore = before === "null"
    ? !fault && meansString(text, YAML_TYPE)
    : before !== undefined && isString(before) && (after !== undefined || isDisputed(old));
  if (isString(after) && !isAsBefore && isDisputed(chosen)) {
    warn(
      "is read as a string, but exports in YAML keep its spelling, on which parsers disagree; " +
        "put a correct value, or make it a string with --content-type text/plain",
    );
  } else if (isString(after) && !isAsBefore) {
    warn(
      `had the type ${old.contentType}, but programs get the new value as a string${
        fault ? ` (${fault.text})` : ""
      }; ` +
        `if that is a mistake, put a correct value${
          chosen === given ? ` with --content-type ${old.contentType}` : ""
        }`,
    );
  } else if (text.trim() === "" && after === "null" && before !== "null") {
    warn("is empty, which programs get as null; --content-type text/plain makes it a string");
  } else if (after !== undefined && fault && syntax === "json") {
    warn("is not JSON, and is read as a list of YAML");
  } else if (kindOf(chosen) === "a number" && (isString(before) || before === "null")) {
    warn(
      `was ${kindOf(old)}, and is now the number ${Number(after)}; ` +
        "--content-type text/plain keeps it as written",
    );
  } else if (
    kindOf(old) === "a number" && kindOf(chosen) === "a number" && MAY_BE_TEXT.test(text)
  ) {
    warn(`is read as the number ${Number(after)}; --content-type text/plain keeps it as written`);
  } else warnOfOtherKind(old, chosen, warn);
  return chosen;
}

function isDisputed({ value, contentType }: Stored): boolean {
  const text = new TextDecoder().decode(value);
  return syntaxOf(contentType) === "yaml" && literalOf(text, "yaml")?.isDisputed === true;
}

/** Whether text of YAML or TOML is a whole file, and no mistyped setting or broken JSON. */
function isFile({ value, contentType }: Stored): boolean {
  const text = new TextDecoder().decode(value);
  return contentType !== YAML_TYPE || (/\n|: /.test(text) && !/^\s*[[{"]/.test(text));
}

/** For a value that keeps its content type. A string may be meant to become a number again. */
export function warnOfKind(old: Stored, next: Stored, warn: (warning: string) => void): void {
  if (syntaxOf(old.contentType) !== undefined) return warnOfOtherKind(old, next, warn);
  const kind = correctedKind(old, next);
  if (kind) warn(`stays a string; keva put with --content-type ${JSON_TYPE} makes it ${kind}`);
}

/** Warns if a number, boolean, list or object becomes anything else. */
export function warnOfOtherKind(old: Stored, next: Stored, warn: (warning: string) => void): void {
  const [before, after] = [kindOf(old), kindOf(next)];
  if (before === after || before === "a string" || before === "null") return;
  warn(
    `becomes ${after}, but was ${before}; if that is a mistake, correct it and repeat the command`,
  );
}

function kindOf(stored: Stored): string {
  return KINDS[jsonOfStored(stored)?.[0] ?? '"'] ?? "a number";
}

/** The kind that `given` is meant to have, if it seems to correct a typo such as `flase` or `2o`. */
function correctedKind(old: Stored, given: Stored): string | undefined {
  const [before = "", after = ""] = [old, given].map(({ value }) =>
    new TextDecoder().decode(value)
  );
  const hasBecome = (spelling: RegExp) => spelling.test(after) && !spelling.test(before);
  if (hasBecome(/^(true|false)\s*$/i)) return "a boolean";
  const hasOneTypo = /^(?=.*\d)\d*\D\d*$/.test(before);
  return hasOneTypo && hasBecome(/^-?(0|[1-9]\d*)(\.\d+)?\s*$/) ? "a number" : undefined;
}

function isRespelled(text: string, json: string): boolean {
  return /^-?\d/.test(json) && String(Number(json)) !== text;
}

/** Undefined if the value is stored without a type. */
function retyped(old: Stored, given: Stored): Stored | undefined {
  const [before, value] = [jsonOfStored(old), withoutLineEnd(given.value)];
  const text = fromUtf8(value);
  if (!text.ok) return undefined;
  const wasJson = isJsonType(old.contentType);
  const isDocument = /^\s*[[{"]/.test(text.value);
  // Digits in place of a string would become a number.
  if (wasJson && before?.startsWith('"') && !isDocument) return undefined;
  for (const contentType of [wasJson ? old.contentType : JSON_TYPE, old.contentType, YAML_TYPE]) {
    const after = jsonOfStored({ value, contentType });
    if (after === undefined) continue;
    // An empty placeholder says nothing of its type, so a password such as 007 stays as it is.
    const mayBeText = isRespelled(text.value, after) || after === `"${text.value}"`;
    return before === "null" && mayBeText ? undefined : { value, contentType };
  }
  // In YAML a word is a string. So a typing mistake is stored, and its correction has a type again.
  const isOneLine = !text.value.includes("\n");
  if (!isOneLine && !isDocument) {
    return wasJson ? undefined : { ...given, contentType: old.contentType };
  }
  const isOtherText = before === "null" || (before?.startsWith("{") && !isDocument);
  return isOtherText ? undefined : { value, contentType: YAML_TYPE };
}

/** All that {@link withKeptType} makes of a value over the keys of an import. */
export function typedVariants(given: Stored): Stored[] {
  return [JSON_TYPE, YAML_TYPE, "application/toml"]
    .flatMap((contentType) =>
      [withoutLineEnd(given.value), given.value].map((value) => ({ value, contentType }))
    );
}

/** The line end of `echo true` would become part of a variable. A document keeps all its bytes. */
function withoutLineEnd(value: Uint8Array): Uint8Array {
  const text = fromUtf8(value);
  return text.ok && !/^\s*[[{"]/.test(text.value) ? utf8(text.value.replace(/\r?\n$/, "")) : value;
}
