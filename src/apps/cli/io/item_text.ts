/** A key and its value in a list of changes. */

import { escapedValuePreview, printedKey } from "../../../base/mod.ts";

/** Values are shown whole, as they may differ only at the end. */
export function itemText(key: Uint8Array, value: Uint8Array | undefined): string {
  return value ? `${printedKey(key)} ${escapedValuePreview(value, Infinity)}` : printedKey(key);
}
