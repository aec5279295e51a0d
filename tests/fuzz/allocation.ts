/**
 * Counts the bytes that code allocates for byte arrays, to find decoders that allocate memory for a
 * length field before they check it.
 */

const Real = globalThis.Uint8Array;
let allocated = 0;

class Counted extends Real {
  constructor(...given: never[]) {
    const [first] = given as unknown[];
    if (typeof first === "number") {
      // Counts before the allocation, which may fail.
      allocated += first;
      if (allocated > limit) throw new Error(`allocates ${allocated} bytes, ${limit} are plenty`);
    }
    super(...given as unknown as [number]);
  }

  /** Arrays that were made before, or by the runtime, are byte arrays too. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return value instanceof Real;
  }
}

let limit = Infinity;

/** Runs `work`, and throws if it allocates more than `bytesMax`. */
export async function withBoundedAllocation<T>(
  bytesMax: number,
  work: () => T | Promise<T>,
): Promise<T> {
  allocated = 0;
  limit = bytesMax;
  globalThis.Uint8Array = Counted as unknown as Uint8ArrayConstructor;
  try {
    return await work();
  } finally {
    globalThis.Uint8Array = Real;
    limit = Infinity;
  }
}
