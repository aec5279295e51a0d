/** The text of a stored value in a variable, for `keva run` and for files of variables alike. */

import { fromUtf8, isJsonType, type TypedBytes, typedJson, utf8 } from "../../base/mod.ts";

/** The value in JSON. Undefined if programs get it as text or bytes. */
export function jsonOfStored({ value, contentType }: TypedBytes): string | undefined {
  const text = fromUtf8(value);
  return text.ok ? typedJson(text.value, contentType) : undefined;
}

/**
 * A literal keeps its spelling, without the line end of `echo`. A string of JSON loses its quotes. A
 * list or an object is always JSON, also if one of its items has a spelling of YAML.
 */
export function variableValue(stored: TypedBytes): Uint8Array {
  const json = jsonOfStored(stored);
  if (json === undefined) return stored.value;
  if (/^[[{]/.test(json)) return isJsonType(stored.contentType) ? stored.value : utf8(json);
  return utf8(
    json.startsWith('"') ? JSON.parse(json) : new TextDecoder().decode(stored.value).trim(),
  );
}
