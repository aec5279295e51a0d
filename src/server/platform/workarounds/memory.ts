/** Makes the runtime and the C library free memory, for which Deno has no function. */

import { freeBytes } from "../../../base/mod.ts";
import { hasDenoPermission, tryOrUndefined } from "../calls.ts";

const TRIM = { malloc_trim: { parameters: ["usize"], result: "i32" } } as const;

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

/** Makes glibc return the freed memory that it would keep. Other C libraries do that by themselves. */
let trim: (() => unknown) | undefined;

/** Call it while the process may still load native code. */
export function prepareTrim(): void {
  if (trim !== undefined || !hasDenoPermission({ name: "ffi" })) return;
  const libc = tryOrUndefined(() => Deno.dlopen("libc.so.6", TRIM));
  trim = () => libc?.symbols.malloc_trim(0n);
}

/** Collects garbage in small steps, and then returns the freed memory to the system. */
export function returnMemory(signal?: AbortSignal): void {
  triggerGarbageCollection();
  const cancel = () => clearTimeout(timer);
  const timer = setTimeout(() => {
    signal?.removeEventListener("abort", cancel);
    trim?.();
  }, COLLECTION_MS);
  Deno.unrefTimer(timer);
  signal?.addEventListener("abort", cancel, { once: true });
}

/** `gc` needs a flag of V8 (tools/npm/deno_options.js), which a program that embeds a node may lack. */
export function freeMemoryNow({ shrinksHeap = false } = {}): void {
  const { gc = () => triggerGarbageCollection() } = globalThis as { gc?: (how: object) => void };
  gc({ type: "major", flavor: shrinksHeap ? "last-resort" : "regular" });
  // Another thread frees the buffers, and only the next collection waits for it.
  gc({ type: "minor" });
  trim?.();
}

/**
 * Allocates so much that V8 begins a full collection. The system never provides this memory,
 * because nothing is written to it.
 */
function triggerGarbageCollection(): void {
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
