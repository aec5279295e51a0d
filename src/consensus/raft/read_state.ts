/**
 * The state of linearizable reads: on every node its own batches, and on the leader the requests of
 * all nodes. `reads.ts` describes the algorithm.
 */

import type { Random } from "../../base/mod.ts";
import type { Index, NodeId } from "./types.ts";

/** Identifies a batch of reads. All reads join the same batch until its request is sent. */
export type ReadBatchId = number;

/** Reads with a batch number up to `through` can be served once the entry at `index` is applied. */
export type ConfirmedReads = { readonly through: ReadBatchId; readonly index: Index };

/** A batch of reads whose ReadIndex request was sent to the leader and is not answered yet. */
export type ReadInFlight = {
  /** A unique number of the request, so that a late answer to an earlier one is recognised. */
  readonly attempt: number;
  readonly through: ReadBatchId;
  ticks: number;
};

/** A node's ReadIndex request, which waits until a majority answers the heartbeats of `round`. */
export type WaitingReadRequest = {
  readonly attempt: number;
  readonly index: Index;
  readonly round: number;
};

export type ReadState = {
  /** The number of the next batch of reads, which new reads join. */
  ticket: ReadBatchId;
  /** Whether any read has joined the next batch. */
  joined: boolean;
  flight: ReadInFlight | null;
  attempt: number;
  /** Whether the ReadIndex request must be repeated, after a timeout or a new leader or term. */
  restart: boolean;
  /** How many ticks the last ReadIndex request took until it was answered or timed out. */
  lastTicks: number;
  /** On the leader: the `attempt` of each node's read request that has no read index yet. */
  arrived: Map<NodeId, number>;
  /** On the leader: the read requests that wait until a majority has answered a heartbeat. */
  asked: Map<NodeId, WaitingReadRequest>;
  /** On the leader: the number of this term's latest round of heartbeats that confirm reads. */
  round: number;
  confirmed: ConfirmedReads[];
};

export function initialReadState(random: Random): ReadState {
  return {
    ticket: 1,
    joined: false,
    flight: null,
    // Request numbers start at random, so that they differ from those before a restart.
    attempt: random.below(2 ** 32) * 2 ** 20,
    restart: false,
    lastTicks: 0,
    arrived: new Map(),
    asked: new Map(),
    round: 0,
    confirmed: [],
  };
}
