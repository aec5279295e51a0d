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
  spareFiles(enough) {
    if (Deno.build.os === "windows") return enough; // it has no limit
    const opened: Deno.FsFile[] = [];
    try {
      // Opens files to find the limit, because reading it requires all permissions.
      while (opened.length < enough) opened.push(Deno.openSync("/dev/null"));
    } catch {
      // The limit is reached.
    } finally {
      opened.forEach((file) => file.close());
    }
    return opened.length;
  },
};

function countOpenFiles(): number | undefined {
  try {
    // One of them is the directory itself, which is open for this call.
    return [...Deno.readDirSync("/proc/self/fd")].length - 1;
  } catch {
    return undefined;
  }
}
