/** The Random port, implemented with the system's random number generator. */

import { assert, type Random } from "../../base/mod.ts";

/** The most bytes that one call of `getRandomValues` may fill. */
const BYTES_PER_CALL_MAX = 65_536;
const RANGE = 2 ** 32;

export function systemRandom(): Random {
  const word = new Uint32Array(1);
  return {
    below(bound) {
      assert(Number.isInteger(bound) && bound >= 1 && bound <= RANGE, `a bound, not ${bound}`);
      // Reject values from the last multiple of `bound` on, as they would favour small results.
      const fair = RANGE - (RANGE % bound);
      let drawn: number;
      do {
        drawn = crypto.getRandomValues(word)[0] as number;
      } while (drawn >= fair);
      return drawn % bound;
    },
    bytes(length) {
      const bytes = new Uint8Array(length);
      for (let at = 0; at < length; at += BYTES_PER_CALL_MAX) {
        crypto.getRandomValues(bytes.subarray(at, at + BYTES_PER_CALL_MAX));
      }
      return bytes;
    },
  };
}
