/** Repeats a step of `keva run` until it works, because a program should outlast an outage. */

import { CommandError, sleep, unlessAborted } from "../../base/mod.ts";
import { isLockedOut, KevaError } from "../../client/mod.ts";
import type { App } from "../common/mod.ts";

const RETRY_MS = 2_000;

/**
 * Failures only warn, beginning with `meanwhile`. It rejects if the credentials are refused twice in
 * a row, after which the step would never work. `step` gets the error of the attempt before.
 */
export async function persist<T>(
  app: App,
  { meanwhile, signal }: { readonly meanwhile: string; readonly signal: AbortSignal },
  step: (failure: Error | undefined) => Promise<T>,
): Promise<T> {
  for (let failure: Error | undefined;;) {
    try {
      return await step(failure);
    } catch (error) {
      signal.throwIfAborted();
      if (!(error instanceof KevaError || error instanceof CommandError)) throw error;
      if ([failure, error].every(isLockedOut)) throw error;
      if (error.message !== failure?.message) app.warn(`${meanwhile}: ${error.message}`);
      failure = error;
      await unlessAborted(sleep(app.ports.clock, RETRY_MS), signal);
    }
  }
}
