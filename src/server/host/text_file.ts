/** Small text files that commands write. */

import { CommandError, DiskError, ignoreDiskError, replaceFile, utf8 } from "../../base/mod.ts";
import type { HostContext } from "./context.ts";

/** Replaces the file as a whole, and creates its directory. Throws {@link CommandError}. */
export async function writeTextFile(
  context: HostContext,
  path: string,
  text: string,
): Promise<void> {
  const { disk } = context.ports;
  const directory = directoryOf(path);
  try {
    disk.makeDirectory(directory);
    await replaceFile(disk, { path, temporary: `${path}.new` }, utf8(text));
    await disk.syncDirectory(directory);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    throw new CommandError(`cannot write ${path}: ${error.reason}; choose another directory`);
  }
}

const BYTES_MAX = 1024 * 1024;

/** Undefined if the file cannot be read. */
export function readTextFile({ ports: { disk } }: HostContext, path: string): string | undefined {
  return ignoreDiskError(() => new TextDecoder().decode(disk.read(path, BYTES_MAX)));
}

export function directoryOf(path: string): string {
  return path.includes("/") ? path.slice(0, path.lastIndexOf("/")) || "/" : ".";
}
