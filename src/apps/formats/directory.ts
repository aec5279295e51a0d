/** Directories: each file is a key, and its bytes are the value. */

import {
  bytesText,
  CommandError,
  DiskError,
  fromUtf8,
  ignoreDiskError,
  limits,
  readOrFail,
  shellPath,
  unfinishedPath,
  utf8,
} from "../../base/mod.ts";
import { TEXT_TYPE } from "../../model/mod.ts";
import { cannotExport, type Entry } from "./entry.ts";
import { foldersOf } from "./folders.ts";
import type { App } from "../common/mod.ts";

/** Names in the usual file systems have at most this many bytes. */
const NAME_BYTES_MAX = 255;
/** About the memory that a file takes besides its name and content. */
const FILE_BYTES = 256;

/** Undefined if there is nothing at the path. */
export function resolvePath({ ports: { disk } }: App, path: string) {
  return ignoreDiskError(() => disk.resolve?.(path));
}

export function isHidden(name: string): boolean {
  return /(^|\/)\./.test(name);
}

/**
 * Reads all files below `root`. Symbolic links are followed within it, as in a mounted ConfigMap. One
 * that leads outside is refused, because it could publish any file of this machine.
 */
export function readDirectory(
  app: App,
  root: string,
  { withHidden }: { readonly withHidden: boolean },
): Entry[] {
  const { disk } = app.ports;
  const top = resolvePath(app, root);
  if (top?.kind !== "directory") throw new CommandError(`${root} is not a directory`);
  const inside = top.path.replace(/\/?$/, "/");
  const [entries, hidden]: [Entry[], string[]] = [[], []];
  let bytes = 0;
  const visit = (folder: string, parents: readonly string[]): void => {
    for (const file of disk.list(inside + folder)) {
      const name = folder + file;
      if (!withHidden && isHidden(file)) {
        hidden.push(name);
        continue;
      }
      const fail = (reason: string): never => {
        throw new CommandError(`${root.replace(/\/*$/, "/")}${name} ${reason}`);
      };
      const { path, kind } = readOrFail(name, () => disk.resolve?.(inside + name)) ?? top;
      if (kind === "other") fail("is not a regular file; move it away");
      if (parents.includes(path)) fail("is a link to a directory above it; remove it");
      if (!path.startsWith(inside)) {
        fail(`is a link to ${path}, which is outside; copy that instead`);
      }
      bytes += FILE_BYTES + name.length;
      if (kind === "directory") visit(`${name}/`, [...parents, path]);
      else {
        const value = readOrFail(name, () => disk.read(path, limits.valueBytesCeiling));
        const contentType = fromUtf8(value).ok ? TEXT_TYPE : "application/octet-stream";
        entries.push({ name, value, contentType });
        bytes += value.length;
      }
      if (bytes <= limits.configurationBytesMax) continue;
      const most = bytesText(limits.configurationBytesMax);
      throw new CommandError(`${root} has more than ${most}; import its parts one by one`);
    }
  };
  visit("", [top.path]);
  if (hidden.length > 0) {
    const others = hidden.length === 1 ? " is" : ` and ${hidden.length - 1} more are`;
    app.warn(`${hidden[0]}${others} hidden and left out; --hidden includes such files`);
  }
  return entries;
}

/**
 * Writes a new directory, which gets its name when it is complete. It never writes into one that has
 * files, where a symbolic link could lead a key to any place.
 */
export async function writeDirectory(
  app: App,
  given: string,
  { entries, signal }: { readonly entries: readonly Entry[]; readonly signal: AbortSignal },
): Promise<void> {
  const { disk } = app.ports;
  const folders = directoriesFor(entries);
  const existing = resolvePath(app, given);
  if (existing && (existing.kind !== "directory" || disk.list(existing.path).length > 0)) {
    throw new CommandError(
      `${shellPath(given)} exists already; remove it, or name a new directory`,
    );
  }
  const target = existing?.path ?? given.replace(/\/+$/, "");
  const unfinished = unfinishedPath(app.ports.random, target);
  try {
    for (const folder of ["", ...folders]) disk.makeDirectory(`${unfinished}/${folder}`);
    for (const { name, value } of entries) {
      signal.throwIfAborted();
      const file = disk.open(`${unfinished}/${name}`, "create");
      await Promise.try(() => file.writeAt(0, value)).then(() => file.sync())
        .finally(() => file.close());
    }
    disk.rename(unfinished, target);
  } catch (error) {
    for (const name of [...entries.map(({ name }) => name), ...folders.toReversed(), ""]) {
      ignoreDiskError(() => disk.remove(`${unfinished}/${name}`));
    }
    if (!(error instanceof DiskError)) throw error;
    throw new CommandError(
      `cannot write ${error.path.replace(unfinished, given)}: ${error.reason}`,
    );
  }
}

/** The directories that the files need, parents first. Throws if a key cannot be a file. */
function directoriesFor(entries: readonly Entry[]): string[] {
  const files = new Set(entries.map(({ name }) => name));
  const folders = new Set<string>();
  for (const { name } of entries) {
    // The backslash separates directories on Windows.
    const isName = (part: string) =>
      !/^\.{0,2}$|[\0\\]/.test(part) && utf8(part).length <= NAME_BYTES_MAX;
    if (!name.split("/").every(isName)) {
      throw cannotExport(name, "it is no path within a directory; choose another --format");
    }
    for (const folder of foldersOf(name)) {
      if (files.has(folder)) {
        throw cannotExport(name, `${folder} is a file already; choose another --format`);
      }
      folders.add(folder);
    }
  }
  return [...folders];
}
