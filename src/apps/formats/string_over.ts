/** The type of an imported string that replaces a stored value. */

import { latin1Text, printedKey } from "../../base/mod.ts";
import { isPlainScalar, kindOf, STRING_TYPE, TEXT_TYPE, type TypedBytes } from "../../model/mod.ts";
import type { SourceItem } from "./import_changes.ts";
import type { Losses } from "./losses.ts";

/** A version such as 1.10 loses a digit as a number. 30.0 does not count, as its zero means nothing. */
export const VERSION = /^\d+\.\d*[1-9]0+$/;

/** Programs go on reading the key as they did. */
export function stringOver(stored: TypedBytes, item: SourceItem, losses: Losses): TypedBytes {
  if (stored.contentType === STRING_TYPE || kindOf(stored) === "string") {
    return { ...item, contentType: STRING_TYPE };
  }
  if (!isPlainScalar(stored)) return item;
  // It may be a counter or a flag, which an edited export has in quotes.
  if (!VERSION.test(latin1Text(item.value))) return { ...item, contentType: TEXT_TYPE };
  losses.add(
    `${item.place}: ${printedKey(item.key)} would become a string, which programs cannot read as ` +
      "JSON any more; add --lossy for a version, or drop the last zero of a number",
  );
  return item;
}
