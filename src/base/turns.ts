/** Work that may take several turns of the event loop, so that other requests are served. */

import { limits } from "./limits.ts";
import type { Clock } from "./ports.ts";

/**
 * Calls `use` with all bytes of `pieces`, part by part, at most `limits.turnBytesMax` in each turn.
 * `at` is the number of bytes before the part.
 */
export async function processInChunks(
  clock: Pick<Clock, "yield">,
  pieces: readonly Uint8Array[],
  use: (part: Uint8Array, at: number) => void,
): Promise<void> {
  let offset = 0;
  let left: number = limits.turnBytesMax;
  for (const piece of pieces) {
    for (let at = 0; at < piece.length;) {
      if (left === 0) {
        await clock.yield();
        left = limits.turnBytesMax;
      }
      const part = piece.subarray(at, at + left);
      use(part, offset);
      at += part.length;
      offset += part.length;
      left -= part.length;
    }
  }
}

/** A result that is usually there at once, so that the common case costs no promise. */
export type MaybePromise<T> = T | Promise<T>;

/** Calls `use` with `value` as soon as that is there. */
export function andThen<T, U>(
  value: MaybePromise<T>,
  use: (value: T) => MaybePromise<U>,
): MaybePromise<U> {
  return value instanceof Promise ? value.then(use) : use(value);
}
