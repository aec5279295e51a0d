/**
 * The id in the names of a cluster's backups. It is the cluster's origin, until its data directories
 * are put back to an earlier copy. The cluster then writes the same revisions again, so it takes a
 * new id, and the files of the two histories are never mixed. The setting `backup-id` has it.
 */

import { type ChangeFile, NO_TERM_MARK } from "../../backup/mod.ts";
import { hex, utf8 } from "../../base/mod.ts";
import { type KvState, SettingRecord, type Write } from "../../kv/mod.ts";
import type { Index } from "../../raft/mod.ts";
import type { NodeContext } from "../context.ts";

const BACKUP_ID = new SettingRecord<{ readonly origin: string; readonly id: string }>({
  name: "backup-id",
  read: (reader) => ({ origin: reader.text(), id: reader.text() }),
  write: (writer, { origin, id }) => void writer.text(origin).text(id),
  ignoresMalformed: true,
});

/** A restored cluster has the setting of its predecessor, but another origin. */
export function backupIdOf(state: KvState, origin: string): string {
  const stored = BACKUP_ID.get(state);
  return stored?.origin === origin ? stored.id : origin;
}

export function newBackupIdCommand({ node, origin, state }: NodeContext): Write {
  const id = hex(node.ports.random.bytes(16));
  return BACKUP_ID.update(state(), { origin: origin() as string, id });
}

/** A hash of the unique id of the term of a committed entry. The id itself must stay secret. */
export function termMarkAt({ node, raft }: NodeContext, index: Index): string {
  const start = raft.termStarts.findLast((start) => start.index <= index);
  return start ? hex(node.ports.hash.sha256(utf8(start.id)).subarray(0, 3)) : NO_TERM_MARK;
}

/** This node must have caught up since the file was listed. */
export function isOfOtherHistory(context: NodeContext, { last, termMark }: ChangeFile): boolean {
  const marks = [termMark, termMarkAt(context, last)];
  return last > context.state().applied || (!marks.includes(NO_TERM_MARK) && marks[0] !== marks[1]);
}
