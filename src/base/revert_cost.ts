/** Estimates the space that a revert needs, to tell whether a node could fail half way through it. */

import { limits } from "./limits.ts";
import { quotaBytesOf, type Sized } from "./quota_bytes.ts";

type Room = { readonly freeBytes?: number; readonly diskBytes?: number };
type Difference = { readonly key: Uint8Array; readonly before: Sized; readonly after: Sized };

/** A written value is in the log and in a value file, and cleaning may copy it. */
const COPIES = 3;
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
  #keys = 0;

  /** False if no revert that writes up to `bytes` can endanger its source. */
  static mayEndangerSource({ freeBytes, diskBytes = Infinity }: Room, bytes: number): boolean {
    return freeBytes !== undefined || COPIES * bytes > diskBytes;
  }

  /** Counts a key that will be written. The keys must come in their order. */
  add(difference: Difference): void {
    const { key, before, after } = difference;
    this.#keys++;
    this.historyBytes += historyBytesOf(key, after?.bytes);
    this.#writtenBytes += historyBytesOf(key, before?.bytes);
    this.#growthBytes += growthBytesOf(difference);
    this.#peakBytes = Math.max(this.#peakBytes, this.#growthBytes);
  }

  get needsParts(): boolean {
    return this.#keys > limits.revertKeysMax || this.#writtenBytes > limits.revertBytesMax;
  }

  get fitsMemory(): boolean {
    return this.#writtenBytes <= limits.heldRevertBytesMax;
  }

  /** Whether the data is larger half way than before and after, so that it could exceed a quota. */
  get overshoots(): boolean {
    return this.#peakBytes > Math.max(0, this.#growthBytes) + OVERSHOOT_BYTES_MAX;
  }

  /** Whether the first writes could push the items for the later ones out of the history. */
  endangersSource(
    { freeBytes = Infinity, diskBytes = Infinity }: Room,
  ): boolean {
    // The files of the history, which count towards its limit too, can be twice as large.
    return 2 * this.historyBytes > freeBytes || COPIES * this.#writtenBytes > diskBytes;
  }
}

export function historyBytesOf(key: Uint8Array, replacedBytes = 0): number {
  return CHANGE_BYTES + key.length + replacedBytes;
}

/** How much more of a quota is used when a key goes from `after` to `before`. */
export function growthBytesOf({ key, before, after }: Difference): number {
  return quotaBytesOf(key, before) - quotaBytesOf(key, after);
}
