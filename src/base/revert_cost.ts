/** Estimates the space that a revert needs, to tell whether a node could fail half way through it. */

type Sized = { readonly bytes: number } | null;
type Difference = { readonly key: Uint8Array; readonly before: Sized; readonly after: Sized };

/** What a change takes in the history, besides its key and the replaced value. */
const CHANGE_BYTES = 130;
/** A smaller overshoot is ignored, because hardly any quota is that tight. */
const OVERSHOOT_BYTES_MAX = 16 * 1024;

export class RevertCost {
  /** What the revert adds to the history. */
  historyBytes = 0;
  #writtenBytes = 0;
  #growthBytes = 0;
  #peakBytes = 0;

  /** Counts a key that will be written. The keys must come in their order. */
  add(difference: Difference): void {
    const { key, before, after } = difference;
    this.historyBytes += historyBytesOf(key, after?.bytes);
    this.#writtenBytes += historyBytesOf(key, before?.bytes);
    this.#growthBytes += growthBytesOf(difference);
    this.#peakBytes = Math.max(this.#peakBytes, this.#growthBytes);
  }

  /** Whether the data is larger half way than before and after, so that it could exceed a quota. */
  get overshoots(): boolean {
    return this.#peakBytes > Math.max(0, this.#growthBytes) + OVERSHOOT_BYTES_MAX;
  }

  /** Whether the first writes could push the items for the later ones out of the history. */
  endangersSource(
    { freeBytes = Infinity, diskBytes = Infinity }: { freeBytes?: number; diskBytes?: number },
  ): boolean {
    // The files of the history, which count towards its limit too, can be twice as large.
    // A written value is in the log and in a value file, and cleaning may copy it.
    return 2 * this.historyBytes > freeBytes || 3 * this.#writtenBytes > diskBytes;
  }
}

export function historyBytesOf(key: Uint8Array, replacedBytes = 0): number {
  return CHANGE_BYTES + key.length + replacedBytes;
}

/** About how much reverting this key adds to the data. */
export function growthBytesOf({ key, before, after }: Difference): number {
  return (before ? historyBytesOf(key, before.bytes) : 0) -
    (after ? historyBytesOf(key, after.bytes) : 0);
}
