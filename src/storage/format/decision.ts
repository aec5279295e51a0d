/**
 * Recovery as decision tables: what was found, and what is done. For every combination of
 * conditions exactly one row matches, which a test checks. Recovery decides nothing outside these
 * tables, and `FORMAT.md` contains the same rows.
 *
 * The rows for frames follow from invariant W2: frame n+1 is written only after frame n is durable.
 * So a damaged frame before a sound one was once durable, and is corrupt. Only the last frame can
 * be an interrupted write, which leaves a file that ends early, or sectors that were never written
 * and read as zeros.
 */

import { assert } from "../../base/mod.ts";
import type { StorageErrorCode } from "./errors.ts";

/** The outcome of a decision table of recovery: the action to take, and the reason for it. */
export type RecoveryVerdict<A extends string> = {
  readonly id: string;
  readonly action: A;
  /** The error code. It is set only if the action is to refuse the start. */
  readonly code?: StorageErrorCode;
  readonly reason: string;
};

/** A row of a decision table. It matches if each condition in `when` has a listed value. */
export type DecisionRow<C extends Conditions, A extends string> = RecoveryVerdict<A> & {
  readonly when: { readonly [K in keyof C]?: readonly C[K][] };
};

type Conditions = Readonly<Record<string, string | boolean>>;

/** Returns the only row of `table` that matches the conditions. */
export function findDecisionRow<C extends Conditions, A extends string>(
  table: readonly DecisionRow<C, A>[],
  conditions: NoInfer<C>,
): RecoveryVerdict<A> {
  const rows = table.filter((row) => matches(row, conditions));
  assert(rows.length === 1, `one row for ${JSON.stringify(conditions)}, not ${rows.length}`);
  return rows[0] as RecoveryVerdict<A>;
}

function matches<C extends Conditions>(row: DecisionRow<C, string>, conditions: C): boolean {
  return Object.entries(row.when).every(([name, values]) =>
    (values as readonly unknown[]).includes(conditions[name])
  );
}

// --- The directory as a whole -----------------------------------------------------------------

export type DirectoryConditions = {
  identity: "absent" | "valid" | "damaged" | "newer" | "otherCluster" | "otherNode";
  /** A log is `fresh` if it has only the first segment and no records, as after initialisation. */
  log: "none" | "fresh" | "used";
  snapshots: boolean;
};

export const DIRECTORY_RECOVERY_RULES: readonly DecisionRow<
  DirectoryConditions,
  "open" | "initialise" | "refuse"
>[] = [
  {
    id: "D1",
    when: { identity: ["valid"], log: ["fresh", "used"] },
    action: "open",
    reason: "identity and log are there",
  },
  {
    id: "D2",
    when: { identity: ["absent"], log: ["none"], snapshots: [false] },
    action: "initialise",
    reason: "the directory is new",
  },
  {
    // The identity file is written last, so a log without one has never been used.
    id: "D3",
    when: { identity: ["absent"], log: ["fresh"], snapshots: [false] },
    action: "initialise",
    reason: "an initialisation was interrupted",
  },
  {
    id: "D4",
    when: { identity: ["absent"], log: ["used"], snapshots: [false] },
    action: "refuse",
    code: "missing",
    reason: "the identity file is missing beside a log that was written to",
  },
  {
    id: "D5",
    when: { identity: ["absent"], snapshots: [true] },
    action: "refuse",
    code: "missing",
    reason: "the identity file is missing beside snapshots",
  },
  {
    id: "D6",
    when: { identity: ["valid"], log: ["none"] },
    action: "refuse",
    code: "missing",
    reason: "there is no log segment although the directory has been in use",
  },
  {
    id: "D7",
    when: { identity: ["damaged"] },
    action: "refuse",
    code: "corrupt",
    reason: "the identity file is damaged",
  },
  {
    id: "D8",
    when: { identity: ["newer"] },
    action: "refuse",
    code: "version",
    reason: "the directory was written by a newer format version",
  },
  {
    id: "D9",
    when: { identity: ["otherCluster"] },
    action: "refuse",
    code: "foreign",
    reason: "the directory belongs to another cluster",
  },
  {
    id: "D10",
    when: { identity: ["otherNode"] },
    action: "refuse",
    code: "foreign",
    reason: "the directory belongs to another node",
  },
];

// --- The head of one segment ------------------------------------------------------------------

export type SegmentConditions = {
  head: "valid" | "damaged" | "newer";
  owner: "same" | "otherCluster" | "otherNode" | "otherDirectory";
  /**
   * How the segment relates to the one before it. `oldest`: there is none. `gap`: frames are
   * missing between them. `contradicts`: its head records another state than the earlier segments
   * lead to.
   */
  place: "oldest" | "follows" | "gap" | "misnamed" | "unchained" | "contradicts";
};

export const SEGMENT_RECOVERY_RULES: readonly DecisionRow<
  SegmentConditions,
  "accept" | "refuse"
>[] = [
  {
    id: "S1",
    when: { head: ["valid"], owner: ["same"], place: ["oldest", "follows"] },
    action: "accept",
    reason: "the segment continues the log",
  },
  {
    // A segment file gets its name only when its first frame is durable (invariant W7), so an
    // interrupted write cannot explain a damaged head.
    id: "S2",
    when: { head: ["damaged"] },
    action: "refuse",
    code: "corrupt",
    reason: "the head of the segment is damaged",
  },
  {
    id: "S3",
    when: { head: ["newer"] },
    action: "refuse",
    code: "version",
    reason: "the segment was written by a newer format version",
  },
  {
    id: "S4",
    when: { head: ["valid"], owner: ["otherCluster"] },
    action: "refuse",
    code: "foreign",
    reason: "the segment belongs to another cluster",
  },
  {
    id: "S5",
    when: { head: ["valid"], owner: ["otherNode"] },
    action: "refuse",
    code: "foreign",
    reason: "the segment belongs to another node",
  },
  {
    id: "S6",
    when: { head: ["valid"], owner: ["otherDirectory"] },
    action: "refuse",
    code: "foreign",
    reason: "the segment belongs to another data directory of this node",
  },
  {
    id: "S7",
    when: { head: ["valid"], owner: ["same"], place: ["gap"] },
    action: "refuse",
    code: "missing",
    reason: "frames are missing before the segment",
  },
  {
    id: "S8",
    when: { head: ["valid"], owner: ["same"], place: ["misnamed"] },
    action: "refuse",
    code: "corrupt",
    reason: "the segment's name and its first sequence differ",
  },
  {
    id: "S9",
    when: { head: ["valid"], owner: ["same"], place: ["unchained"] },
    action: "refuse",
    code: "corrupt",
    reason: "the chain is broken: the segment does not continue the frame before it",
  },
  {
    id: "S10",
    when: { head: ["valid"], owner: ["same"], place: ["contradicts"] },
    action: "refuse",
    code: "corrupt",
    reason: "the segment does not continue where the previous one ends",
  },
];

// --- One frame behind the head ----------------------------------------------------------------

export type FrameConditions = {
  /**
   * `cut`: the file ends inside the frame. `unchained`: the frame is valid, but not the next one of
   * this log. `blank`: there are only zeros up to the end of the file.
   */
  frame: "valid" | "unreadable" | "unchained" | "newer" | "damaged" | "cut" | "blank";
  /** More sectors of the frame read as zeros than its header says, so some were never written. */
  missingSector: boolean;
  /** Whether a valid frame of this log with a higher sequence number follows the damaged one. */
  followed: boolean;
};

export const FRAME_RECOVERY_RULES: readonly DecisionRow<
  FrameConditions,
  "accept" | "cut" | "refuse"
>[] = [
  { id: "F1", when: { frame: ["valid"] }, action: "accept", reason: "the frame is sound" },
  {
    id: "F2",
    when: { frame: ["cut"], followed: [false] },
    action: "cut",
    reason: "torn tail: the file ends inside the last frame",
  },
  {
    id: "F3",
    when: { frame: ["damaged"], missingSector: [true], followed: [false] },
    action: "cut",
    reason: "torn tail: sectors of the last frame were never written",
  },
  {
    id: "F4",
    when: { frame: ["damaged"], missingSector: [false], followed: [false] },
    action: "refuse",
    code: "corrupt",
    reason: "the last frame was written in full but is damaged",
  },
  {
    id: "F5",
    when: { frame: ["damaged", "cut"], followed: [true] },
    action: "refuse",
    code: "corrupt",
    reason: "a damaged frame stands before a sound one",
  },
  {
    id: "F6",
    when: { frame: ["unchained"] },
    action: "refuse",
    code: "corrupt",
    reason: "the chain is broken: a sound frame does not continue the frame before it",
  },
  {
    id: "F7",
    when: { frame: ["newer"] },
    action: "refuse",
    code: "version",
    reason: "the frame was written by a newer format version",
  },
  {
    id: "F8",
    when: { frame: ["unreadable"] },
    action: "refuse",
    code: "corrupt",
    reason: "the frame is sound but its records are impossible",
  },
  {
    id: "F9",
    when: { frame: ["blank"] },
    action: "accept",
    reason: "the rest of the segment is room that was never used",
  },
];

// --- The end of the log -----------------------------------------------------------------------

export type LogEndConditions = {
  /** Whether the log ends before the frame that the file `synced` records as durable. */
  short: boolean;
};

export const LOG_END_RECOVERY_RULES: readonly DecisionRow<LogEndConditions, "accept" | "refuse">[] =
  [
    {
      id: "E1",
      when: { short: [false] },
      action: "accept",
      reason: "no frame is known to be lost",
    },
    {
      id: "E2",
      when: { short: [true] },
      action: "refuse",
      code: "corrupt",
      reason: "the log has lost its end, which was durable",
    },
  ];

// --- The snapshot to start from ---------------------------------------------------------------

export type SnapshotConditions = {
  /**
   * The state of the snapshot file that the log refers to. It is `none` if the log starts at index
   * 0, which needs no file.
   */
  referenced: "none" | "valid" | "missing" | "damaged";
  /** Whether the segments on disk contain every entry after the snapshot that the log refers to. */
  logReaches: boolean;
  /**
   * Whether an older snapshot (or the empty state at index 0) and the log after it are complete, so
   * that they can replace the snapshot that the log refers to.
   */
  fallback: boolean;
};

export const SNAPSHOT_RECOVERY_RULES: readonly DecisionRow<
  SnapshotConditions,
  "start" | "fallBack" | "refuse"
>[] = [
  {
    id: "N1",
    when: { referenced: ["none", "valid"], logReaches: [true] },
    action: "start",
    reason: "snapshot and log fit together",
  },
  {
    id: "N2",
    when: { referenced: ["missing", "damaged"], fallback: [true], logReaches: [true] },
    action: "fallBack",
    reason: "the newest snapshot cannot be read; an older one and the log replace it",
  },
  {
    id: "N3",
    when: { referenced: ["missing"], fallback: [false], logReaches: [true] },
    action: "refuse",
    code: "missing",
    reason: "the snapshot is missing, and no older one with a complete log replaces it",
  },
  {
    id: "N4",
    when: { referenced: ["damaged"], fallback: [false], logReaches: [true] },
    action: "refuse",
    code: "corrupt",
    reason: "the snapshot is damaged, and no older one with a complete log replaces it",
  },
  {
    id: "N5",
    when: { logReaches: [false] },
    action: "refuse",
    code: "missing",
    reason: "log segments are missing between the snapshot and the oldest segment",
  },
];
