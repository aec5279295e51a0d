/** Tells before a command begins whether the caller may read or write all of its keys. */

import { printedKey } from "../../../base/mod.ts";
import {
  coversKey,
  coversPrefix,
  type KevaError,
  type KeyPermissions,
} from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { warn } from "../io/messages.ts";
import { allKeysText, forbidden } from "../io/partial.ts";
import type { Selection } from "./selection.ts";

export function denialOf(
  permissions: KeyPermissions,
  action: "read" | "write",
  { key, prefix }: Selection,
): KevaError | undefined {
  const ranges = permissions[action];
  if (key ? coversKey(ranges, key) : coversPrefix(ranges, prefix)) return undefined;
  return forbidden(`you may not ${action} ${key ? printedKey(key) : allKeysText(prefix)}`);
}

export function checkReadable(permissions: KeyPermissions, selection: Selection): void {
  const denial = denialOf(permissions, "read", selection);
  if (denial) throw denial;
}

/** A dry run goes on, because a job that may only read can still show a true preview. */
export function checkWritable(
  context: Context,
  permissions: KeyPermissions,
  { selections, dryRun }: { readonly selections: readonly Selection[]; readonly dryRun: boolean },
): void {
  const denial = selections.values().map((one) => denialOf(permissions, "write", one)).find(
    Boolean,
  );
  if (denial && !dryRun) throw denial;
  if (denial) warn(context, `without --dry-run this would be refused: ${denial.message}`);
}
