/** Judges whether a program works with its variables, because running is not being ready. */

import { EMPTY, sleep, unlessAborted } from "../../base/mod.ts";
import type { Context } from "../context.ts";
import { cannotRunError } from "./cannot_run.ts";
import type { Variables } from "./key_variables.ts";

const RETRY_MS = 500;

/** Times are in seconds. */
export type ReadinessOptions = {
  /** A line for the shell that succeeds once the program is ready. */
  readonly ready?: string | undefined;
  readonly readyWithin: number;
  readonly settle: number;
};

/**
 * Resolves with what is wrong, if anything. After an abort, the result means nothing. `onAnswer` is
 * called when the `--ready` command has succeeded, before the program has had time to settle.
 */
export type Readiness = (
  variables: Variables,
  signal: AbortSignal,
  onAnswer: () => void,
) => Promise<string | undefined>;

export function readiness(
  context: Context,
  { ready, readyWithin, settle }: ReadinessOptions,
): Readiness {
  const { clock } = context.ports;
  const run = ready ? context.findProgram(["/bin/sh", "-c", ready]) : null;
  if (run === undefined) throw cannotRunError(["/bin/sh"], { isMissing: true, reason: "" });
  const pause = (ms: number, signal: AbortSignal) =>
    unlessAborted(sleep(clock, ms), signal).catch(() => {});
  return async (given, outer, onAnswer) => {
    const late = new AbortController();
    const timer = clock.after(readyWithin * 1000, () => late.abort());
    const [variables, signal] = [Object.fromEntries(given), AbortSignal.any([outer, late.signal])];
    while (run && !signal.aborted) {
      const ended = await run({ variables, input: EMPTY, signal, graceMs: 0 });
      if (ended.ok && ended.value === 0) break;
      await pause(RETRY_MS, signal);
    }
    timer.cancel();
    if (signal.aborted) return `it was not ready within ${readyWithin} s`;
    if (run) onAnswer();
    await pause(settle * 1000, outer);
    return undefined;
  };
}
