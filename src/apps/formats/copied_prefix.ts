/** The keys under another prefix as the source of an import, with their exact values and types. */

import { bytesText, CommandError, concat, limits, printedKey, usageError } from "../../base/mod.ts";
import {
  isLockKey,
  isPlainScalar,
  isPlainType,
  kindOf,
  STRING_TYPE,
  type TypedBytes,
} from "../../model/mod.ts";
import type { KevaClient } from "../../client/mod.ts";
import { failIfPartial } from "../common/mod.ts";
import { type ImportSource, kindChangeOf, type SourceItem } from "./import_changes.ts";
import { wrongKeyLength } from "./item_line.ts";
import type { Losses } from "./losses.ts";

type CopyOptions = {
  readonly from: Uint8Array;
  readonly prefix: Uint8Array;
  readonly losses: Losses;
  readonly prune?: true | undefined;
};

/** Reads all keys but locks at one revision. Throws {@link CommandError}. */
export async function readCopiedPrefix(
  client: KevaClient,
  { from, prefix, losses, prune }: CopyOptions,
): Promise<ImportSource> {
  // A second copy would contain the first, and pruning would delete the source.
  if (from.every((byte, at) => at >= prefix.length || byte === prefix[at])) {
    throw usageError(
      "--from and --prefix share keys; put them side by side, as shop/ and staging/shop/ are",
    );
  }
  const items: SourceItem[] = [];
  let bytes = 0;
  const listed = client.list({ prefix: from, values: true, onPartial: failIfPartial(from) });
  for await (const { key: source, value, contentType, lease, expiresMs } of listed) {
    if (value === undefined || isLockKey(source, lease)) continue;
    const [key, place] = [concat([prefix, source.subarray(from.length)]), printedKey(source)];
    if (key.length > limits.keyBytesMax) {
      throw new CommandError(`the copy of ${place}: ${wrongKeyLength(key.length)}`);
    }
    if ((lease ?? expiresMs) !== undefined) {
      losses.add(`${place} expires or has a lease, and its copy would be permanent`);
    }
    items.push({ key, value, contentType, place, isUntyped: false });
    bytes += key.length + value.length;
    if (bytes > limits.configurationBytesMax) {
      const most = bytesText(limits.configurationBytesMax);
      throw new CommandError(`there is more than ${most}; copy a longer prefix`);
    }
  }
  return {
    items,
    replacementOf(stored, item) {
      // Stricter than for a file, in which the user would see a quoted false or an empty password.
      const change = kindChangeOf(stored, item) ?? parsingChangeOf(stored, item);
      if (change) losses.add(`${item.place}: ${printedKey(item.key)} would change from ${change}`);
      return item;
    },
    // Also without --prune, so that the copy fails unless it can compare with every stored key.
    prunes: () => prune === true,
  };
}

/** How `json()` would read a string differently, although it stays a string in exports. */
function parsingChangeOf(stored: TypedBytes, next: TypedBytes): string | undefined {
  const [from, to] = [stored, next].map(readingOf);
  // A key of plain text keeps its reading if it gets other plain text.
  const arePlain = [stored, next].every(({ contentType }) => isPlainType(contentType));
  return from === to || arePlain || kindOf(stored) === "null" ? undefined : `${from} to ${to}`;
}

function readingOf(item: TypedBytes): string {
  if (item.contentType === STRING_TYPE || kindOf(item) === "string") return "a string of JSON";
  return isPlainScalar(item) ? "plain text that json() parses" : "text that json() refuses";
}
