/** Secrets and certificates that commands print, or write into the file of `--out`. */

import { Option } from "@commander-js/extra-typings";
import {
  CommandError,
  DiskError,
  ignoreDiskError,
  replaceFile,
  unfinishedPath,
  usageError,
  utf8,
} from "../../../base/mod.ts";
import {
  checkedPathFromFlagOrEnv,
  directoryOf,
  isStandardOutput,
} from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";
import { printNotice } from "./messages.ts";

/** Paths of devices. They are refused, because renaming a file to one would replace the device. */
const DEVICE = /^\/+(dev\/(?!shm\/)|proc\/)/;

export function secretOutputFileOption(what: string) {
  return new Option(
    "-o, --out <path>",
    `write ${what} into this file, which is private but keeps its owner and group; a failure leaves it as it is`,
  );
}

/**
 * Prints the secret that `make` returns, or writes it to the file `out`. It first checks that the
 * file can be written, because a secret cannot be shown again.
 */
export function printSecret(
  context: Context,
  out: string | undefined,
  make: () => Promise<string>,
): Promise<void> {
  return printOrSave(context, { out, make, isPublic: false });
}

/** Like {@link printSecret}, but everybody may read the file of a text that is public. */
export async function printOrSave(
  context: Context,
  { out, make, isPublic }: {
    out: string | undefined;
    make: () => Promise<string>;
    isPublic: boolean;
  },
): Promise<void> {
  const path = checkedPathFromFlagOrEnv(context, { flag: "--out", given: out });
  if (isStandardOutput(path)) return context.stdout.write(await make());
  if (DEVICE.test(path) || isDirectory(context, path)) {
    throw usageError(`--out needs the name of a file, and ${path} is a directory or a device`);
  }
  const { disk } = context.ports;
  let consequence = "nothing was changed";
  try {
    const probe = unfinishedPath(context.ports.random, path);
    disk.open(probe, "create").close();
    disk.remove(probe);
    const text = await make();
    if (!isPublic) {
      consequence = "the secret was made but is lost, so withdraw just this one and make another";
    }
    const prepare = (temporary: string) => {
      if (disk.admitReaders?.(temporary, { of: path, isPublic }) !== false) return;
      printNotice(
        context,
        `fewer users can read ${path} than before; if a service needs it, give it to that user with chown`,
      );
    };
    const realPath = () => ignoreDiskError(() => disk.resolve?.(path).path);
    const target = realPath();
    await writePrivateFile(context, { path, text, prepare });
    // A link is not followed, because whoever made it could have any file overwritten.
    if (target === undefined || target === realPath()) return;
    printNotice(
      context,
      `${path} was a link to ${target}, which is unchanged; if a service reads that, copy the new file there`,
    );
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    throw new CommandError(`cannot write ${path}: ${error.reason}; ${consequence}`);
  }
}

/** Replaces the file as a whole by one with mode 0600. Throws {@link DiskError}. */
export async function writePrivateFile(
  context: Context,
  { path, text, prepare }: { path: string; text: string; prepare?: (temporary: string) => void },
): Promise<void> {
  const { disk } = context.ports;
  const temporary = unfinishedPath(context.ports.random, path);
  try {
    await replaceFile(disk, { path, temporary, prepare }, utf8(text));
  } catch (error) {
    disk.remove(temporary);
    throw error;
  }
  try {
    await disk.syncDirectory(directoryOf(path));
  } catch (error) {
    // The error is ignored: the file is in place, and not every system can sync a directory.
    if (!(error instanceof DiskError)) throw error;
  }
}

function isDirectory({ ports: { disk } }: Context, path: string): boolean {
  if (path.endsWith("/")) return true;
  return ignoreDiskError(() => disk.list(path).length > 0 || disk.exists(`${path}/.`)) ?? false;
}
