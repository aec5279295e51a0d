/** The messages about bytes that cannot be read. */

import { printedKey } from "../../base/mod.ts";
import type { Unreadable } from "./types.ts";

export const LOST_VALUE_ADVICE = "if no other node has it, write that key again or delete it";

/** One clause that names the key, and unless the caller does that, the file. */
export function describeUnreadable(
  { wanted: { key, offset }, path, reason }: Unreadable,
  namesFile = true,
): string {
  const what = key === undefined ? "a part of the history" : `the value of ${keyText(key)}`;
  return `${what} cannot be read${namesFile ? ` from ${path} at byte ${offset}` : ""}: ${reason}`;
}

/** The key as a command takes it, so that it can be deleted. */
function keyText(key: Uint8Array): string {
  const text = printedKey(key);
  return /^"?\$'/.test(text) ? text : `"${text}"`;
}

/** Ends a stream of values, which could otherwise be taken for complete. */
export class UnreadableError extends Error {
  override readonly name = "UnreadableError";
  constructor(readonly unreadable: Unreadable) {
    super(describeUnreadable(unreadable));
  }
}
