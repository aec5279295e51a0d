/**
 * Compares the state of this node with that of the other nodes. At the same log indexes, every node
 * sends a digest (hash) of its state to all others. The digests must be equal, because all nodes
 * apply the same entries.
 *
 * If a majority has another digest, the state of this node is wrong. The node then applies no
 * entries, takes no snapshots and serves no clients. It still votes and stores entries, since its
 * log is not affected. It asks the leader for a snapshot to replace its state. A node that has
 * deleted its values to free disk space asks for a snapshot in the same way.
 *
 * If no digest has a majority, nobody knows which nodes are wrong. Then all keep their states, and
 * those that differ from the leader serve no clients, so that clients see only one state.
 *
 * A restart is no repair, because the node's own snapshot may be wrong too. So the marker file
 * `diverged` tells a restarted node that it still needs the leader's snapshot.
 *
 * Digests reveal entries that were applied differently, but not values corrupted in memory.
 */

import { type Disk, limits } from "../../base/mod.ts";
import type { KvState } from "../../state/kv/mod.ts";
import type { StateDigest } from "../../consensus/peers/mod.ts";
import { type Index, majority, memberIds, type NodeId } from "../../consensus/raft/mod.ts";
import { readMarkerFile, removeMarkerFile, writeMarkerFile } from "../../storage/mod.ts";
import type { Divergence } from "../../model/wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { Serving } from "../serving/serving.ts";

/** How many recent state hashes are sent to a peer that connects, as it may have missed them. */
const REPEATED = 8;
/** If state digests differ and no digest has a majority, an error is logged after this time. */
const GRACE_MS = 10_000;
/** How often a node with a wrong state asks the leader for a snapshot to replace it. */
const REQUEST_INTERVAL_MS = 5_000;

type Context = NodeContext & { readonly serving: Serving };

type Dispute = {
  readonly index: Index;
  readonly since: number;
  isReported: boolean;
  /**
   * Whether this node's digest differed from the leader's. If so, this node serves no clients. The
   * flag stays set when the leader changes, so that clients do not alternate between two states.
   */
  differsFromLeader: boolean;
};

export class StateDigestComparer {
  readonly #context: Context;
  readonly #place: { readonly disk: Disk; readonly path: string };
  /** The state hash that each node has reported, for the latest log indexes. */
  readonly #known = new Map<Index, Map<NodeId, string>>();
  /** The last time that this node's state was found to be wrong. It stays set after a repair. */
  #wrong: { readonly index: Index; readonly at: number; isReplaced: boolean } | null = null;
  #times = 0;
  /** The last index at which a majority had the same digest. */
  #decidedAt: Index = 0;
  #dispute: Dispute | null = null;
  #requestAt = 0;
  /**
   * The index of the leader's snapshot that replaced this node's wrong state. Until the log starts
   * at that snapshot, a restart would load the wrong state again. So the marker file `diverged`,
   * which makes a restarted node ask for a repair, stays until then.
   */
  #markerNeededUntil: Index | null = null;

  constructor(context: Context) {
    this.#context = context;
    this.#place = { disk: context.node.ports.disk, path: context.node.directory };
    const marker = readMarkerFile(this.#place, "diverged");
    if (marker === undefined) return;
    const index = Number.parseInt(marker) || 0;
    this.#wrong = { index, at: context.clock.now(), isReplaced: false };
    context.replica.invalidate("diverged");
    this.#report();
    context.log.warn("the data of this node was wrong before its start, and is replaced", {
      index,
    });
  }

  /** The latest divergence of this node's state, or null if this process knows of none. */
  get wrongData(): Divergence | null {
    if (this.#wrong === null) return null;
    const { at, ...wrong } = this.#wrong;
    return { ...wrong, agoMs: Math.round(this.#context.clock.now() - at) };
  }

  /** The log index at which state digests differ and no digest has a majority, or null. */
  get disputedAt(): Index | null {
    return this.#dispute?.isReported === true ? this.#dispute.index : null;
  }

  /** How many times this process has found its own state to be wrong. */
  get times(): number {
    return this.#times;
  }

  /**
   * Called after every applied entry. Once in `digestIntervalEntries` entries, computes the state's
   * digest and sends it to the other members.
   */
  applied(state: Pick<KvState, "applied" | "digest">): void {
    const { applied: index } = state;
    if (index % limits.digestIntervalEntries !== 0) return;
    const { self, raft } = this.#context;
    const own = { index, digest: state.digest() };
    this.#add(self, own);
    for (const id of memberIds(raft.membership)) if (id !== self) this.#send(id, own);
  }

  received(from: NodeId, digest: StateDigest): void {
    this.#add(from, digest);
  }

  connected(peer: NodeId): void {
    const own = [...this.#known].flatMap(([index, digests]) => {
      const digest = digests.get(this.#context.self);
      return digest === undefined ? [] : [{ index, digest }];
    });
    const latest = own.sort((a, b) => a.index - b.index).slice(-REPEATED);
    for (const one of latest) this.#send(peer, one);
  }

  /**
   * Called when a stored value is damaged and no peer can supply a copy. Marks the state as wrong,
   * so that this node asks the leader for a snapshot.
   */
  replaceState(reason: string): void {
    if (this.#context.replica.needsRepair) return;
    this.#context.log.error("the data of this node is replaced by that of the leader", { reason });
    this.#markWrong(this.#context.state().applied, reason);
  }

  /**
   * Called when a snapshot from the leader has replaced this node's state. Forgets the digests of
   * the old state, and any mismatch that they showed.
   */
  restored(index: Index): void {
    const { self, log } = this.#context;
    for (const digests of this.#known.values()) digests.delete(self);
    this.#decidedAt = Math.max(this.#decidedAt, index);
    this.#dispute = null;
    if (this.#wrong === null || this.#wrong.isReplaced) return this.#report();
    this.#wrong.isReplaced = true;
    this.#markerNeededUntil = index;
    this.snapshotStored();
    log.info("data replaced by that of the leader", { index });
    this.#report();
  }

  tick(): void {
    this.#logDispute();
    this.#compareWithLeader();
    if (this.#context.replica.needsRepair) this.#requestState();
  }

  /**
   * Called when a snapshot has been stored. The marker file `diverged` makes a restarted node ask
   * for a repair. This removes the marker once the log starts at or after the snapshot that
   * repaired the state, because a restart then loads a correct state.
   */
  snapshotStored(): void {
    const { index } = this.#context.directory.wal.status().snapshotRef;
    if (index < (this.#markerNeededUntil ?? Infinity)) return;
    this.#markerNeededUntil = null;
    void removeMarkerFile(this.#place, "diverged");
  }

  #add(from: NodeId, { index, digest }: StateDigest): void {
    const digests = this.#known.get(index) ?? new Map<NodeId, string>();
    this.#known.set(index, digests.set(from, digest));
    if (this.#known.size > limits.digestsMax) {
      this.#known.delete(Math.min(...this.#known.keys()));
    }
    this.#compare(index, digests);
  }

  #compare(index: Index, digests: ReadonlyMap<NodeId, string>): void {
    const { self, raft, clock, log } = this.#context;
    const own = digests.get(self);
    if (own === undefined || index < this.#decidedAt || this.#context.replica.needsRepair) return;
    const voters = raft.membership.voters.flatMap(({ id }) => digests.get(id) ?? []);
    const needed = majority(raft.membership.voters.length);
    const right = voters.find((one) => voters.filter((other) => other === one).length >= needed);
    if (right === undefined) {
      const isEqual = voters.every((one) => one === own);
      if (isEqual) return;
      this.#dispute ??= { index, since: clock.now(), isReported: false, differsFromLeader: false };
      return;
    }
    this.#decidedAt = index;
    this.#dispute = null;
    if (right === own) return this.#report();
    log.error("the data of this node is wrong: a majority has other data", { index, own, right });
    this.#markWrong(index, "a majority had other data here");
  }

  #markWrong(index: Index, reason: string): void {
    const { clock, replica } = this.#context;
    this.#wrong = { index, at: clock.now(), isReplaced: false };
    replica.invalidate("diverged");
    this.#times++;
    this.#markerNeededUntil = null;
    void writeMarkerFile(this.#place, "diverged", `${index}: ${reason}`);
    this.#report();
  }

  #report(): void {
    const [wrong, dispute] = [this.#wrong, this.#dispute];
    const evidence = (index: Index, other: string) => ({
      reason: `at entry ${index} the data of this node differed from that of ${other}`,
    });
    this.#context.serving.report({
      wrongData: wrong?.isReplaced === false && evidence(wrong.index, "the majority"),
      disputed: dispute?.differsFromLeader === true && evidence(dispute.index, "the leader"),
    });
  }

  #logDispute(): void {
    const { clock, log } = this.#context;
    const dispute = this.#dispute;
    if (dispute === null || dispute.isReported) return;
    if (clock.now() < dispute.since + GRACE_MS) return;
    dispute.isReported = true;
    const { index } = dispute;
    const digests = Object.fromEntries(this.#known.get(index) ?? []);
    log.error("nodes have different data, and no majority has the same", { index, ...digests });
  }

  #compareWithLeader(): void {
    const { self, raft: { leader } } = this.#context;
    const dispute = this.#dispute;
    if (dispute === null || dispute.differsFromLeader || leader === null) return;
    const digests = this.#known.get(dispute.index);
    const [own, theirs] = [digests?.get(self), digests?.get(leader)];
    if (own === undefined || theirs === undefined || own === theirs) return;
    dispute.differsFromLeader = true;
    this.#report();
  }

  #requestState(): void {
    const { clock, raft, self, links, state } = this.#context;
    const { leader } = raft;
    if (leader === null || leader === self || clock.now() < this.#requestAt) return;
    this.#requestAt = clock.now() + REQUEST_INTERVAL_MS;
    links.send(leader, { kind: "stateRequest", index: state().applied });
  }

  #send(to: NodeId, digest: StateDigest): void {
    this.#context.links.send(to, { kind: "digest", ...digest });
  }
}
