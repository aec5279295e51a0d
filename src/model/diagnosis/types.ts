/** The input and the results of the rules that diagnose a cluster. */

import type { HealthProblem } from "../mod.ts";
import type { ClusterView, ContinuousBackupStatus, LastBackup, MemberView } from "../wire/mod.ts";

export type Member = MemberView & {
  /** Who answered at its `clientAddress`, or why nobody did. Absent if it was not asked there. */
  readonly direct?: { readonly answeredBy: string } | { readonly failure: string };
};

export type Cluster = Omit<ClusterView, "members"> & { readonly members: readonly Member[] };

/**
 * `critical`: clients or data are affected, or the next failure stops writes. `warning`: it needs
 * an operator, but not at once. `hint`: nothing is wrong.
 */
export type Severity = "critical" | "warning" | "hint";

/** The kinds of findings. They appear in `keva doctor --json`, so scripts rely on the names. */
export type FindingKind =
  | "noAnswer"
  | "noLeader"
  | "wrongData"
  | "disputedData"
  | "fork"
  | "outage"
  | "loneFounder"
  | "diskStalled"
  | "diskFull"
  | "wrongAddress"
  | "cutOff"
  | "unreachable"
  | "answerLate"
  | "oneWayLink"
  | "brokenLink"
  | "certificate"
  | "diskLow"
  | "erasure"
  | "historyShort"
  | "historyFetching"
  | "memory"
  | "quota"
  | "prefixQuota"
  | "crowding"
  | "haltedRollout"
  | "credentialEnds"
  | "openAccess"
  | "fileLimit"
  | "connections"
  | "diskSlow"
  | "processSlow"
  | "clientAddress"
  | "httpHosts"
  | "caRotation"
  | "clockSkew"
  | "backupMissing"
  | "backupBehind"
  | "backupKeys"
  | "backupSettings"
  | "backupAccess"
  | "backupCleanup"
  | "backupDamaged"
  | "backupUnencrypted"
  | "lagging"
  | "upgrade"
  | "evenVoters"
  | "seed"
  | "dataReplaced"
  | "fileDamaged"
  | "valueLost"
  | "memberChange"
  | "drained"
  | "clockSet"
  | "clusterTime"
  | "notDirect"
  | "backupNotShared"
  | "noBackups";

export type Finding = {
  readonly kind: FindingKind;
  readonly severity: Severity;
  /** Empty if it concerns the whole cluster. */
  readonly nodes: readonly string[];
  /** A headline without a full stop. It may begin with a name, so do not capitalise it. */
  readonly problem: string;
  /** Why the problem occurs. This and `fix` are whole sentences. */
  readonly cause: string;
  readonly fix: string;
  /** The shell command that `fix` refers to. */
  readonly command?: string;
  /** The node on whose machine `command` must run. Absent: any machine that reaches the cluster. */
  readonly runOn?: string;
  /** The finding in one line, for `keva status`. Absent if it has no such short form. */
  readonly brief?: string;
};

/** The health of a member. `planned` means that it is drained, joining or leaving. */
export type MemberState = "healthy" | HealthProblem["kind"];

/** The link between two members. */
export type Link = {
  /** If `state` is `oneWay`, `from` can connect to `to`. Otherwise their order means nothing. */
  readonly from: string;
  readonly to: string;
  /** `unknown`: neither of them reports its links. */
  readonly state: "working" | "broken" | "oneWay" | "unknown";
};

export type BackupState = {
  readonly everyMs: number;
  /** The latest backup. Absent if there is none yet. */
  readonly last?: LastBackup & { readonly ageMs: number };
  readonly isOverdue: boolean;
  /** Why the last attempt failed. */
  readonly problem?: string;
  readonly continuous?: ContinuousBackupStatus;
};

export type Diagnosis = {
  /** The findings, the most severe first. */
  readonly findings: readonly Finding[];
  readonly leader: string | null;
  /** The state of each member, in the order in which the status lists them. */
  readonly members: readonly { readonly id: string; readonly state: MemberState }[];
  readonly links: readonly Link[];
  readonly voters: number;
  /** The voters that writes cannot rely on. */
  readonly failed: readonly string[];
  /** How many more voters may fail before writes stop; 0 also if they have stopped. */
  readonly tolerates: number;
  /** Absent: no node that answered has scheduled backups. */
  readonly backup?: BackupState;
};
