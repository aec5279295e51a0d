/**
 * The rule for a prefix that grants or destroys: it ends with a slash, unless a flag says otherwise.
 * No slash is added for the user, because a script that means `job-` would silently miss its keys.
 */

import { Option } from "@commander-js/extra-typings";
import { concat, printedKey, usageError } from "../../../base/mod.ts";

export type ReachFlags = {
  readonly rawPrefix?: boolean | undefined;
  readonly all?: boolean | undefined;
};

export const SLASH = 0x2f;

export function rawPrefixOption() {
  return new Option("--raw-prefix", "accept a prefix that does not end with a slash, as in user:");
}

export function allKeysOption() {
  return new Option("--all", "accept an empty prefix, which stands for all keys");
}

/** Refuses a prefix that may reach more keys than were meant. A command's flags fit `flags`. */
export function checkPrefixReach(prefix: Uint8Array, flags: ReachFlags): void {
  checkPrefixGiven(prefix, flags);
  if (isFolder(prefix) || flags.rawPrefix) return;
  const folder = printedKey(concat([prefix, Uint8Array.of(SLASH)]));
  throw usageError(
    `the prefix ${
      printedKey(prefix)
    } does not end with a slash; write ${folder} for that folder, ` +
      "or add --raw-prefix for all keys that begin like this",
  );
}

/** Refuses an empty prefix, which is what an unset variable gives. */
export function checkPrefixGiven(prefix: Uint8Array, { all }: ReachFlags): void {
  if (prefix.length > 0 || all) return;
  throw usageError("every key begins with an empty prefix; name a prefix, or add --all");
}

export function isFolder(key: Uint8Array): boolean {
  return key.length === 0 || key.at(-1) === SLASH;
}
