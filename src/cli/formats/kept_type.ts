/** Keeps a number, boolean or list what it is when text without a type replaces it. */

import { fromUtf8, isJsonType, jsonFault, syntaxOf, typedJson, utf8 } from "../../base/mod.ts";
import type { Stored } from "./entry.ts";

const JSON_TYPE = "application/json";
const YAML_TYPE = "application/yaml";

/** The value in JSON. Undefined if programs get it as text or bytes. */
export function jsonOfStored({ value, contentType }: Stored): string | undefined {
  const text = fromUtf8(value);
  return text.ok ? typedJson(text.value, contentType) : undefined;
}

/** What to store for `given`. `warn` takes the rest of a sentence that begins with the key. */
export function withKeptType(old: Stored, given: Stored, warn: (warning: string) => void): Stored {
  const syntax = syntaxOf(old.contentType);
  if (syntax === undefined) return given;
  const before = jsonOfStored(old);
  const chosen = retyped(old, given) ?? given;
  const after = jsonOfStored(chosen);
  const isString = (json: string | undefined) => json?.startsWith('"') ?? true;
  if (isString(after) && before !== "null" && !isString(before)) {
    const text = new TextDecoder().decode(given.value);
    const fault = /^\s*[[{]/.test(text) && jsonFault(text);
    warn(
      `had the type ${old.contentType}, which the new value does not fit` +
        `${fault ? ` (${fault.text})` : ""}, so programs get it as a string; ` +
        `if that is a mistake, put a correct value${
          chosen === given ? ` with --content-type ${old.contentType}` : ""
        }`,
    );
  } else if (after?.startsWith("[") && syntax === "json" && chosen.contentType === YAML_TYPE) {
    warn("is not JSON, and is read as a list of YAML");
  } else if (syntax === "json" && chosen === given && before !== "null") {
    warn(`had the type ${old.contentType}, and now has ${given.contentType}`);
  }
  return chosen;
}

/** Undefined if the value is stored without a type. */
function retyped(old: Stored, given: Stored): Stored | undefined {
  const [before, value] = [jsonOfStored(old), withoutLineEnd(given.value)];
  const text = fromUtf8(value);
  // Empty text would become YAML's null.
  if (!text.ok || (text.value.trim() === "" && before !== "null")) return undefined;
  const wasJson = isJsonType(old.contentType);
  const isDocument = /^\s*[[{"]/.test(text.value);
  // Digits in place of a string would become a number.
  if (wasJson && before?.startsWith('"') && !isDocument) return undefined;
  for (const contentType of [wasJson ? old.contentType : JSON_TYPE, old.contentType, YAML_TYPE]) {
    const after = jsonOfStored({ value, contentType });
    if (after === undefined) continue;
    // An empty placeholder says nothing of its type, so a password such as 007 stays as it is.
    const isRespelled = /^-?\d/.test(after) && String(Number(after)) !== text.value;
    return before === "null" && isRespelled ? undefined : { value, contentType };
  }
  // In YAML a word is a string. So a typing mistake is stored, and its correction has a type again.
  const wasSetting = before === undefined ? !wasJson : before !== "null" && !before.startsWith("{");
  const isOneLine = !text.value.includes("\n");
  return (wasSetting && isOneLine) || (isDocument && wasJson)
    ? { value: given.value, contentType: YAML_TYPE }
    : undefined;
}

/** All that {@link withKeptType} makes of a value over the keys of an import. */
export function typedVariants(given: Stored): Stored[] {
  return [JSON_TYPE, YAML_TYPE, "application/toml"]
    .map((contentType) => ({ value: withoutLineEnd(given.value), contentType }))
    .filter((one) => jsonOfStored(one) !== undefined)
    .concat({ value: given.value, contentType: YAML_TYPE });
}

/** The line end of `echo true` would become part of a variable. A document keeps all its bytes. */
function withoutLineEnd(value: Uint8Array): Uint8Array {
  const text = fromUtf8(value);
  return text.ok && !/^\s*[[{"]/.test(text.value) ? utf8(text.value.replace(/\r?\n$/, "")) : value;
}
