/** Undefined if `read` fails. For files of the system, which may be missing or closed to this process. */
export function tryOrUndefined<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
