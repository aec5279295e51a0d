/** Keeps a number, boolean or list what it is when text without a type replaces it. */

import { fromUtf8, jsonFault, syntaxOf, typedJson, utf8 } from "../../base/mod.ts";
import type { Stored } from "./entry.ts";

const JSON_TYPE = "application/json";

/** The value in JSON. Undefined if programs get it as text or bytes. */
export function jsonOfStored({ value, contentType }: Stored): string | undefined {
  const text = fromUtf8(value);
  return text.ok ? typedJson(text.value, contentType) : undefined;
}

/** What to store for `given`. `warn` takes the rest of a sentence that begins with the key. */
export function withKeptType(old: Stored, given: Stored, warn: (warning: string) => void): Stored {
  const [syntax, before] = [syntaxOf(old.contentType), jsonOfStored(old)];
  if (syntax === undefined) return given;
  // Such as a whole file of YAML, which has no other type to lose.
  const wasText = syntax !== "json" && before === undefined;
  const value = withoutLineEnd(given.value);
  for (const contentType of wasText ? [old.contentType] : [old.contentType, JSON_TYPE]) {
    const after = jsonOfStored({ value, contentType });
    // Empty text would become YAML's null, and digits in place of a string would become a number.
    if (after === undefined || value.length === 0 && before !== "null") continue;
    if (syntax === "json" && before?.startsWith('"') && /^[^"[{]/.test(after)) continue;
    if (after.startsWith('"') && before?.startsWith('"') === false) {
      warn("had another type, and programs now get it as a string");
    }
    return { value, contentType };
  }
  if (wasText) return given;
  const text = new TextDecoder().decode(value);
  const fault = syntax === "json" && /^\s*[[{]/.test(text) && jsonFault(text);
  warn(
    `had the type ${old.contentType}, which the new value does not fit` +
      `${fault ? ` (${fault.text})` : ""}, so programs get it as a string; ` +
      `if that is a mistake, put it again with --content-type ${old.contentType}`,
  );
  return given;
}

/** All that {@link withKeptType} makes of a value over the keys of an import. */
export function typedVariants(given: Stored): Stored[] {
  return [JSON_TYPE, "application/yaml", "application/toml"]
    .map((contentType) => ({ value: withoutLineEnd(given.value), contentType }))
    .filter((one) => jsonOfStored(one) !== undefined);
}

/** The line end of `echo true` would become part of a variable. A document keeps all its bytes. */
function withoutLineEnd(value: Uint8Array): Uint8Array {
  const text = fromUtf8(value);
  return text.ok && !/^\s*[[{"]/.test(text.value) ? utf8(text.value.replace(/\r?\n$/, "")) : value;
}
