/** Makes the runtime free memory. It has no function for this, so side effects are used. */

import { freeBytes, limits, type Process } from "../../../base/mod.ts";

/**
 * An allocation of `bytes + residentShare * RSS + heaps * heap size` makes V8 begin a full garbage
 * collection, with its default flags and with Keva's (tools/npm/deno_options.js).
 */
const ENOUGH = { bytes: 65 * 1024 * 1024, residentShare: 1 / 16, heaps: 3 };
/** How long to wait for an incremental garbage collection to finish. */
const COLLECTION_MS = 1_000;
/** So many closed sockets cause a garbage collection. Each keeps about 2 KB, or 13 KB with TLS. */
const SOCKETS_MAX = { plain: 2_000, tls: 500 };

/** The sockets closed since the last collection, as a share of `SOCKETS_MAX`. */
let closedShare = 0;

/**
 * Counts a closed socket, and starts a full garbage collection after many. Only that frees a
 * socket's native memory, which V8 does not see, so it would let 100 MB pile up.
 */
export function countClosedSocketForGc(kind: keyof typeof SOCKETS_MAX): void {
  closedShare += 1 / SOCKETS_MAX[kind];
  if (closedShare < 1) return;
  closedShare = 0;
  triggerGarbageCollection();
}

/**
 * Returns freed memory, which glibc would keep, to the system. Deno does that when a worker ends
 * (https://github.com/denoland/deno/pull/32617), so this starts a worker that does nothing.
 */
export function returnMemory(process: Pick<Process, "spareFiles">, signal?: AbortSignal): void {
  triggerGarbageCollection();
  if (Deno.build.os !== "linux") return;
  const cancel = () => clearTimeout(timer);
  const timer = setTimeout(() => {
    signal?.removeEventListener("abort", cancel);
    // The runtime ends the whole process if it cannot open the files of a worker.
    if (process.spareFiles(limits.openFilesPerThread) < limits.openFilesPerThread) return;
    const worker = new Worker("data:text/javascript,close()", { type: "module" });
    worker.onerror = (event) => event.preventDefault(); // then the memory stays with the process
  }, COLLECTION_MS);
  Deno.unrefTimer(timer);
  signal?.addEventListener("abort", cancel, { once: true });
}

/**
 * Allocates so much that V8 begins a full collection. The system never provides this memory,
 * because nothing is written to it.
 */
export function triggerGarbageCollection(): void {
  const { rss, heapUsed } = Deno.memoryUsage();
  const bytes = ENOUGH.bytes + Math.ceil(ENOUGH.residentShare * rss) + ENOUGH.heaps * heapUsed;
  try {
    new ArrayBuffer(bytes).transfer(0);
  } catch {
    // The allocation failed, but V8 has collected all garbage before it gave up.
  }
}

/**
 * Frees the buffer of a read at once, so that the next read gets the same memory. The runtime takes
 * 64 KiB for each read, and otherwise frees them only when the garbage collector runs.
 */
export const freeReadBuffer = freeBytes;
