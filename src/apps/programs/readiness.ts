/** Judges whether a program works with its variables, because running is not being ready. */

import { EMPTY, sleep, unlessAborted } from "../../base/mod.ts";
import { cannotRunError } from "./cannot_run.ts";
import type { Variables } from "./key_variables.ts";
import type { ProgramApp } from "./program_app.ts";

/**
 * Callers learn of an instance only after its check, so the pause between checks is a small share of
 * the time that the start has taken so far.
 */
const RETRY = { share: 0.05, msMin: 20, msMax: 500 };

/** Times are in seconds. */
export type ReadinessOptions = {
  /** A line for the shell that succeeds once the program is ready. */
  readonly ready?: string | undefined;
  readonly readyWithin: number;
  readonly settle: number;
};

/**
 * Resolves with what is wrong, if anything. After an abort, the result means nothing. `onAnswer` is
 * called when the `--ready` command has succeeded, before the program has had time to settle. Until
 * then, `outdated` ends the wait, because a program that hangs should not delay a correction.
 */
export type Readiness = (
  variables: Variables,
  signal: AbortSignal,
  onAnswer: () => void,
  outdated?: AbortSignal,
) => Promise<string | undefined>;

export function readiness(
  app: ProgramApp,
  { ready, readyWithin, settle }: ReadinessOptions,
): Readiness {
  const { clock } = app.ports;
  // What a probe such as curl prints does not belong in the program's log.
  const run = ready ? app.findProgram(["/bin/sh", "-c", `exec > /dev/null; ${ready}`]) : null;
  if (run === undefined) throw cannotRunError(["/bin/sh"], { isMissing: true, reason: "" });
  const pause = (ms: number, signal: AbortSignal) =>
    unlessAborted(sleep(clock, ms), signal).catch(() => {});
  return async (given, outer, onAnswer, outdated) => {
    const late = new AbortController();
    const timer = clock.after(readyWithin * 1000, () => late.abort());
    const variables = { ...Object.fromEntries(given), ...app.variables };
    const signal = AbortSignal.any([outer, late.signal, outdated ?? outer]);
    const startMs = clock.now();
    let cause = "";
    while (run && !signal.aborted) {
      const ended = await run({ variables, input: EMPTY, signal, graceMs: 0 });
      if (ended.ok && ended.value === 0) break;
      if (ended.ok && !signal.aborted) cause = ` (the --ready command ended with ${ended.value})`;
      const shareMs = (clock.now() - startMs) * RETRY.share;
      await pause(Math.min(Math.max(shareMs, RETRY.msMin), RETRY.msMax), signal);
    }
    timer.cancel();
    if (outdated?.aborted) return "it was not ready when its new variables changed again";
    if (signal.aborted) return `it was not ready within ${readyWithin} s${cause}`;
    if (run) onAnswer();
    await pause(settle * 1000, outer);
    return undefined;
  };
}
