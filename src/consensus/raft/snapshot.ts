/**
 * Snapshots (Raft thesis §5.1, §5.3): a node removes log entries that its own snapshot covers, and
 * a follower that needs removed entries gets the leader's snapshot.
 */

import { limits } from "../../base/mod.ts";
import type { Core } from "./core.ts";
import { decodeMembership } from "./codec.ts";
import { latestTermStarts, termStartFromEntry } from "./history.ts";
import type { Entry, Index, InstallSnapshotMessage, SnapshotRef } from "./types.ts";

/** What identifies a snapshot at `entry`, given the one just before it or before earlier commands. */
export function snapshotRefAt(entry: Entry, before: SnapshotRef): SnapshotRef {
  const { index, term, kind, payload } = entry;
  const start = termStartFromEntry(entry);
  const membership = kind === "membership" ? decodeMembership(payload) : undefined;
  return {
    ...before,
    position: { index, term },
    ...start && { termStarts: latestTermStarts([...before.termStarts ?? [], start]) },
    ...membership?.ok && { membership: membership.value },
  };
}

/**
 * Installs the leader's snapshot, which is already verified and durable. It is ignored if it is not
 * newer than the commit index.
 */
export function onInstall(core: Core, message: InstallSnapshotMessage): void {
  core.heardLeader(message.from);
  const { position } = message.snapshot;
  if (!core.confirmCommitted(position, message.from)) return;
  if (position.index > core.commit) {
    // Terms never decrease along a log, so a snapshot of an older term means diverged logs.
    if (position.term < (core.log.term(core.commit) ?? 0)) {
      return void core.haltForked(
        `the leader ${message.from} has ${position.index}@${position.term}`,
      );
    }
    core.install(message.snapshot);
  }
  const { id: from, term } = core;
  core.sendAfterWrite.push({
    kind: "accepted",
    from,
    to: message.from,
    term,
    matched: core.commit,
  });
}

/** Removes the entries that this node's own durable snapshot covers, except the latest ones. */
export function compact(core: Core, snapshot: SnapshotRef): void {
  const { index } = snapshot.position;
  if (index <= core.snapshot.position.index) return; // a newer one was installed meanwhile
  core.snapshot = core.snapshotToStore = snapshot;
  const keep = tailStart(core, index);
  if (keep - 1 > core.log.base.index) core.log.compact(keep - 1);
  core.memberships.compact(index);
  core.trimTermStarts();
}

/** The first entry to keep after a snapshot at `index`, so that slow followers can catch up. */
function tailStart(core: Core, index: Index): Index {
  let start = index + 1;
  let bytes = 0;
  while (start > core.log.first && index - start < limits.logTailEntries - 1) {
    bytes += core.log.bytesAt(start - 1);
    if (bytes > limits.logTailBytesMax) break;
    start--;
  }
  return start;
}
