/**
 * Decides when the process gives memory back to the operating system. That happens after the items
 * have shrunk by a quarter, after a snapshot has replaced them, after a backup was sent, when the
 * node comes to rest, and while the process grows. Near the memory limit, `bufferShare` also
 * shrinks the buffers for client responses.
 */

import type { Clock, Process } from "../../base/mod.ts";
import type { KvState } from "../../state/kv/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";
import { memoryOf } from "./options.ts";

/** Memory is returned only if this much was freed. Less is not worth a garbage collection. */
const FREED_BYTES_MIN = 16 * 1024 * 1024;
const FREED_SHARE_MIN = 1 / 4;
/** Loading a smaller state leaves too little garbage to be worth a collection. */
const LOADED_BYTES_MIN = 2 * 1024 * 1024;
/** Freed memory is returned after this delay, so that a burst of deletes causes only one return. */
const DELAY_MS = 2_000;

/**
 * When to force a garbage collection. V8 does not know the node's memory limit, so it may collect
 * too late. A collection is forced if less than `leftBytes` of memory is free, and the heap has
 * grown by at least `garbageBytes` and by at least the fraction `garbageShare`. With so little free,
 * it is also forced if the buffers have changed by `bufferBytes` since the last look. Large values
 * are then passing through so quickly that V8 would let 100 MiB of them pile up.
 */
const TIGHT = {
  leftBytes: 192 * 1024 * 1024,
  garbageBytes: 12 * 1024 * 1024,
  garbageShare: 1 / 4,
  bufferBytes: 8 * 1024 * 1024,
};
/**
 * The native allocator keeps freed buffers, so the JavaScript heap cannot use their memory, and a
 * node that never rests creeps up with every peak. The allocator is told to release them when the
 * process has grown by `grownBytes`, but at most once per `intervalMs`. `FULL` also applies once
 * the process exceeds `share` of its memory limit.
 */
const USUAL = { grownBytes: 4 * 1024 * 1024, intervalMs: 120_000 };
const FULL = { share: 1 / 2, grownBytes: 32 * 1024 * 1024, intervalMs: 2_000 };
/** As memory use rises from 70% to 85% of the limit, buffer limits shrink to a quarter. */
const SHRINKING = { from: 0.7, to: 0.85, shareMin: 1 / 4 };
/** A node is at rest if it has used less than `cpuShare` of a core for `ms`. */
const REST = { ms: 5_000, cpuShare: 0.1 };
/** Large writes can fill `leftBytes` within a second, so a node with less room looks more often. */
const LOOK = { tightMs: 100, usualMs: 1_000, leftBytes: 512 * 1024 * 1024 };
/** How long the memory limit is cached. It rarely changes, and is slow to read. */
const LIMIT_KEPT_MS = 10_000;

type Ports = { readonly clock: Clock; readonly process: Omit<Process, "spareFiles"> };

export class MemoryReleaseScheduler {
  readonly #ports: Ports;
  readonly #closed = new AbortController();
  #peakBytes = 0;
  #dueAt = Infinity;
  /**
   * The applied index at the last large deletion. Deleted data can stay in memory until a snapshot
   * reaches that index, so memory is returned to the system once more at that point.
   */
  #deletedAt: Index = Infinity;
  readonly #memoryBytes: number | undefined;
  #limit = { bytes: Infinity, until: 0 };
  #lookAt = 0;
  #bufferShare = 1;
  /** The lowest resident size of the process since `#returnedAt`. */
  #residentBytesMin = Infinity;
  #returnedAt: number;
  /** Estimates the heap without garbage: its smallest size since the last forced collection. */
  #liveHeapBytes = Infinity;
  /** The size of all buffers at the last look. */
  #bufferBytes = 0;

  /** When the present period of `REST.ms` began, and the CPU time until then. */
  #period = { at: -Infinity, cpuSeconds: 0 };
  /** The lowest resident size of the process since memory was last returned at rest. */
  #restingBytes = Infinity;

  /** `memoryBytes` overrides the memory limit that the system reports. */
  constructor(ports: Ports, memoryBytes?: number) {
    this.#ports = ports;
    this.#memoryBytes = memoryBytes;
    this.#returnedAt = ports.clock.now();
  }

  /** A factor for the size limits of buffers: normally 1, and less near the memory limit. */
  get bufferShare(): number {
    return this.#bufferShare;
  }

  /** Called when `bytes` of memory have become garbage. A large amount is released at once. */
  dropped(bytes: number): void {
    if (bytes >= FREED_BYTES_MIN) this.returnNow();
  }

  /**
   * Called with the size of the state that a start has loaded. The garbage of loading is there
   * before the first tick, so it would never count as growth.
   */
  loaded(bytes: number): void {
    if (bytes < LOADED_BYTES_MIN) return;
    this.#restingBytes = 0;
    this.#period.at = this.#ports.clock.now();
  }

  /** Begins to give memory back, unless the node has stopped. */
  returnNow(): void {
    const { signal } = this.#closed;
    if (!signal.aborted) this.#ports.process.returnMemory?.(signal);
  }

  /** Gives memory back after a short delay. Calls in quick succession count as one. */
  returnSoon(): void {
    this.#dueAt = this.#ports.clock.now() + DELAY_MS;
  }

  tick(state: Pick<KvState, "sizeBytes" | "applied">, snapshot: Index): void {
    const { clock } = this.#ports;
    if (clock.now() >= this.#lookAt) this.#collectIfTight(clock.now());
    this.#peakBytes = Math.max(this.#peakBytes, state.sizeBytes);
    const freedBytes = this.#peakBytes - state.sizeBytes;
    const hasShrunk = freedBytes >= Math.max(FREED_BYTES_MIN, FREED_SHARE_MIN * this.#peakBytes);
    if (hasShrunk) this.#peakBytes = state.sizeBytes;
    if (hasShrunk || snapshot >= this.#deletedAt) {
      this.#deletedAt = hasShrunk ? state.applied : Infinity;
      this.returnSoon();
    }
    if (clock.now() < this.#dueAt) return;
    this.#dueAt = Infinity;
    this.returnNow();
  }

  /** Cancels a return that has begun, because its timer must not outlive an embedded node. */
  close(): void {
    this.#closed.abort();
  }

  #returnIfGrown(residentBytes: number, nowMs: number): void {
    const grownBytes = residentBytes - this.#residentBytesMin;
    this.#residentBytesMin = Math.min(this.#residentBytesMin, residentBytes);
    const isDue = (rule: typeof USUAL): boolean =>
      nowMs >= this.#returnedAt + rule.intervalMs && grownBytes >= rule.grownBytes;
    const isFull = residentBytes > FULL.share * this.#limit.bytes;
    if (isDue(USUAL) || (isFull && isDue(FULL))) this.#return(residentBytes, nowMs);
  }

  #return(residentBytes: number, nowMs: number): void {
    [this.#returnedAt, this.#residentBytesMin] = [nowMs, residentBytes];
    this.returnNow();
  }

  #returnAtRest({ residentBytes, cpuSeconds }: ReturnType<Process["usage"]>, nowMs: number): void {
    this.#restingBytes = Math.min(this.#restingBytes, residentBytes);
    const period = this.#period;
    if (nowMs < period.at + REST.ms) return;
    this.#period = { at: nowMs, cpuSeconds };
    const isAtRest = 1_000 * (cpuSeconds - period.cpuSeconds) < REST.cpuShare * (nowMs - period.at);
    if (!isAtRest || residentBytes < this.#restingBytes + FREED_BYTES_MIN) return;
    this.#restingBytes = residentBytes;
    this.#return(residentBytes, nowMs);
  }

  #collectIfTight(nowMs: number): void {
    const { process } = this.#ports;
    if (nowMs >= this.#limit.until) {
      const bytes = memoryOf({ memoryBytes: this.#memoryBytes }, process) ?? Infinity;
      this.#limit = { bytes, until: nowMs + LIMIT_KEPT_MS };
    }
    const usage = process.usage();
    const { residentBytes, heapBytes, bufferBytes } = usage;
    this.#returnAtRest(usage, nowMs);
    const usedShare = residentBytes / this.#limit.bytes;
    const pressure = (usedShare - SHRINKING.from) / (SHRINKING.to - SHRINKING.from);
    this.#bufferShare = 1 - (1 - SHRINKING.shareMin) * Math.min(1, Math.max(0, pressure));
    this.#returnIfGrown(residentBytes, nowMs);
    const leftBytes = this.#limit.bytes - residentBytes;
    this.#lookAt = nowMs +
      (leftBytes < LOOK.leftBytes || usedShare > FULL.share ? LOOK.tightMs : LOOK.usualMs);
    const liveBytes = this.#liveHeapBytes = Math.min(this.#liveHeapBytes, heapBytes);
    const garbageBytesMax = Math.max(TIGHT.garbageBytes, TIGHT.garbageShare * liveBytes);
    const hasGarbage = heapBytes - liveBytes >= garbageBytesMax ||
      Math.abs(bufferBytes - this.#bufferBytes) >= TIGHT.bufferBytes;
    this.#bufferBytes = bufferBytes;
    if (leftBytes >= TIGHT.leftBytes || !hasGarbage) return;
    this.#liveHeapBytes = heapBytes;
    process.collectGarbage?.();
  }
}
