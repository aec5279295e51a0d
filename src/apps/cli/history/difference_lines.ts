/** Shows how an item differs between two moments. Values are escaped. */

import {
  bytesEqual,
  escapedValuePreview,
  printableText,
  printedKey,
  utf8,
} from "../../../base/mod.ts";
import { timeText } from "../../../model/mod.ts";
import type { Difference, Version } from "../../../client/mod.ts";
import { lineDiff } from "../../../model/diff/mod.ts";
import { itemText } from "../io/item_text.ts";
import { keyValueJsonLine } from "../../common/mod.ts";

const KEPT: Readonly<Record<NonNullable<Difference["kept"]> | "changed", string>> = {
  lock: "it belongs to a lock or an election",
  leaseEnded: "its lease has ended",
  leased: "it has a lease of a running program now; --leased reverts it too",
  expired: "it would have expired by now",
  changed: "it has changed again since",
};

const SIGNS = { removed: "-", added: "+", same: " ", skipped: "…" } as const;
const NEWLINE = 0x0a;

/**
 * A line with - for the item that goes, and one with + for the item that comes. Of two texts with
 * several lines, only the changed ones are shown, indented below the key.
 */
export function differenceLines(
  { key, before, after }: Difference,
  { zone, showsValues }: { readonly zone: string | undefined; readonly showsValues: boolean },
): string {
  const isSameValue = before?.value && after?.value && bytesEqual(before.value, after.value);
  const hasOtherLifetime = before?.lease !== after?.lease || before?.expiresMs !== after?.expiresMs;
  const [old, now] = [before?.value, after?.value];
  const isLong = (value: Uint8Array) => value.subarray(0, -1).includes(NEWLINE);
  const lines = showsValues && old && now && !isSameValue && isLong(old) && isLong(now) &&
    lineDiff(old, now);
  // A byte order mark is no part of the lines, but may be the only difference.
  if (lines && lines.some(({ kind }) => kind === "added" || kind === "removed")) {
    const shown = lines.map(({ kind, text }) =>
      `    ${SIGNS[kind]} ${escapedValuePreview(utf8(text), Infinity)}\n`
    );
    const note = hasOtherLifetime && after ? ` (${propertiesText(after, zone)})` : "";
    return `~ ${printedKey(key)}${note}\n${shown.join("")}`;
  }
  const line = (sign: string, item: Version | null) => {
    if (item?.value === undefined) return "";
    const note = isSameValue || hasOtherLifetime ? ` (${propertiesText(item, zone)})` : "";
    return `${sign} ${itemText(key, showsValues ? item.value : undefined)}${note}\n`;
  };
  return line("-", before) + line("+", after);
}

export function keptLine(key: Uint8Array, reason: keyof typeof KEPT): string {
  return `= ${printedKey(key)} stays as it is: ${KEPT[reason]}\n`;
}

export function differenceJsonLine({ before, after, ...rest }: Difference): string {
  const [old, now] = [before, after].map((item) => item && JSON.parse(keyValueJsonLine(item)));
  return keyValueJsonLine({ ...rest, before: old, after: now });
}

function propertiesText({ contentType, lease, expiresMs }: Version, zone?: string): string {
  const lifetime = lease !== undefined
    ? `lease ${lease}`
    : expiresMs !== undefined
    ? `until ${timeText(expiresMs, zone)}`
    : "permanent";
  return printableText(`${contentType || "no content type"}, ${lifetime}`);
}
