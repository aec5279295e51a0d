/** Tells before a command begins whether the caller may read or write all of its keys. */

import { printedKey } from "../../base/mod.ts";
import { coversKey, coversPrefix, type KevaError, type KeyPermissions } from "../../client/mod.ts";
import { allKeysText, forbidden } from "../common/mod.ts";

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

/** A dry run calls it last, because a job that may only read can still show a true preview. */
export function checkWritable(permissions: KeyPermissions, selection: Selection): void {
  const denial = denialOf(permissions, "write", selection);
  if (denial) throw denial;
}

export type Selection =
  | { readonly key: Uint8Array; readonly prefix?: undefined }
  | { readonly prefix: Uint8Array; readonly key?: undefined };
