/** The keys under another prefix as the source of an import, with their values and types. */

import {
  bytesEqual,
  bytesText,
  CommandError,
  concat,
  fromUtf8,
  limits,
  printedKey,
  usageError,
} from "../../base/mod.ts";
import {
  isLockKey,
  isPlainType,
  kindOf,
  QUOTED_TYPE,
  STRING_TYPE,
  type TypedBytes,
} from "../../model/mod.ts";
import type { KevaClient } from "../../client/mod.ts";
import { failIfPartial } from "../common/mod.ts";
import { nameUnder } from "./entry.ts";
import { foldersOf } from "./folders.ts";
import { type ImportSource, kindChangeOf, type SourceItem } from "./import_changes.ts";
import { wrongKeyLength } from "./item_line.ts";
import type { Losses } from "./losses.ts";
import { stringOver } from "./string_over.ts";
import { variableValue } from "./variable_value.ts";
import { emptiedMember } from "./whole_mappings.ts";

type Keyed = { readonly key: Uint8Array };

type CopyOptions = {
  readonly from: Uint8Array;
  readonly prefix: Uint8Array;
  readonly losses: Losses;
  readonly prune?: true | undefined;
  readonly numberedLists?: true | undefined;
};

/** Reads all keys but locks at one revision. Throws {@link CommandError}. */
export async function readCopiedPrefix(
  client: KevaClient,
  { from, prefix, losses, prune, numberedLists }: CopyOptions,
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
  // The first slash makes the prefix a folder too, as it may be a list.
  const pathOf = (key: Uint8Array) => `/${nameUnder(prefix, key)}`;
  const present = prune ? [] : client.list({ prefix, onPartial: failIfPartial(prefix) });
  const lists = await numberedFolders(items, present, pathOf);
  return {
    items,
    replacementOf(stored, item) {
      const loss = lossOf(stored, item, { prune });
      if (loss) losses.add(`${item.place}: ${printedKey(item.key)} would ${loss}`);
      if (!areStringsOfOtherTypes(stored, item)) return item;
      const value = variableValue(item);
      if (bytesEqual(value, variableValue(stored))) return stored;
      const contentType = isJsonString(item) ? STRING_TYPE : QUOTED_TYPE;
      return stringOver(stored, { ...item, value, contentType }, losses);
    },
    // Also without --prune, so that the copy fails unless it can compare with every stored key.
    prunes(key) {
      if (prune) return true;
      if (!foldersOf(pathOf(key)).some((one) => lists.has(one))) return false;
      if (numberedLists) return true;
      // Keys do not show whether their numbers are places in a list, or names, as those of shards.
      losses.add(
        `${printedKey(key)} would stay, although its copied list lacks it; ` +
          "--numbered-lists deletes such keys",
      );
      return false;
    },
  };
}

/** Stricter than for a file, in which the user would see a quoted false or an empty password. */
function lossOf(
  stored: TypedBytes,
  next: TypedBytes,
  { prune }: Pick<CopyOptions, "prune">,
): string | undefined {
  const change = kindChangeOf(stored, next);
  if (change) return `change from ${change}`;
  const member = emptiedMember(stored, next, { mayLack: prune });
  return member === undefined ? undefined : `have no value for ${JSON.stringify(member)} any more`;
}

/**
 * The folders of the source whose children are named 0, 1 and so on, and nothing else. Stored keys
 * count too, because they fill the gap that a deleted item has left in the source.
 */
async function numberedFolders(
  source: readonly Keyed[],
  stored: AsyncIterable<Keyed> | readonly Keyed[],
  pathOf: (key: Uint8Array) => string,
): Promise<Set<string>> {
  const children = new Map(
    source.flatMap(({ key }) => foldersOf(pathOf(key))).map((one) => [one, new Set<string>()]),
  );
  const add = ({ key }: Keyed) => {
    const path = pathOf(key);
    for (const folder of foldersOf(path)) {
      children.get(folder)?.add(path.slice(folder.length + 1).split("/", 1)[0] as string);
    }
  };
  source.forEach(add);
  for await (const one of stored) add(one);
  const isNumbered = (all: Set<string>) => all.keys().every((_, at) => all.has(String(at)));
  return new Set(children.entries().flatMap(([folder, all]) => isNumbered(all) ? [folder] : []));
}

/** Whether both are strings, of types that `json()` or `text()` reads in different ways. */
function areStringsOfOtherTypes(stored: TypedBytes, next: TypedBytes): boolean {
  const both = [stored, next];
  return stored.contentType !== next.contentType && both.every(isString) &&
    !both.every(({ contentType }) => isPlainType(contentType));
}

/** A file, such as an image or a page, is no string. */
function isString(item: TypedBytes): boolean {
  const isText = item.contentType === QUOTED_TYPE || isPlainType(item.contentType);
  return isJsonString(item) || (isText && fromUtf8(item.value).ok);
}

function isJsonString(item: TypedBytes): boolean {
  return item.contentType === STRING_TYPE || kindOf(item) === "string";
}
