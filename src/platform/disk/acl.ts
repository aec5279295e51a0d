/** Copies the POSIX ACL of a file on Linux. Deno has no API for extended attributes. */

import { utf8 } from "../../base/mod.ts";
import { tryOrUndefined } from "../calls.ts";

const ATTRIBUTE = utf8("system.posix_acl_access\0");
/** Linux allows no longer attribute. */
const ATTRIBUTE_BYTES_MAX = 65_536;

const SYMBOLS = {
  getxattr: { parameters: ["buffer", "buffer", "buffer", "usize"], result: "isize" },
  lsetxattr: { parameters: ["buffer", "buffer", "buffer", "usize", "i32"], result: "i32" },
} as const;

/** After a version of four bytes, each entry has a tag and permissions of two bytes, and an id. */
const [HEADER_BYTES, ENTRY_BYTES, PERMISSIONS_OFFSET] = [4, 8, 2];
const [GROUP_TAG, OTHERS_TAG] = [0x04, 0x20];

let libc: Deno.DynamicLibrary<typeof SYMBOLS> | undefined;

/** Has to run before the process gives up its permission to load native code. */
export function prepareAclCopy(): void {
  libc ??= tryOrUndefined(() => Deno.dlopen("libc.so.6", SYMBOLS));
}

/**
 * Gives `to` the ACL of `from`, but without the rights of "others". Returns whether that has worked,
 * or undefined if there is no ACL to be read.
 */
export function copyAcl(from: string, to: string, keepsGroup: boolean): boolean | undefined {
  if (libc === undefined) return undefined;
  const acl = new Uint8Array(ATTRIBUTE_BYTES_MAX);
  const length = libc.symbols.getxattr(utf8(`${from}\0`), ATTRIBUTE, acl, BigInt(acl.length));
  if (length <= 0) return undefined;
  for (let at = HEADER_BYTES; at < length; at += ENTRY_BYTES) {
    const isDropped = acl[at] === OTHERS_TAG || (acl[at] === GROUP_TAG && !keepsGroup);
    if (isDropped) acl[at + PERMISSIONS_OFFSET] = 0;
  }
  return libc.symbols.lsetxattr(utf8(`${to}\0`), ATTRIBUTE, acl, length, 0) === 0;
}
