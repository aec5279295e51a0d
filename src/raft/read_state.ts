/**
 * The state of linearizable reads: on every node its own batches, and on the leader the requests of
 * all nodes. `reads.ts` describes the algorithm.
 */

import type { Random } from "../base/mod.ts";
import type { Index, NodeId } from "./types.ts";

/** Identifies a batch of reads. All reads join the same batch until its request is sent. */
export type ReadTicket = number;

/** Reads with tickets up to `through` can be served when `index` is applied. */
export type ConfirmedReads = { readonly through: ReadTicket; readonly index: Index };

/** A batch whose request was sent. */
export type ReadInFlight = {
  /** A unique number of the request, so that a late answer to an earlier one is recognised. */
  readonly attempt: number;
  readonly through: ReadTicket;
  ticks: number;
};

/** The latest read request of one node, which waits until `round` is confirmed. */
export type WaitingReadRequest = {
  readonly attempt: number;
  readonly index: Index;
  readonly round: number;
};

export type ReadState = {
  /** The ticket of the next batch. */
  ticket: ReadTicket;
  /** Whether any read has joined the next batch. */
  joined: boolean;
  flight: ReadInFlight | null;
  attempt: number;
  /** The request must be sent again, because the leader or the term has changed, or by timeout. */
  restart: boolean;
  /** How many ticks the last request took until it was answered or timed out. */
  lastTicks: number;
  /** On the leader: the number of each node's request that is not part of a round yet. */
  arrived: Map<NodeId, number>;
  /** On the leader: requests that wait for the confirmation of their round. */
  asked: Map<NodeId, WaitingReadRequest>;
  /** On the leader: the latest round of this term. */
  round: number;
  confirmed: ConfirmedReads[];
};

export function initialReadState(random: Random): ReadState {
  return {
    ticket: 1,
    joined: false,
    flight: null,
    // Random, so that attempts differ from those of this node's earlier processes.
    attempt: random.below(2 ** 32) * 2 ** 20,
    restart: false,
    lastTicks: 0,
    arrived: new Map(),
    asked: new Map(),
    round: 0,
    confirmed: [],
  };
}
