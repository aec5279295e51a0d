/** The condition of a leader's continuous backup, and what the status says about it. */

import type { NodeId } from "../../consensus/raft/mod.ts";
import type { LastBackup } from "../../model/wire/mod.ts";
import type { MissingBackup } from "./missing_backup.ts";

export type BackupFacts = {
  /** Whether this leader has not found the last full backup, and has no older one to continue. */
  readonly lacksBase: boolean;
  /** What other nodes have said about that backup. */
  readonly missing: Pick<MissingBackup, "isElsewhere" | "isUnconfirmed" | "isLost" | "isAtMaker">;
  readonly hasFailed: boolean;
  readonly hasGap: boolean;
  readonly isSlow: boolean;
};

export type BackupCondition =
  /**
   * Each node has its own backup directory, and the last full backup is in that of another node. So
   * this leader cannot add change files to it.
   */
  | "separate"
  /** The backup directory is a network share, but one node no longer has it mounted. */
  | "unshared"
  /** The last attempt to list the backup store or to write a change file has failed. */
  | "failing"
  /** The last full backup was deleted. */
  | "lost"
  /**
   * Some entries are in no change file. Later writes cannot be restored until the next full backup.
   */
  | "gap"
  /** This leader cannot find the last full backup, and is asking the node that made it. */
  | "unseen"
  | "slow"
  | "sound";

export function backupConditionOf(facts: BackupFacts): BackupCondition {
  const { missing, lacksBase } = facts;
  if (lacksBase && missing.isElsewhere) return "separate";
  if (missing.isUnconfirmed) return "unshared";
  if (facts.hasFailed) return "failing";
  if (missing.isLost) return missing.isAtMaker ? "unshared" : "lost";
  if (facts.hasGap) return "gap";
  if (lacksBase) return "unseen";
  return facts.isSlow ? "slow" : "sound";
}

type Details = {
  readonly self: NodeId;
  readonly last: LastBackup;
  readonly failure: string | undefined;
};

/** Why the newest writes may not be restorable, or undefined. */
export function backupProblemText(
  condition: BackupCondition,
  { self, last: { by, path }, failure }: Details,
): string | undefined {
  switch (condition) {
    case "separate":
    case "unseen": {
      const maker = by === "" || by === self ? "" : `, which ${by} has made`;
      return `${self} does not see ${path}${maker}`;
    }
    case "unshared":
      return `only ${by} sees ${path}; mount the same directory on all nodes, or switch ` +
        "backup.continuous off";
    case "failing":
      return failure;
    case "lost":
      return `${path} is gone, so a full backup is due`;
    case "gap":
      return "there is a gap in the saved changes, so a full backup is due";
    case "slow":
      return "the backup location is slow, or does not answer";
    case "sound":
      return undefined;
  }
}
