/** Lets a new file take the place of another one, so that its readers notice only the new content. */

import { dirname, resolve } from "node:path";
import { DiskError } from "../../../base/mod.ts";
import { nodeFs } from "../built_ins.ts";
import { tryOrUndefined } from "../calls.ts";
import { copyAcl } from "./acl.ts";

/** Linux follows no more links in one path. */
const LINKS_MAX = 40;
const OTHERS_WRITE = 0o002;

/** See `Disk.followLinks`. */
export function followLinks(path: string): string {
  const owners: (number | null)[] = [];
  let target = path;
  for (let info; (info = tryOrUndefined(() => Deno.lstatSync(target)))?.isSymlink;) {
    if (owners.push(info.uid) > LINKS_MAX) throw refusal(path, "it is a loop of links");
    target = resolve(Deno.realPathSync(dirname(target)), Deno.readLinkSync(target));
  }
  const info = tryOrUndefined(() => Deno.statSync(target));
  if (info && !info.isFile) throw refusal(path, "it is not a regular file");
  // Otherwise whoever can make a link could have any file overwritten.
  if (owners.every((uid) => isTrusted(uid) || uid === info?.uid)) return target;
  throw refusal(path, `it is another user's link to ${target}; name that file instead`);
}

/** See `Disk.copyAccess`. */
export function copyAccess(from: string, to: string): void {
  const former = tryOrUndefined(() => Deno.statSync(from));
  if (former === undefined || Deno.build.os === "windows") return;
  const directory = Deno.statSync(dirname(from));
  // In a directory such as /tmp, a stranger could have made the file in order to get the content.
  if (
    (directory.mode ?? 0) & OTHERS_WRITE && !isTrusted(former.uid) && former.uid !== directory.uid
  ) {
    throw refusal(
      from,
      "it is another user's file in a directory that everybody may write; remove it first",
    );
  }
  // Only root may give a file away, and some file systems have neither owners nor modes.
  tryOrUndefined(() => nodeFs().lchownSync(to, former.uid ?? 0, former.gid ?? 0));
  const hasAcl = copyAcl(from, to, true) !== false;
  tryOrUndefined(() => Deno.chmodSync(to, (former.mode ?? 0) & 0o777));
  const { uid, gid } = Deno.statSync(to);
  if (hasAcl && uid === former.uid && gid === former.gid) return;
  throw refusal(
    from,
    "its owner, group or ACL cannot be kept; run the command as that owner or as root",
  );
}

function isTrusted(uid: number | null): boolean {
  return !uid || uid === Deno.uid();
}

function refusal(path: string, reason: string): DiskError {
  return new DiskError("denied", path, "replace", reason);
}
