/** One node of a script: its Raft instance and its disk. */

import type { Random } from "../../../../src/base/mod.ts";
import {
  type Index,
  type LogWrite,
  type Membership,
  type NodeId,
  Raft,
  type ReadBatchId,
  type Role,
  type SnapshotRef,
} from "../../../../src/consensus/raft/mod.ts";
import { Disk } from "./disk.ts";

/** A waiting read. To be linearizable, it must be served at the index `floor` or above. */
export type WaitingRead = { readonly ticket: ReadBatchId; readonly floor: Index };

export type Timing = { readonly electionTicks: number; readonly heartbeatTicks: number };

export class SimNode {
  readonly id: NodeId;
  /** The stored data, which survives a crash. */
  disk: Disk;
  /** The data including all pending writes, which must equal the log in memory. */
  log: Disk;
  pending: LogWrite[] = [];
  /** Null while the node is down. */
  raft: Raft | null = null;
  halted = false;
  /** Whether inputs are combined until the script ends the turn. */
  gathering = false;
  /** The last applied entry. The state machine applies committed entries immediately. */
  applied: Index = 0;
  reads: WaitingRead[] = [];
  /** The snapshot that is being written. */
  snapshot: SnapshotRef | null = null;
  /** How often it has asked each voter for a vote. */
  campaigns = 0;
  /** Its role as last shown in the transcript. */
  standing = "";
  /** The highest values since its last start. */
  peak: { term: number; commit: Index; role: Role } = { term: 0, commit: 0, role: "follower" };

  constructor(id: NodeId, membership: Membership) {
    this.id = id;
    this.disk = new Disk(membership);
    this.log = this.disk.copy();
  }

  start(timing: Timing, random: Random): Raft {
    this.pending = [];
    this.reads = [];
    this.snapshot = null;
    this.log = this.disk.copy();
    this.halted = this.gathering = false;
    this.applied = this.disk.snapshot.position.index;
    this.raft = new Raft({ id: this.id, random, ...timing }, this.disk.recovered());
    const { term, commit, role } = this.raft.status;
    this.peak = { term, commit, role };
    return this.raft;
  }

  stop(): void {
    this.raft = null;
    this.standing = "";
  }

  get term(): number {
    return this.raft?.status.term ?? this.disk.hard.term;
  }
}
