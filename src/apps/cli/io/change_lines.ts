/** Shows what an import would change. */

import { bytesEqual, printableText } from "../../../base/mod.ts";
import { timeText } from "../../../model/mod.ts";
import { itemText } from "./item_text.ts";
import type { Change, SourceItem } from "../../formats/mod.ts";

/** A change as lines of a diff. */
export function changeLines(
  { key, item, before, hasOtherEnd }: Change,
  showsValues: boolean,
): string {
  const line = (sign: string, value: Uint8Array, note = "") =>
    `${sign} ${itemText(key, showsValues ? value : undefined)}${note}\n`;
  const isSame = item && before && bytesEqual(before, item.value);
  const type = isSame && item.contentType !== "" ? `as ${printableText(item.contentType)}, ` : "";
  const isNoted = item && (isSame || hasOtherEnd || (item.lease ?? item.expiresMs) !== undefined);
  const note = isNoted ? ` (${type}${endText(item)})` : "";
  return (before ? line("-", before) : "") + (item ? line("+", item.value, note) : "");
}

function endText({ lease, expiresMs }: SourceItem): string {
  if (lease !== undefined) return `with the lease ${lease}`;
  return expiresMs === undefined ? "permanent" : `until ${timeText(expiresMs)}, without a lease`;
}
