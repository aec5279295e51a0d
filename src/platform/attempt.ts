/** Runs `call` and returns undefined if it throws. Use it where a failure needs no handling. */
export function tryOrUndefined<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
