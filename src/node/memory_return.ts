/** Decides when memory goes back to the system: after many items were deleted, or replaced by a snapshot. */

import type { Clock, Process } from "../base/mod.ts";
import type { KvState } from "../kv/mod.ts";
import type { Index } from "../raft/mod.ts";

/** Smaller changes are not worth a garbage collection. */
const FREED_BYTES_MIN = 16 * 1024 * 1024;
const FREED_SHARE_MIN = 1 / 4;
/** Further deletes usually follow. */
const DELAY_MS = 2_000;

type Ports = { readonly clock: Clock; readonly process: Pick<Process, "returnMemory"> };

export class MemoryReturn {
  readonly #ports: Ports;
  #peakBytes = 0;
  #dueAt = Infinity;
  /** The log in memory may contain deleted values until a snapshot reaches this index. */
  #deletedAt: Index = Infinity;

  constructor(ports: Ports) {
    this.#ports = ports;
  }

  /** Without delay, because new data is about to take the place of these bytes. */
  dropped(bytes: number): void {
    if (bytes >= FREED_BYTES_MIN) this.#ports.process.returnMemory?.();
  }

  tick(state: Pick<KvState, "sizeBytes" | "applied" | "tidyHistory">, snapshot: Index): void {
    const { clock, process } = this.#ports;
    this.#peakBytes = Math.max(this.#peakBytes, state.sizeBytes);
    const freedBytes = this.#peakBytes - state.sizeBytes;
    const hasShrunk = freedBytes >= Math.max(FREED_BYTES_MIN, FREED_SHARE_MIN * this.#peakBytes);
    if (hasShrunk) this.#peakBytes = state.sizeBytes;
    if (hasShrunk || snapshot >= this.#deletedAt) {
      this.#deletedAt = hasShrunk ? state.applied : Infinity;
      this.#dueAt = clock.now() + DELAY_MS;
    }
    if (clock.now() < this.#dueAt) return;
    this.#dueAt = Infinity;
    state.tidyHistory();
    process.returnMemory?.();
  }
}
