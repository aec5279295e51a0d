/** The keys that `keva history`, `diff` and `revert` work on, and the command that reverts them. */

import { Argument, Option } from "@commander-js/extra-typings";
import { printedKey } from "../../base/mod.ts";
import type { Context } from "../context.ts";
import { type ConnectionFlags, connectionWords } from "../io/connection_flags.ts";
import { type KeyEncodingFlags, parsePrefix } from "../io/key_argument.ts";

export type Selection =
  | { readonly key: Uint8Array; readonly prefix?: undefined }
  | { readonly prefix: Uint8Array; readonly key?: undefined };

/** Keys, and the flags with which this run has reached their cluster. */
export type Target = Selection & { readonly flags: ConnectionFlags };

const SLASH = 0x2f;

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

function isFolder(key: Uint8Array): boolean {
  return key.length === 0 || key.at(-1) === SLASH;
}

/** The command that undoes the changes after `since` up to `until`. */
export function revertCommandText(
  { key, prefix, flags: connection }: Target,
  { since, until }: { readonly since: number; readonly until: number },
): string {
  const bytes = key ?? prefix;
  const kind = key ? (isFolder(key) ? " --exact" : "") : isFolder(bytes) ? "" : " --prefix";
  const name = bytes.length === 0 ? '""' : printedKey(bytes);
  const flags = [`${kind} --to ${since} --from ${until}`, ...connectionWords(connection)].join(" ");
  return name.startsWith("-") ? `keva revert${flags} -- ${name}` : `keva revert ${name}${flags}`;
}

/** The revisions of the first and the last write of a command, and the number of its writes. */
export type Writes = { readonly first: number; readonly last: number; readonly count: number };

export function writesAt(revisions: readonly number[]): Writes {
  return { first: revisions[0] ?? 0, last: revisions.at(-1) ?? 0, count: revisions.length };
}

/** Says how to undo `writes`, on standard error, because scripts read standard output. */
export function printUndo(
  { stderr }: Context,
  target: Target,
  { first, last, count }: Writes,
): void {
  if (count === 0) return;
  const command = revertCommandText(target, { since: first - 1, until: last });
  const revisions = first === last ? `revision ${last}` : `revisions ${first} to ${last}`;
  const others = count > last - first ? "" : ", including what others changed there meanwhile";
  stderr.write(`to undo ${revisions}${others}: ${command}\n`);
}
