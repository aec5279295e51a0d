/** The space that a revert needs in the history, in quotas and in the memory of a client. */

import { limits } from "../base/mod.ts";
import type { Sized } from "./quota_bytes.ts";

type Difference = { readonly key: Uint8Array; readonly before: Sized; readonly after: Sized };

/** What a change takes in the history, besides its key and the replaced value. */
const CHANGE_BYTES = 130;

export class RevertCost {
  /** What the revert adds to the history. */
  historyBytes = 0;
  #writtenBytes = 0;

  /** Counts a key that will be written. */
  add({ key, before, after }: Difference): void {
    this.historyBytes += historyBytesOf(key, after?.bytes);
    this.#writtenBytes += historyBytesOf(key, before?.bytes);
  }

  get fitsMemory(): boolean {
    return this.#writtenBytes <= limits.heldRevertBytesMax;
  }
}

export function historyBytesOf(key: Uint8Array, replacedBytes = 0): number {
  return CHANGE_BYTES + key.length + replacedBytes;
}
