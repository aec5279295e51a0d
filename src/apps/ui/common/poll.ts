/**
 * Reads something again and again while the page is visible, and knows how old the result is.
 *
 * Invariant: a result is shown only for the subject for which it was read, and counts as current
 * only while the latest attempt has succeeded and the next result is not overdue.
 */

import { useEffect, useRef, useState } from "preact/hooks";
import { KevaError } from "../../../client/mod.ts";
import { pause, useIsVisible, useNowMs } from "./clock.ts";

export const POLL_MS = 2_000;
/** The shortest pause, however often `refresh` is called. */
const PAUSE_MS_MIN = 400;
/** When the next result is this much overdue, the last one no longer counts as current. */
const OVERDUE_MS = 3_000;

export type PollResult<T> = {
  /** The last result, also if later attempts have failed. */
  readonly value: T | undefined;
  /** Why the latest attempt failed. */
  readonly error: KevaError | undefined;
  readonly ageMs: number;
  readonly isCurrent: boolean;
  /** Reads again soon. */
  refresh(): void;
};

export type PollOptions<T> = {
  /** Identifies the data being polled. When it changes, the last result is dropped. */
  readonly subject: string;
  /** While this is set, nothing is read, and the last result counts as old. */
  readonly isPaused?: boolean;
  /** The pause after a result. Default: {@link POLL_MS}. */
  readonly pauseMs?: (value: T) => number;
  readonly read: (signal: AbortSignal, last: T | undefined) => Promise<T>;
};

type State<T> = {
  readonly subject: string;
  readonly value?: T;
  readonly atMs?: number;
  readonly error?: KevaError;
};

export function usePoll<T>(options: PollOptions<T>): PollResult<T> {
  const { subject, isPaused = false, pauseMs = () => POLL_MS } = options;
  const [stored, setState] = useState<State<T>>({ subject });
  const state: State<T> = stored.subject === subject ? stored : { subject };
  const latest = useRef({ options, state });
  latest.current = { options, state };
  const wake = useRef<AbortController | null>(null);
  const isVisible = useIsVisible();
  const nowMs = useNowMs();

  useEffect(() => {
    if (!isVisible || isPaused) return;
    const ending = new AbortController();
    const { signal } = ending;
    const run = async (): Promise<void> => {
      while (!signal.aborted) {
        const waking = wake.current = new AbortController();
        const { options: { read }, state: last } = latest.current;
        const next = await read(signal, last.value).then(
          (value): State<T> => ({ subject, value, atMs: Date.now() }),
          (error): State<T> => ({ ...last, error: asKevaError(error) }),
        );
        if (signal.aborted) return;
        setState(next);
        await pause(PAUSE_MS_MIN, signal);
        const { value, error } = next;
        const own = value === undefined || error
          ? undefined
          : latest.current.options.pauseMs?.(value);
        await pause((own ?? POLL_MS) - PAUSE_MS_MIN, waking.signal);
      }
    };
    void run();
    return () => {
      ending.abort();
      wake.current?.abort();
    };
  }, [subject, isVisible, isPaused]);

  const { value, error, atMs = nowMs } = state;
  const ageMs = Math.max(0, nowMs - atMs);
  const isCurrent = value !== undefined && error === undefined && !isPaused &&
    ageMs < pauseMs(value) + OVERDUE_MS;
  return { value, error, ageMs, isCurrent, refresh: () => wake.current?.abort() };
}

/** Returns `error` as a KevaError. Any other kind of error is a bug, and is also logged. */
export function asKevaError(error: unknown): KevaError {
  if (error instanceof KevaError) return error;
  reportError(error);
  const next = "Load the page again.";
  return new KevaError({ code: "page", effect: "none", message: String(error), next });
}
