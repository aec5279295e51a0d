/** Who owns a file and who can access it. */

import type * as nodeFs from "node:fs";
import type * as nodePath from "node:path";
import type { FilePermissions } from "../../../base/mod.ts";

export type FileOwnershipHelpers = {
  /**
   * Runs `create`. Under root, the new file and any new parent directories are then given to the
   * owner of the nearest existing directory, so that a service running as that user can read them.
   */
  createFor<T>(path: string, create: () => T): T;
  permissions(path: string): FilePermissions;
};

/** Creates the calls. Worker threads get this function as text, so it must be self-contained. */
export function createFileOwnershipHelpers(
  fs: Pick<typeof nodeFs, "lchownSync">,
  { dirname }: Pick<typeof nodePath, "dirname">,
  os: string = Deno.build.os,
): FileOwnershipHelpers {
  const SET_GROUP_ID = 0o2000;
  const GROUP_AND_OTHERS = 0o077;

  function createFor<T>(path: string, create: () => T): T {
    if (Deno.uid() !== 0) return create();
    const missing: string[] = [];
    let there = path;
    for (; !exists(there) && there !== dirname(there); there = dirname(there)) missing.push(there);
    const made = create();
    const { uid, gid } = Deno.statSync(there);
    if (uid !== null && uid !== 0) missing.forEach((name) => give(name, uid, gid ?? uid));
    return made;
  }

  function permissions(path: string): FilePermissions {
    const { mode: bits, uid, gid, isFile } = Deno.statSync(path);
    // Windows has access control lists instead, and reports 0666 for every file that can be written.
    if (os === "windows" || bits === null) return { mode: 0o600, isOwn: true };
    const mode = bits & 0o777;
    const own = Deno.uid();
    const isOwn = uid === null || uid === own ||
      (own === 0 && Deno.statSync(dirname(path)).uid === uid);
    if (!isFile || (isOwn && (mode & GROUP_AND_OTHERS) === 0)) return { mode, isOwn };
    const directory = Deno.statSync(dirname(Deno.realPathSync(path)));
    return {
      mode,
      isOwn,
      isProvided: (uid === 0 && own !== 0) || isOnReadOnlyMount(path, isOwn ? null : bits),
      hasVolumeGroup: ((directory.mode ?? 0) & SET_GROUP_ID) !== 0 && directory.gid === gid,
    };
  }

  /**
   * Whether `path` is on a read-only mount, as a Docker Compose secret is. For another user's file,
   * `open` reports the missing permission first, so `chmod` is tried: it reports the mount first,
   * and cannot succeed on such a file.
   */
  function isOnReadOnlyMount(path: string, foreignMode: number | null): boolean {
    const code = errorCodeOf(() => Deno.openSync(path, { write: true }).close());
    if (code !== "EACCES" || foreignMode === null) return code === "EROFS";
    return errorCodeOf(() => Deno.chmodSync(path, foreignMode & 0o7777)) === "EROFS";
  }

  function errorCodeOf(call: () => void): unknown {
    try {
      return call();
    } catch (error) {
      return (error as { code?: unknown }).code;
    }
  }

  function exists(path: string): boolean {
    try {
      Deno.lstatSync(path);
      return true;
    } catch {
      return false;
    }
  }

  function give(path: string, uid: number, gid: number): void {
    try {
      fs.lchownSync(path, uid, gid);
    } catch {
      // Some containers and network file systems refuse chown. The file then belongs to root.
    }
  }

  return { createFor, permissions };
}
