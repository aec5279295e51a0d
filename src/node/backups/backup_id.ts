/**
 * The id in the names of a cluster's backups. At first it is the cluster's origin. If the data
 * directories are rolled back to an earlier copy, the cluster reuses revisions for different
 * writes. It then takes a new id, so that backups of the two histories are never mixed. The new id
 * is stored in the setting `backup-id`.
 */

import { NO_TERM_MARK, type OwnFiles } from "../../storage/backup/mod.ts";
import { err, limits, ok, type Result, utf8 } from "../../base/mod.ts";
import { type KvState, SettingRecord } from "../../state/kv/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";
import type { NodeContext } from "../core/context.ts";

const BACKUP_ID = new SettingRecord<{ readonly origin: string; readonly id: string }>({
  name: "backup-id",
  read: (reader) => ({ origin: reader.text(), id: reader.text() }),
  write: (writer, { origin, id }) => void writer.text(origin).text(id),
  ignoresMalformed: true,
});

/**
 * The id in the names of this cluster's backups: the stored one, or else `origin`. A restored
 * cluster inherits the stored id of its predecessor, and ignores it because the origin differs.
 */
export function backupIdOf(state: KvState, origin: string): string {
  const stored = BACKUP_ID.get(state);
  return stored?.origin === origin ? stored.id : origin;
}

/**
 * Gives the cluster a new backup id if some of the backup `files` contain writes that are not in
 * its log, as after a rollback of the data directories. The new id keeps the two histories apart.
 * Returns whether the id has changed. Call it before writing to the backup store.
 */
export async function leaveOtherHistory(
  context: NodeContext,
  files: OwnFiles,
): Promise<Result<boolean, string>> {
  const { clock, execute, linearize, log, node, origin, state } = context;
  const deadlineAt = clock.now() + limits.requestTimeoutMs;
  if (!hasOtherHistory(context, files)) return ok(false);
  const id = node.ports.random.bytes(16).toHex();
  // This command fails if another node changes the backup id before it is applied.
  const command = BACKUP_ID.update(state(), { origin: origin() as string, id });
  // Catch up with the leader, and check again. The backups may contain writes that this node lacks
  // only because it is lagging.
  const current = await linearize(deadlineAt);
  if (!current.ok) return err(current.error.reason);
  if (!hasOtherHistory(context, files)) return ok(false);
  const stored = await execute(command, deadlineAt);
  // Waits until this node has applied the new id. On a follower, `execute` can return before that.
  const applied = stored.ok ? await linearize(deadlineAt) : stored;
  if (!applied.ok) return err(applied.error.reason);
  log.warn(
    "the backup location has backups of another history of this cluster; new ones get another ID",
  );
  return ok(true);
}

/**
 * Each leader gives its term a unique id. This returns a short hash of that id for the entry at
 * `index`. Change files carry the hash, to tell apart forked logs that use the same indexes. They
 * do not carry the id itself, which must stay secret.
 */
export function termMarkAt({ node, raft }: NodeContext, index: Index): string {
  const start = raft.termStarts.findLast((start) => start.index <= index);
  return start ? node.ports.hash.sha256(utf8(start.id)).subarray(0, 3).toHex() : NO_TERM_MARK;
}

function hasOtherHistory(context: NodeContext, { full, changes }: OwnFiles): boolean {
  const { applied } = context.state();
  return full.some(({ revision }) => revision > applied) || changes.some(({ last, termMark }) => {
    const marks = [termMark, termMarkAt(context, last)];
    return last > applied || (!marks.includes(NO_TERM_MARK) && marks[0] !== marks[1]);
  });
}
