/**
 * What a revert needs besides the client.
 *
 * Duty: compare a backup with the cluster, and tell before a write whether it can be undone.
 * Invariants: it writes no key.
 */

export { type BackupComparison, compareWithBackup } from "./backup_differences.ts";
export { checkReadable, checkWritable, denialOf, type Selection } from "./permission.ts";
export { keepInScratch } from "./scratch_values.ts";
export {
  checkUndoFits,
  checkUndoKept,
  planUndo,
  type UndoPlan,
  type UndoScope,
  undoScopeOf,
} from "./undo_plan.ts";
