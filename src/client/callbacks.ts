/** Calls the program from background work, which must outlast the program's mistakes. */

import { unlessAborted } from "../base/mod.ts";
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
    onFailure(errorOf(error));
  }
}

/** Waits for the program's `work` until `signal` aborts. A later failure has no caller, so it warns. */
export function awaitProgram<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  work.catch((error) => {
    if (!signal.aborted || isAbortBy(signal, error)) return;
    warnOnConsole({
      message: `a function failed after its call had ended: ${errorOf(error).message}`,
    });
  });
  return unlessAborted(work, signal);
}

/** Whether a function has thrown only because it obeys `signal`. */
export function isAbortBy({ reason }: AbortSignal, error: unknown): boolean {
  const { cause, name, code } = Object(error);
  return error === reason || cause === reason || name === "AbortError" || code === "aborted";
}

export function errorOf(thrown: unknown): Error {
  return isError(thrown) ? thrown : new Error(String(thrown), { cause: thrown });
}
