/** Lets a service go on reading its token or certificate when an administrator replaces the file. */

import { dirname } from "node:path";
import type { Readers } from "../../../base/mod.ts";
import { tryOrUndefined } from "../calls.ts";
import { aclAdmitsGroup, copyAcl } from "./acl.ts";
import { nodeFs } from "../built_ins.ts";

const GROUP_READS = 0o040;
const OTHERS_READ = 0o004;
const OTHERS_WRITE = 0o002;
const STICKY = 0o1000;
const SETGID = 0o2000;

/** See `Disk.admitReaders`. */
export function admitReaders(path: string, { of, isPublic }: Readers): boolean {
  if (Deno.build.os === "windows") return true;
  const directoryMode = modeOf(Deno.statSync(dirname(path)));
  // In a directory such as /tmp, a stranger could have made the file in order to get the secret.
  const isShared = (directoryMode & (OTHERS_WRITE | STICKY)) !== 0;
  const created = Deno.statSync(path);
  const former = tryOrUndefined(() => Deno.statSync(of)) ?? created;
  // A group that every new file gets was not chosen by anybody, unless the directory sets it.
  const isGroupChosen = !isShared && (former.gid !== created.gid || (directoryMode & SETGID) !== 0);
  // Only root may give a file away, and some file systems have neither owners nor modes.
  if (isGroupChosen) {
    tryOrUndefined(() => nodeFs().lchownSync(path, created.uid ?? 0, former.gid ?? 0));
  }
  const { gid } = Deno.statSync(path);
  const keepsGroup = isGroupChosen && gid === former.gid;
  const replacesSecret = !isShared && !isPublic && former !== created;
  const keepsAcl = replacesSecret ? copyAcl(of, path, keepsGroup) : undefined;
  // With an ACL, the group's bits of the mode limit all its entries, and do not describe the group.
  const group = (keepsAcl ?? keepsGroup) ? modeOf(former) & GROUP_READS : 0;
  tryOrUndefined(() => Deno.chmodSync(path, isPublic ? 0o644 : 0o600 | group));
  // Root reads the file in any case, so the owner of the directory may keep it.
  if (!isShared && former.uid) {
    tryOrUndefined(() => nodeFs().lchownSync(path, former.uid ?? 0, gid ?? 0));
  }

  const now = Deno.statSync(path);
  if (modeOf(now) & OTHERS_READ) return true;
  if (modeOf(former) & GROUP_READS && !keepsGroup && aclAdmitsGroup(of)) return false;
  return (former.uid === 0 || now.uid === former.uid) &&
    (modeOf(former) & ~modeOf(now) & (GROUP_READS | OTHERS_READ)) === 0;
}

function modeOf({ mode }: Deno.FileInfo): number {
  return mode ?? 0;
}
