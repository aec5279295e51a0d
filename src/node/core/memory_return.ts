/**
 * Decides when the process gives memory back to the operating system although it has enough. That
 * happens after the items have shrunk by a quarter, after a snapshot has replaced them, after a
 * backup was sent, when the node comes to rest, and while the process grows.
 */

import type { Clock, Process } from "../../base/mod.ts";
import type { KvState } from "../../state/kv/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";

/** Memory is returned only if this much was freed. Less is not worth a garbage collection. */
const FREED_BYTES_MIN = 16 * 1024 * 1024;
const FREED_SHARE_MIN = 1 / 4;
/** Loading a smaller state leaves too little garbage to be worth a collection. */
const LOADED_BYTES_MIN = 2 * 1024 * 1024;
/** Freed memory is returned after this delay, so that a burst of deletes causes only one return. */
const DELAY_MS = 2_000;

/**
 * The native allocator keeps freed buffers, so the JavaScript heap cannot use their memory, and a
 * node that never rests creeps up with every peak. The allocator is told to release them when the
 * process has grown by `bytes`, but at most once per `intervalMs`.
 */
const GROWN = { bytes: 4 * 1024 * 1024, intervalMs: 120_000 };
/** A node is at rest if it has used less than `cpuShare` of a core for `ms`. */
const REST = { ms: 5_000, cpuShare: 0.1 };
const LOOK_MS = 1_000;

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
  #lookAt = 0;
  /** The lowest resident size of the process since `#returnedAt`. */
  #residentBytesMin = Infinity;
  #returnedAt: number;

  /** When the present period of `REST.ms` began, and the CPU time until then. */
  #period = { at: -Infinity, cpuSeconds: 0 };
  /** The lowest resident size of the process since memory was last returned at rest. */
  #restingBytes = Infinity;

  constructor(ports: Ports) {
    this.#ports = ports;
    this.#returnedAt = ports.clock.now();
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
    if (clock.now() >= this.#lookAt) this.#look(clock.now());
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
    const isDue = nowMs >= this.#returnedAt + GROWN.intervalMs && grownBytes >= GROWN.bytes;
    if (isDue) this.#return(residentBytes, nowMs);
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

  #look(nowMs: number): void {
    const usage = this.#ports.process.usage();
    this.#returnAtRest(usage, nowMs);
    this.#returnIfGrown(usage.residentBytes, nowMs);
    this.#lookAt = nowMs + LOOK_MS;
  }
}
