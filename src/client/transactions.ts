/** Follows keys, and hands over the changes of each transaction together. */

import { bytesEqual } from "../base/mod.ts";
import { pause } from "./deadline.ts";
import type {
  HistoryOptions,
  InterruptionOptions,
  KeySelection,
  PartialOptions,
  PastChange,
  WatchEvent,
} from "./types.ts";
import type { WatchClient } from "./wake_ups.ts";

export type KeyChange = Extract<WatchEvent, { readonly key: Uint8Array }>;

export type Batch = {
  readonly revision: number;
  /** Whether these are all items, which replace what came before. */
  readonly isAll: boolean;
  /** Empty if the batch only shows that the watch is current. */
  readonly changes: readonly KeyChange[];
};

export type FollowingClient = WatchClient & {
  history(options: HistoryOptions): AsyncIterable<PastChange>;
};

type Options = KeySelection & InterruptionOptions & PartialOptions & {
  readonly signal: AbortSignal;
  readonly timeoutMs?: number;
};

/** A node before 0.4.0 marks no end of a transaction. After this long without one, its history is asked. */
const MARK_WAIT_MS = 100;

export async function* followTransactions(
  client: FollowingClient,
  options: Options,
): AsyncGenerator<Batch, void, void> {
  const events = client.watch({ ...options, initial: true, transactions: true })
    [Symbol.asyncIterator]();
  let [changes, isAll]: [KeyChange[], boolean] = [[], true];
  const take = (revision: number): Batch => {
    const batch = { revision, isAll, changes };
    [changes, isAll] = [[], false];
    return batch;
  };
  try {
    while (true) {
      const next = events.next();
      const open = isAll ? undefined : changes[0]?.revision;
      if (open !== undefined && await endsUnmarked(client, { ...options, changes, next })) {
        yield take(open);
      }
      const { done, value: event } = await next;
      if (done) return;
      if (event.kind === "reset") [changes, isAll] = [[], true];
      else if ("key" in event) {
        if (open !== undefined && open !== event.revision && changes.length > 0) yield take(open);
        changes.push(event);
      } else if (event.kind === "synced" || !isAll) yield take(open ?? event.revision);
    }
  } finally {
    void events.return?.();
  }
}

/** True if the history shows that `changes` are a whole transaction before `next` has come. */
async function endsUnmarked(
  client: FollowingClient,
  { changes, next, onInterrupted: _, ...options }: Options & {
    changes: readonly KeyChange[];
    next: Promise<unknown>;
  },
): Promise<boolean> {
  const came = new AbortController();
  // A given reason saves the cost of a stack trace for each event.
  const [{ signal }, abort] = [came, () => came.abort(null)];
  next.then(abort, abort);
  await pause(MARK_WAIT_MS, signal);
  if (signal.aborted) return false;
  const { revision } = changes[0] as KeyChange;
  let left = changes.length;
  try {
    for await (const one of client.history({ ...options, since: revision - 1, signal })) {
      const seen = changes[--left];
      if (!seen || one.revision !== revision || !bytesEqual(one.key, seen.key)) return false;
    }
  } catch {
    // The next event tells the end too, and comes within ten seconds.
    return false;
  }
  return left === 0;
}
