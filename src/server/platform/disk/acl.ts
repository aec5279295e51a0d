/** Copies the POSIX ACL of a file on Linux. Deno has no API for extended attributes. */

import { utf8 } from "../../../base/mod.ts";
import { tryOrUndefined } from "../calls.ts";

const ATTRIBUTE = cString("system.posix_acl_access");
/** Linux allows no longer attribute. */
const ATTRIBUTE_BYTES_MAX = 65_536;

const SYMBOLS = {
  getxattr: { parameters: ["buffer", "buffer", "buffer", "usize"], result: "isize" },
  lsetxattr: { parameters: ["buffer", "buffer", "buffer", "usize", "i32"], result: "i32" },
  lremovexattr: { parameters: ["buffer", "buffer"], result: "i32" },
} as const;

/** After a version of four bytes, each entry has a tag and permissions of two bytes, and an id. */
const [HEADER_BYTES, ENTRY_BYTES, PERMISSIONS_OFFSET] = [4, 8, 2];
const [GROUP_TAG, OTHERS_TAG] = [0x04, 0x20];
const READS = 4;

let libc: Deno.DynamicLibrary<typeof SYMBOLS> | undefined;

/** Has to run before the process gives up its permission to load native code. */
export function prepareAclCopy(): void {
  libc ??= tryOrUndefined(() => Deno.dlopen("libc.so.6", SYMBOLS));
}

/** Returns undefined if the file has only its mode, or if the system has no such ACLs. */
function readAcl(path: string): Uint8Array<ArrayBuffer> | undefined {
  const acl = new Uint8Array(ATTRIBUTE_BYTES_MAX);
  const length = libc?.symbols.getxattr(cString(path), ATTRIBUTE, acl, BigInt(acl.length)) ?? 0;
  return length > 0 ? acl.slice(0, Number(length)) : undefined;
}

/**
 * Gives `to` the ACL of `from`, without the rights of "others". Returns whether that has worked, or
 * undefined if `from` has no ACL. Then `to` loses the one that it has inherited from its directory.
 */
export function copyAcl(from: string, to: string, keepsGroup: boolean): boolean | undefined {
  const acl = readAcl(from);
  if (acl === undefined) return void libc?.symbols.lremovexattr(cString(to), ATTRIBUTE);
  acl[permissionsAt(acl, OTHERS_TAG)] = 0;
  if (!keepsGroup) acl[permissionsAt(acl, GROUP_TAG)] = 0;
  return libc?.symbols.lsetxattr(cString(to), ATTRIBUTE, acl, BigInt(acl.length), 0) === 0;
}

/** Whether the file has an ACL that lets its group read, which its mode does not show. */
export function aclAdmitsGroup(path: string): boolean {
  const acl = readAcl(path);
  return acl !== undefined && ((acl[permissionsAt(acl, GROUP_TAG)] ?? 0) & READS) !== 0;
}

function permissionsAt(acl: Uint8Array, tag: number): number {
  const entryAt = acl.findIndex((byte, at) => at % ENTRY_BYTES === HEADER_BYTES && byte === tag);
  return entryAt + PERMISSIONS_OFFSET;
}

function cString(text: string) {
  return utf8(`${text}\0`) as Uint8Array<ArrayBuffer>;
}
