/** Reads committed entries from the log on disk, also those that a snapshot has replaced. */

import { StoreError } from "../../backup/mod.ts";
import { sleep } from "../../base/mod.ts";
import type { Entry, Index } from "../../raft/mod.ts";
import type { NodeContext } from "../core/context.ts";

const POLL_MS = 20;

/** Yields applied entries in batches. If the log lacks one, it calls `onGone` and throws. */
export async function* committedEntries(
  context: NodeContext,
  { first, last }: { readonly first: Index; readonly last: Index },
  { pause, onGone }: { readonly pause: () => Promise<void>; readonly onGone: () => void },
): AsyncGenerator<Entry[], void, void> {
  for (let next = first; next <= last;) {
    const entries = await readFrom(context, next, last);
    if (entries.length === 0) {
      onGone();
      throw new StoreError(`the log no longer has revision ${next}`);
    }
    yield entries;
    next += entries.length;
    await pause();
  }
}

/** Whether the log has the entry after `index`, or will get it. */
export async function hasLogAfter(context: NodeContext, index: Index): Promise<boolean> {
  return index >= context.state().applied ||
    (await readFrom(context, index + 1, index + 1)).length > 0;
}

async function readFrom(context: NodeContext, from: Index, last: Index): Promise<Entry[]> {
  const { clock, raft, directory: { wal }, isStopped } = context;
  // Waits while Raft is ahead of the log on disk, which happens in two ways. An entry may be
  // committed before this node has synced it. And reading an entry needs its term, which Raft
  // forgets at a snapshot, but `wal` supplies only once it has recorded that snapshot.
  const isAhead = () =>
    raft.status.stable < from || raft.status.snapshot.index > wal.status().snapshotRef.index;
  while (isAhead() && !isStopped()) await sleep(clock, POLL_MS);
  if (isStopped()) return [];
  const end = Math.min(last, raft.status.stable);
  return wal.readSome(
    from,
    (index) => index > end ? undefined : raft.termAt(index) ?? wal.termBeforeSnapshot(index),
  );
}
