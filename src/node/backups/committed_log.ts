/** Reads committed entries from the log on disk, even if a snapshot already covers them. */

import { StoreError } from "../../storage/backup/mod.ts";
import { sleep } from "../../base/mod.ts";
import type { Entry, Index } from "../../consensus/raft/mod.ts";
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

/** Whether the entries after `index` are still available, rather than deleted by compaction. */
export async function hasLogAfter(context: NodeContext, index: Index): Promise<boolean> {
  return index >= context.state().applied ||
    (await readFrom(context, index + 1, index + 1)).length > 0;
}

async function readFrom(context: NodeContext, from: Index, last: Index): Promise<Entry[]> {
  const { clock, raft, directory: { wal }, isStopped } = context;
  // Wait until the log on disk has caught up with Raft:
  // - Entry `from` must be synced here. A majority may have committed it without this node.
  // - `wal` must have recorded Raft's latest snapshot. Reading an entry requires its term. Raft
  //   forgets the terms before its snapshot, and `wal` supplies them only up to its own snapshot.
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
