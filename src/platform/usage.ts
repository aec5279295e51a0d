/**
 * The Process port, implemented with the operating system.
 */

import { cpuUsage } from "node:process";
import type { Process } from "../base/mod.ts";
import { returnMemory } from "./free_memory.ts";

export const systemProcess: Process = {
  usage() {
    const { user, system } = cpuUsage();
    const { rss, heapUsed } = Deno.memoryUsage();
    return {
      cpuSeconds: (user + system) / 1e6,
      residentBytes: rss,
      heapBytes: heapUsed,
      openFiles: countOpenFiles(),
    };
  },
  returnMemory: () => returnMemory(systemProcess),
  spareFiles: (enough) => tryFiles(enough).count,
};

/** Whether it is certain that this process cannot open `count` more files. */
export function lacksFiles(count: number): boolean {
  const error = tryFiles(count).error as { readonly code?: unknown } | undefined;
  return error?.code === "EMFILE" || error?.code === "ENFILE";
}

/** Opens files to find the limit, because reading it requires all permissions. */
function tryFiles(enough: number): { readonly count: number; readonly error?: unknown } {
  if (Deno.build.os === "windows") return { count: enough }; // it has no limit
  const opened: Deno.FsFile[] = [];
  try {
    while (opened.length < enough) opened.push(Deno.openSync("/dev/null"));
    return { count: enough };
  } catch (error) {
    return { count: opened.length, error };
  } finally {
    opened.forEach((file) => file.close());
  }
}

function countOpenFiles(): number | undefined {
  try {
    // One of them is the directory itself, which is open for this call.
    return [...Deno.readDirSync("/proc/self/fd")].length - 1;
  } catch {
    return undefined;
  }
}
