/** The text of a stored value in a variable, for `keva run` and for files of variables alike. */

import { EMPTY, utf8 } from "../../base/mod.ts";
import { isJsonType, jsonOfStored, type TypedBytes } from "../../model/mod.ts";

/**
 * A literal keeps its spelling, without the line end of `echo`. A string of JSON loses its quotes, and null is empty. A
 * list or an object is always JSON, also if one of its items has a spelling of YAML.
 */
export function variableValue(stored: TypedBytes): Uint8Array {
  const json = jsonOfStored(stored);
  if (json === undefined) return stored.value;
  if (json === "null") return EMPTY;
  if (/^[[{]/.test(json)) return isJsonType(stored.contentType) ? stored.value : utf8(json);
  return utf8(
    json.startsWith('"') ? JSON.parse(json) : new TextDecoder().decode(stored.value).trim(),
  );
}
