/** Joins changes that follow each other closely, so that a program reacts once to all of them. */

import type { Clock, Timer } from "../../base/mod.ts";
import type { WatchEvent } from "../../client/mod.ts";

/** Changes count as one batch until there was none for this long, but at most for the longer time. */
export const QUIET_MS = 500;
export const BATCH_MS_MAX = 10_000;

/** Only its ends are kept, so a batch may have any size. */
export type Batch = { readonly first: WatchEvent; readonly last: WatchEvent };

export type BatchOptions = {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly ignores?: (key: Uint8Array) => boolean;
};

/**
 * The batches of some watches, which should mark the ends of transactions. All changes that come
 * while the caller is busy join the next batch.
 */
export async function* batchesOf(
  watch: (signal: AbortSignal) => AsyncIterable<WatchEvent>[],
  { clock, signal: outer, ignores }: BatchOptions,
): AsyncGenerator<Batch, void, void> {
  const ended = new AbortController();
  const signal = AbortSignal.any([outer, ended.signal]);
  let open: (Batch & { readonly beganAtMs: number }) | undefined;
  let [isDue, wake] = [false, () => {}];
  let quiet: Timer | undefined;
  const setDue = () => (isDue = true, wake());
  const add = (event: WatchEvent) => {
    // Initial items have no ids, and `synced` follows them.
    if ("key" in event && (event.id === undefined || ignores?.(event.key))) return;
    const isLate = open && clock.now() - open.beganAtMs >= BATCH_MS_MAX - QUIET_MS;
    if (event.kind === "progress") {
      if (isLate) setDue();
      return;
    }
    if (!isLate) isDue = false;
    // The events of several watches can overtake each other.
    const first = open && !("key" in event && event.revision < open.first.revision)
      ? open.first
      : event;
    open = { beganAtMs: clock.now(), ...open, first, last: event };
    quiet?.cancel();
    quiet = clock.after(QUIET_MS, setDue);
  };
  const watches = watch(signal).map(async (events) => {
    for await (const event of events) add(event);
  });
  const watching = Promise.all(watches).finally(() => (ended.abort(), wake()));
  watching.catch(() => {});
  try {
    while (!signal.aborted) {
      const batch = open;
      if (batch && isDue) {
        open = undefined;
        yield batch;
      } else await new Promise<void>((resolve) => wake = resolve);
    }
    await watching;
  } finally {
    ended.abort();
    await Promise.allSettled(watches);
    quiet?.cancel();
  }
}
