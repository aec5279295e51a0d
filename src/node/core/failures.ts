/** The failures of reads and writes. */

import { incomingSnapshotText } from "../../model/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import { describeUnreadable, LOST_VALUE_ADVICE, type Unreadable } from "../../state/values/mod.ts";
import type { IncomingSnapshot } from "../../model/wire/mod.ts";
import type { Failure, FailureCode } from "./types.ts";

export const failures = {
  noLeader: (leader: NodeId | null, problem: string | null = null): Failure => ({
    code: "noLeader",
    effect: "none",
    reason: leader === null
      ? problem ?? "no leader is known: a majority of the cluster may be down or cut off"
      : `the leader ${leader} could not be reached`,
    leader,
  }),
  overloaded: (what: string, leader: NodeId | null) =>
    rejected("overloaded", `too many ${what} are waiting`, leader),
  invalid: (problem: string, leader: NodeId | null) =>
    rejected("parameterInvalid", `the cluster cannot store this change: ${problem}`, leader),
  valueLost: (lost: Unreadable, leader: NodeId | null): Failure => ({
    ...rejected("dataWrong", `${describeUnreadable(lost, false)}; ${LOST_VALUE_ADVICE}`, leader),
    isValueLost: true,
  }),
  unreadable: (problem: string) =>
    rejected("leaderChanged", `the leader cannot read the forwarded command: ${problem}`, null),
  timedOut: fixed("timeout", "unknown", "the command was sent but not answered in time"),
  valuesTimedOut: fixed("timeout", "none", "the disk did not deliver the needed values in time"),
  blocked: fixed(
    "timeout",
    "none",
    "this node is held up by a value that it cannot read; see its log",
  ),
  readTimedOut: fixed("timeout", "none", "the leader did not confirm the read in time"),
  behind: fixed("timeout", "none", "this node has not caught up with the leader in time"),
  unconverted: fixed("timeout", "none", "the cluster has not got its format version in time"),
  awaitsSnapshot: (incoming: IncomingSnapshot, leader: NodeId) =>
    rejected("timeout", `this node ${incomingSnapshotText(incoming)}`, leader),
  connectionLost: fixed(
    "leaderChanged",
    "unknown",
    "the connection to the leader broke while the command was under way",
  ),
  overwritten: fixed(
    "leaderChanged",
    "none",
    "another leader's entry took the command's place in the log",
  ),
  outcomeLost: fixed(
    "leaderChanged",
    "unknown",
    "this node lost leadership while the command was under way",
  ),
  outcomeSkipped: fixed(
    "leaderChanged",
    "unknown",
    "this node caught up by a snapshot that does not tell the command's outcome",
  ),
  diskFull: (reason: string, leader: NodeId | null) => rejected("diskFull", reason, leader),
  stopping: fixed("stopping", "none", "this node is shutting down"),
} as const;

/** A failure of a request that had no effect. */
function rejected(code: FailureCode, reason: string, leader: NodeId | null): Failure {
  return { code, effect: "none", reason, leader };
}

/** Returns a factory for failures that differ only in the leader that they name. */
function fixed(
  code: FailureCode,
  effect: Failure["effect"],
  reason: string,
): (leader: NodeId | null) => Failure {
  return (leader) => ({ code, effect, reason, leader });
}
