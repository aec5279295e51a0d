/** The Process port, implemented with the operating system. */

import type { Process } from "../../../base/mod.ts";
import { hasDenoPermission } from "../calls.ts";
import { controlGroupLimits, privateBytes } from "./control_group.ts";
import { countOpenFiles, hasRoomForFiles } from "./open_files.ts";
import { freeMemoryNow, returnMemory } from "../workarounds/memory.ts";
import { nodeProcess } from "../built_ins.ts";

export const systemProcess: Process = {
  usage() {
    const { user, system } = nodeProcess().cpuUsage();
    const { rss, heapUsed, external } = Deno.memoryUsage();
    return {
      cpuSeconds: (user + system) / 1e6,
      residentBytes: rss,
      heapBytes: heapUsed,
      bufferBytes: external,
      openFiles: countOpenFiles(),
    };
  },
  memoryLimitBytes,
  privateBytes: () => privateBytes() ?? Deno.memoryUsage().rss,
  returnMemory,
  freeMemoryNow,
  spareFiles: (enough) => hasRoomForFiles(enough) ? enough : tryFiles(enough).count,
};

function memoryLimitBytes(): number | undefined {
  const isKnown = hasDenoPermission({ name: "sys", kind: "systemMemoryInfo" });
  const machine = isKnown ? Deno.systemMemoryInfo().total : 0;
  // `constrainedMemory` gives the hard limit of this process's cgroup, even if its files cannot be
  // read. Deno 2.7 needs no permission for that call, but later versions do.
  const own = isKnown || Deno.version.deno.startsWith("2.7.")
    ? nodeProcess().constrainedMemory()
    : 0;
  // An unset limit shows as 0 in cgroup v2 and as about 2^63 in v1, so both are dropped.
  const known = [...controlGroupLimits(), own, machine]
    .filter((bytes) => bytes > 0 && Number.isSafeInteger(bytes));
  return known.length === 0 ? undefined : Math.min(...known);
}

/** Whether it is certain that this process cannot open `count` more files. */
export function lacksFileDescriptors(count: number): boolean {
  const error = tryFiles(count).error as { readonly code?: unknown } | undefined;
  return error?.code === "EMFILE" || error?.code === "ENFILE";
}

/** Opens up to `enough` files to see how many fit. Thousands take a tenth of a second. */
function tryFiles(enough: number): { readonly count: number; readonly error?: unknown } {
  if (Deno.build.os === "windows") return { count: enough }; // Windows has no such limit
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
