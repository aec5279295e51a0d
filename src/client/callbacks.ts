/** Calls the program from background work, which must outlast the program's mistakes. */

import { isError } from "./runtime.ts";

/** The default for failures that no call could throw. */
export function warnOnConsole({ message }: { readonly message: string }): void {
  // deno-lint-ignore keva/no-ambient -- The programs that use the client have no ports.
  console.warn(`keva: ${message}`);
}

/** Does not wait for `callback`. If that throws or rejects, `onFailure` gets the error. */
export async function notify(
  callback: () => unknown,
  onFailure: (error: Error) => void = warnOnConsole,
): Promise<void> {
  try {
    await callback();
  } catch (error) {
    onFailure(isError(error) ? error : new Error(String(error)));
  }
}

const warned = new Set<string>();

/** For a mistake in the program's code, which each call would repeat. */
export function warnOnce(message: string): void {
  if (!warned.has(message)) warnOnConsole({ message });
  warned.add(message);
}
