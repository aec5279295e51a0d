/** Signals that end work early. */

import { CommandError, type SignalName, SIGNALS } from "../../base/mod.ts";
import type { App } from "./app.ts";

/** A failure after which the command could not remove all that it had written. */
export class IncompleteCleanupError extends CommandError {
  /** `left` says which files remain. `message` must include that text. */
  constructor(message: string, readonly left: string) {
    super(message);
  }
}

/** Calls `run` for each of these signals until the returned function is called. */
export function onSignals(
  app: Pick<App, "onSignal">,
  names: readonly SignalName[],
  run: (name: SignalName) => void,
): () => void {
  const removers = names.map((name) => app.onSignal(name, () => run(name)));
  return () => removers.forEach((remove) => remove());
}

/** As in shells, the exit code after a signal is 128 plus the signal's number. */
export function exitCodeAfter(signal: SignalName): number {
  return 128 + SIGNALS[signal];
}

export function untilAnyAborted(...signals: AbortSignal[]): Promise<void> {
  return new Promise((resolve) => {
    for (const signal of signals) {
      if (signal.aborted) resolve();
      else signal.addEventListener("abort", () => resolve(), { once: true });
    }
  });
}
