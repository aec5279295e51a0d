/** A command that waits for its outcome, and the failures that are possible. */

import type { Index, NodeId } from "../../raft/mod.ts";
import type { Reply } from "./reply.ts";
import type { Failure } from "../types.ts";

export type Submission = {
  /** The encoded command. The leader writes its time into it before appending it. */
  readonly command: Uint8Array;
  /** The largest possible size of the command's outcome. Absent if the outcome is small. */
  readonly outcomeBytesMax?: number;
  /** When the write times out, in milliseconds of the node's monotonic clock. */
  readonly deadlineAt: number;
  /** Called once with the outcome, or with "notLeader" if nothing was done with the command. */
  readonly settle: (reply: Reply) => void;
};

/** The failures of reads and writes. */
export const failures = {
  noLeader: (leader: NodeId | null, problem: string | null = null): Failure => ({
    code: "noLeader",
    effect: "none",
    reason: leader === null
      ? problem ?? "no leader is known: a majority of the cluster may be down or cut off"
      : `the leader ${leader} could not be reached`,
    leader,
  }),
  overloaded: (what: string, leader: NodeId | null): Failure => ({
    code: "overloaded",
    effect: "none",
    reason: `too many ${what} are waiting`,
    leader,
  }),
  invalid: (problem: string, leader: NodeId | null): Failure => ({
    code: "parameterInvalid",
    effect: "none",
    reason: `the cluster cannot store this change: ${problem}`,
    leader,
  }),
  timedOut: (leader: NodeId | null): Failure => ({
    code: "timeout",
    effect: "unknown",
    reason: "the command was sent but not answered in time",
    leader,
  }),
  readTimedOut: (leader: NodeId | null): Failure => ({
    code: "timeout",
    effect: "none",
    reason: "the leader did not confirm the read in time",
    leader,
  }),
  connectionLost: (leader: NodeId | null): Failure => ({
    code: "leaderChanged",
    effect: "unknown",
    reason: "the connection to the leader broke while the command was under way",
    leader,
  }),
  overwritten: (leader: NodeId | null): Failure => ({
    code: "leaderChanged",
    effect: "none",
    reason: "another leader's entry took the command's place in the log",
    leader,
  }),
  outcomeLost: (leader: NodeId | null): Failure => ({
    code: "leaderChanged",
    effect: "unknown",
    reason: "this node lost leadership while the command was under way",
    leader,
  }),
  outcomeSkipped: (leader: NodeId | null): Failure => ({
    code: "leaderChanged",
    effect: "unknown",
    reason: "this node caught up by a snapshot that does not tell the command's outcome",
    leader,
  }),
  diskFull: (reason: string, leader: NodeId | null): Failure => ({
    code: "diskFull",
    effect: "none",
    reason,
    leader,
  }),
  stopping: (leader: NodeId | null): Failure => ({
    code: "stopping",
    effect: "none",
    reason: "this node is shutting down",
    leader,
  }),
  dataWrong: (index: Index, leader: NodeId | null, other = "the majority"): Failure => ({
    code: "dataWrong",
    effect: "none",
    reason: `at entry ${index} the data of this node differed from that of ${other}`,
    leader,
  }),
  joining: (leader: NodeId | null, problem: string | null): Failure => ({
    code: "joining",
    effect: "none",
    reason: problem ?? "this node has joined the cluster, but does not have its data yet",
    leader,
  }),
  leaving: (leader: NodeId | null): Failure => ({
    code: "stopping",
    effect: "none",
    reason: "this node is being removed from the cluster",
    leader,
  }),
  drained: (leader: NodeId | null): Failure => ({
    code: "stopping",
    effect: "none",
    reason: "this node was drained, to be stopped",
    leader,
  }),
} as const;
