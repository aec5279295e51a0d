/**
 * `NodeContext` holds the dependencies that all parts of a node share. A part that depends on other
 * parts extends the type, as in `NodeContext & { reads: Reads }`. `parts.ts` passes them in.
 */

import type { Clock, Log, MemoryBudget, Result } from "../../base/mod.ts";
import type { Command, KvState, Outcome } from "../../state/kv/mod.ts";
import type { Links } from "../../consensus/peers/mod.ts";
import type { NodeId, Raft } from "../../consensus/raft/mod.ts";
import type { DataDirectory } from "../../storage/mod.ts";
import type { ClusterFormatLevel } from "./cluster_level.ts";
import type { NodeOptions } from "./options.ts";
import type { ReplicaState } from "./replica_state.ts";
import type { Failure } from "./types.ts";

/** The functions of the loop (loop.ts) that the parts of a node may call. */
export type LoopControl = {
  /** Runs `act`, a call into Raft. Then schedules a turn of the loop to handle Raft's output. */
  readonly input: (act: () => void) => void;
  /** Replicates and applies a command, and returns its outcome. */
  readonly execute: (command: Command, deadlineAt: number) => Promise<Result<Outcome, Failure>>;
  /** Waits until this node has applied every write that was acknowledged before the call. */
  readonly linearize: (deadlineAt: number) => Promise<Result<void, Failure>>;
  /** Like `linearize`, but also works while this node serves no clients. */
  readonly catchUp: (deadlineAt: number) => Promise<Result<void, Failure>>;
  readonly halt: NodeOptions["onHalt"];
  readonly isStopped: () => boolean;
};

export type NodeContext = LoopControl & {
  readonly node: NodeOptions;
  readonly self: NodeId;
  readonly clock: Clock;
  readonly log: Log;
  readonly budget: MemoryBudget;
  readonly directory: DataDirectory;
  readonly raft: Raft;
  readonly links: Links;
  readonly level: ClusterFormatLevel;
  /** Returns the applied state. Do not keep it: installing a snapshot replaces the object. */
  readonly state: () => KvState;
  /** A number that grows with each write and each linearizable read. */
  readonly activity: () => number;
  readonly replica: ReplicaState;
  /** The unique id of the cluster. Null while it is being founded. */
  readonly origin: () => string | null;
};
