/** The keys that `keva history`, `diff` and `revert` work on. */

import { Argument, Option } from "@commander-js/extra-typings";
import { type KeyEncodingFlags, parsePrefix } from "../io/key_argument.ts";
import { isFolder } from "../io/prefix_reach.ts";
import { usageError } from "../../../base/mod.ts";
import type { Selection } from "../../revert/mod.ts";

export const SELECTION_HELP =
  "KEY stands for all keys that begin with it if it ends with a slash or is empty, or with --prefix.";

export const MOMENT_HELP =
  `A moment is a revision, an age such as 10m, or a time such as "2026-03-01 14:02:10". A time is in
the zone of this machine, unless it ends with Z or an offset such as +01:00.`;

export function selectionArgument() {
  return new Argument("<key>", "a key, or a prefix that ends with a slash");
}

export function prefixOption() {
  return new Option("--prefix", "all keys that begin with KEY");
}

export function exactOption() {
  return new Option("--exact", "only KEY itself, although it ends with a slash").conflicts(
    "prefix",
  );
}

export function parseSelection(
  text: string,
  options: KeyEncodingFlags & { readonly prefix?: true; readonly exact?: true },
): Selection {
  const bytes = parsePrefix(text, options);
  return !options.exact && (options.prefix || isFolder(bytes)) ? { prefix: bytes } : { key: bytes };
}

export function backupOption() {
  return new Option(
    "--backup <place>",
    "take the earlier items from a backup, or a backup location",
  );
}

export function jobOption() {
  return new Option("--job <id>", "only the writes of this import or revert").conflicts("backup");
}

/** Only a backup can do without the moment. */
export function missingMoment(flag: string): Error {
  return usageError(`required option '${flag} <moment>' not specified`);
}
