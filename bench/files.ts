/** Measures the files of nodes, and puts them into the page cache or takes them out. */

import { printed } from "../tests/e2e/support/process.ts";
import type { Target } from "./target.ts";
import { deviceBytesOf } from "./usage.ts";

/** These system calls have the same numbers on all architectures. */
const [PIDFD_OPEN, PROCESS_MADVISE] = [434n, 440n];
const [O_RDONLY, POSIX_FADV_DONTNEED, MADV_PAGEOUT] = [0, 4, 21];
const LIBC = {
  open: { parameters: ["buffer", "i32"], result: "i32" },
  close: { parameters: ["i32"], result: "i32" },
  posix_fadvise: { parameters: ["i32", "i64", "i64", "i32"], result: "i32" },
  pidfd: { name: "syscall", parameters: ["i64", "i32", "u32"], result: "i32" },
  advise: {
    name: "syscall",
    parameters: ["i64", "i32", "buffer", "u64", "i32", "u32"],
    result: "i64",
  },
} as const;
/** One call handles less than 2 GiB. */
const PART_BYTES = 2n ** 30n;

type Libc = Deno.DynamicLibrary<typeof LIBC>;

/** The space that the files below `path` take. A running node may delete some meanwhile. */
export function spaceBytesOf(path: string): number {
  return filesIn(path).reduce((sum, { bytes }) => sum + bytes, 0);
}

/** The bytes that have reached the device, after all that was waiting in the page cache. */
export async function writtenBytesOf({ directory }: Target): Promise<number> {
  await printed("sync", { args: ["--file-system", directory] });
  return deviceBytesOf(directory);
}

/**
 * Reads the files of `target` into the page cache. Some virtual machines drop unused pages within
 * seconds, which would favour a system that reads all its files in the background.
 */
export function preload({ directory }: Target): void {
  const part = new Uint8Array(1024 * 1024);
  for (const { path } of filesIn(directory)) {
    try {
      using file = Deno.openSync(path);
      while (file.readSync(part) !== null) continue;
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
}

/**
 * Takes the files of `target`, and no others, out of the page cache. Returns false if some stay,
 * because a node has mapped them, as etcd does, and only root may take them from another process.
 */
export async function evict(target: Target): Promise<boolean> {
  await writtenBytesOf(target);
  const library = Deno.dlopen("libc.so.6", LIBC);
  const libc = library.symbols;
  const directory = Deno.realPathSync(target.directory);
  const isUnmapped = target.nodes.every(({ pid }) => pageOut(libc, { pid, directory }));
  for (const { path } of filesIn(directory)) {
    const file = libc.open(new TextEncoder().encode(`${path}\0`), O_RDONLY);
    if (file < 0) continue;
    libc.posix_fadvise(file, 0n, 0n, POSIX_FADV_DONTNEED);
    libc.close(file);
  }
  library.close();
  return isUnmapped;
}

function pageOut(
  libc: Libc["symbols"],
  { pid, directory }: { pid: number; directory: string },
): boolean {
  const mappings = Deno.readTextFileSync(`/proc/${pid}/maps`).split("\n")
    .filter((line) => line.includes(`${directory}/`));
  const process = libc.pidfd(PIDFD_OPEN, pid, 0);
  const isDone = mappings.every((line) => {
    const [start, end] = line.split(/[- ]/, 2).map((hex) => BigInt(`0x${hex}`)) as [bigint, bigint];
    for (let at = start; at < end; at += PART_BYTES) {
      const part = BigUint64Array.of(at, end - at < PART_BYTES ? end - at : PART_BYTES);
      if (libc.advise(PROCESS_MADVISE, process, part, 1n, MADV_PAGEOUT, 0) < 0) return false;
    }
    return true;
  });
  libc.close(process);
  return isDone;
}

function filesIn(path: string): { path: string; bytes: number }[] {
  try {
    const { isDirectory, isFile, blocks } = Deno.statSync(path);
    if (!isDirectory) return isFile ? [{ path, bytes: (blocks ?? 0) * 512 }] : [];
    return [...Deno.readDirSync(path)].flatMap(({ name }) => filesIn(`${path}/${name}`));
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    throw error;
  }
}
