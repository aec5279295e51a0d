/** Makes the names in a directory durable, which Windows does differently from other systems. */

import { diskError, type SystemError } from "./disk_errors.ts";

type OpenDirectory = { sync(): Promise<void>; close(): void | Promise<void> };

/**
 * Windows answers with these if the user may not write to a directory, or if its file system cannot
 * flush one, as on some network shares. EISDIR is the runtime's name for "incorrect function".
 */
const REFUSALS: readonly unknown[] = ["EPERM", "EACCES", "EISDIR", "EINVAL", "EBADF", "ENOTSUP"];

/**
 * POSIX opens a directory only for reading. Windows flushes only what is open for writing, so etcd
 * opens directories that way there. SQLite and LevelDB do not sync them on Windows at all, and so a
 * refusal is no reason to stop. Rejects with a `DiskError`.
 */
export async function syncDirectory(
  path: string,
  open: (options: Deno.OpenOptions) => OpenDirectory | Promise<OpenDirectory>,
  os: string = Deno.build.os,
): Promise<void> {
  let operation = "open";
  try {
    const directory = await open({ read: true, write: os === "windows" });
    operation = "sync directory";
    await directory.sync().finally(() => directory.close());
  } catch (error) {
    if (os === "windows" && REFUSALS.includes((error as SystemError).code)) return;
    throw diskError(path, operation, error);
  }
}
