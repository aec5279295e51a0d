/** Counts the open files and sockets of this process, and reads their limit, on Linux. */

import { utf8 } from "../../../base/mod.ts";
import { hasDenoPermission, tryOrUndefined } from "../calls.ts";

const PATH = "/proc/self/fd";

const SYMBOLS = {
  statx: { parameters: ["i32", "buffer", "i32", "u32", "buffer"], result: "i32", optional: true },
  opendir: { parameters: ["buffer"], result: "pointer" },
  readdir: { parameters: ["pointer"], result: "pointer" },
  closedir: { parameters: ["pointer"], result: "i32" },
  getrlimit: { parameters: ["i32", "buffer"], result: "i32" },
} as const;
const RLIMIT_NOFILE = 7;
/** `struct statx` in words of 64 bits, which is the same on all processors. */
const STATX = { words: 32, sizeAt: 5, sizeMask: 0x200 };

let directory = {
  size: (): number => Deno.statSync(PATH).size,
  entries: (): number => [...Deno.readDirSync(PATH)].length,
};

let readLimit = (): number => 0;

/** Deno shows /proc only to a process with all permissions, so a node asks the C library instead. */
export function prepareCountOfOpenFiles(): void {
  const libc = tryOrUndefined(() => Deno.dlopen("libc.so.6", SYMBOLS));
  if (libc === undefined) return;
  const { statx, opendir, readdir, closedir, getrlimit } = libc.symbols;
  readLimit = () => {
    const limits = new BigUint64Array(2);
    getrlimit(RLIMIT_NOFILE, limits);
    return Number(limits[0]);
  };
  const path = utf8(`${PATH}\0`).slice();
  directory = {
    size() {
      const status = new BigUint64Array(STATX.words);
      statx?.(0, path, 0, STATX.sizeMask, status);
      return Number(status[STATX.sizeAt]);
    },
    entries() {
      const stream = opendir(path);
      if (stream === null) throw new Error(`cannot list ${PATH}`);
      let count = 0;
      while (readdir(stream) !== null) count++;
      closedir(stream);
      return count - [".", ".."].length;
    },
  };
}

export function countOpenFiles(): number | undefined {
  if (!hasDenoPermission({ name: "read", path: PATH })) return undefined;
  // Since Linux 6.2 the directory's size is the number of open files, which saves listing them. A
  // list includes the descriptor with which it is read.
  return tryOrUndefined(() => directory.size() || directory.entries() - 1);
}

/** Whether the limit is known to allow `count` more files. */
export function hasRoomForFiles(count: number): boolean {
  const limit = readLimit();
  return limit >= count && limit - (countOpenFiles() ?? Infinity) >= count;
}
