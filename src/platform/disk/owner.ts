/** Who owns a file and who can access it. */

import type * as nodeFs from "node:fs";
import type * as nodePath from "node:path";
import type { FilePermissions } from "../../base/mod.ts";

export type OwnerCalls = {
  /**
   * Runs `create`. If root does that, what it creates at `path` and above is given to the owner of the
   * existing parent. Otherwise a service that runs as that user could not read it.
   */
  createFor<T>(path: string, create: () => T): T;
  permissions(path: string): FilePermissions;
};

/** File threads run the text of this function, so it must not use other names of this module. */
export function ownerCalls(
  fs: Pick<typeof nodeFs, "lchownSync">,
  { dirname }: Pick<typeof nodePath, "dirname">,
): OwnerCalls {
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
    // On systems without permissions and owners, there is nothing to complain about.
    const mode = (bits ?? 0o600) & 0o777;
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
   * On a read-only bind mount, such as a secret of Compose, `open` reports missing permission first.
   * `chmod` reports the mount first, and is refused in any case for the file of another user.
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
      // Some containers and network file systems do not allow this. The file then belongs to root.
    }
  }

  return { createFor, permissions };
}
