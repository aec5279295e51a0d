/**
 * Keeps garbage within its share of the memory. V8 and the C library do not know the limit, so they
 * would let garbage and freed buffers pile up until the kernel ends the process.
 */

import type { Clock, Process, Timer } from "./ports.ts";

const MIB = 2 ** 20;
/** About the most that a process can allocate. The next look is in time even at this rate. */
const BYTES_PER_MS = MIB;
const LOOK_MS = { min: 10, max: 1_000 };
/** If live data has passed the mark, a collection at every look would leave no time for work. */
const GROWTH_BYTES_MIN = 8 * MIB;

type Ports = {
  readonly clock: Clock;
  readonly process: Pick<Process, "privateBytes" | "freeMemoryNow">;
};

export class MemoryGuard {
  readonly #ports: Ports;
  readonly #markBytes: number;
  /** The least that the process has had since the last collection. */
  #leastBytes = 0;
  #timer: Timer | undefined;

  /** Frees all garbage whenever the process has more than `markBytes`. */
  constructor(ports: Ports, markBytes: number) {
    this.#ports = ports;
    this.#markBytes = markBytes;
    if (markBytes < Infinity) this.#look();
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel();
  }

  #look(): void {
    const { clock, process } = this.#ports;
    let bytes = process.privateBytes?.();
    if (bytes === undefined) return;
    if (bytes > Math.max(this.#markBytes, this.#leastBytes + GROWTH_BYTES_MIN)) {
      process.freeMemoryNow?.();
      bytes = process.privateBytes?.() ?? bytes;
      // The heap keeps about 20 MiB for new objects, which a node with all shares full cannot spare.
      if (bytes + GROWTH_BYTES_MIN > this.#markBytes) {
        process.freeMemoryNow?.({ shrinksHeap: true });
      }
      this.#leastBytes = bytes = process.privateBytes?.() ?? bytes;
    }
    this.#leastBytes = Math.min(this.#leastBytes, bytes);
    const inMs = Math.max(LOOK_MS.min, (this.#markBytes - bytes) / BYTES_PER_MS);
    this.#timer = clock.after(Math.min(inMs, LOOK_MS.max), () => this.#look());
  }
}
