/**
 * What a leader does when its own disk or those of other nodes are full or nearly full.
 *
 * A follower with a full disk is sent committed entries, which it applies from memory. A leader
 * without room transfers leadership to a node that has room. Followers with little room report how
 * much they have. The leader subtracts each write from those amounts, so that it can refuse writes
 * (`admission/`) before the disks fill.
 */

import { type Index, majority, type NodeId, type Term } from "../../consensus/raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { fits } from "./budget.ts";
import type { BytesInFlight } from "./in_flight.ts";
import type { DiskSpace } from "./space.ts";
import type { DiskReport } from "../../consensus/peers/mod.ts";

type Context = NodeContext & { readonly space: DiskSpace; readonly inFlight: BytesInFlight };

const LOW_SHARE_OF_TIMEOUT = 1 / 4;

export class ClusterRoom {
  readonly #context: Context;
  /** Other nodes with full disks: the time of the last report, and the applied index in it. */
  readonly #full = new Map<NodeId, { readonly at: number; readonly applied: Index }>();
  /**
   * Other nodes with little room: the time of the last report, and the reported room minus the
   * writes that the report did not yet include.
   */
  readonly #rooms = new Map<NodeId, { readonly at: number; bytes: number }>();
  /**
   * Set when full disks keep this leader from committing its first entry of `term`. `since` is when
   * it first noticed.
   */
  #stuck: { readonly term: Term; readonly since: number } | null = null;
  #lowLeaderSince: number | null = null;

  constructor(context: Context) {
    this.#context = context;
  }

  tick(): void {
    const { raft, space } = this.#context;
    if (raft.role !== "leader" || !space.isLow) this.#lowLeaderSince = null;
    if (raft.role === "leader" && this.refusal !== null) this.#handOver();
    else if (raft.role === "leader" && space.isLow) this.#handOverToRoom();
  }

  /**
   * Called when a peer reports on its disk space. Records the report. If the peer's disk is full,
   * also sends it the next committed entries, which it applies from memory.
   */
  onReport(from: NodeId, { diskFull, roomBytes, applied, lastIndex }: DiskReport): void {
    const { clock, inFlight } = this.#context;
    const comingBytes = inFlight.after(applied);
    if (roomBytes === undefined) this.#rooms.delete(from);
    else this.#rooms.set(from, { at: clock.now(), bytes: roomBytes - comingBytes });
    if (!diskFull) return void this.#full.delete(from);
    this.#full.set(from, { at: clock.now(), applied });
    // Send no more entries while the link is busy: the previous ones may still be queued on it. The
    // peer's next report triggers another attempt.
    if (!this.#context.links.isBusy(from)) this.#context.raft.sendCommitted(from, applied);
    this.#context.raft.endsAt(from, lastIndex);
  }

  /** The other nodes with full disks, as far as this node knows. */
  get fullPeers(): ReadonlySet<NodeId> {
    const { clock, node } = this.#context;
    const since = clock.now() - node.timing.electionTimeoutMs; // older reports are outdated
    return new Set([...this.#full].filter(([, { at }]) => at > since).map(([id]) => id));
  }

  /**
   * Whether to send `peer` the snapshot that Raft asks for. A peer with a full disk applies entries
   * without storing them, so its state can be ahead of its log. Such a peer needs a snapshot only
   * if the leader no longer has the entries after the peer's applied index.
   */
  needsSnapshot(peer: NodeId): boolean {
    const report = this.fullPeers.has(peer) ? this.#full.get(peer) : undefined;
    return report === undefined || this.#context.raft.termAt(report.applied) === undefined;
  }

  /** Why this leader cannot commit anything because of full disks, or null. */
  get refusal(): string | null {
    if (this.#context.space.isFull) return "the leader's disk is full";
    if (this.#full.size === 0) return null;
    const full = this.#preventingMajority(this.fullPeers);
    if (full === null) return null;
    return `${disksOf(full)} full, which leaves no majority to store a write`;
  }

  /** Whether some other node has reported that it has little room. */
  get hasReports(): boolean {
    return this.#rooms.size > 0;
  }

  /** The voters that lack room for `bytes`, or null if a majority can store the write anyway. */
  lacking(bytes: number): NodeId[] | null {
    return this.#preventingMajority(this.#withoutRoom(bytes));
  }

  /** Subtracts a write from the room that the other nodes have reported. */
  take(bytes: number): void {
    for (const room of this.#rooms.values()) room.bytes -= bytes;
  }

  /**
   * Called at each tick while this leader has no room. Transfers leadership if a majority has room,
   * but only after a delay. The delay lets a checkpoint free space, and lets a newly elected leader
   * receive the other nodes' reports of their room.
   */
  #handOverToRoom(): void {
    const { clock, node, raft } = this.#context;
    const lowMs = clock.now() - (this.#lowLeaderSince ??= clock.now());
    if (lowMs < LOW_SHARE_OF_TIMEOUT * node.timing.electionTimeoutMs) return;
    if (this.lacking(0) === null) raft.transfer(this.#withoutRoom(0));
  }

  /** The nodes that cannot store `bytes` without using their reserve. This node may be one. */
  #withoutRoom(bytes: number): ReadonlySet<NodeId> {
    const { clock, node, self, space } = this.#context;
    const since = clock.now() - node.timing.electionTimeoutMs;
    for (const [id, { at }] of this.#rooms) if (at <= since) this.#rooms.delete(id);
    const tooSmall = this.#rooms.entries().filter(([, room]) => !fits(bytes, room.bytes));
    const low = tooSmall.map(([id]) => id);
    return new Set([...this.fullPeers, ...low, ...space.lacks(bytes) ? [self] : []]);
  }

  /**
   * Returns the voters that lack disk room, if no majority is reachable without them. Returns null
   * if a majority is reachable without them, or if all voters have room.
   */
  #preventingMajority(withoutRoom: ReadonlySet<NodeId>): NodeId[] | null {
    const { raft, links, self } = this.#context;
    const voters = raft.membership.voters.map(({ id }) => id);
    const lacking = voters.filter((id) => withoutRoom.has(id));
    const able = voters.filter((id) => !withoutRoom.has(id) && (id === self || links.isUp(id)));
    return lacking.length === 0 || able.length >= majority(voters.length) ? null : lacking;
  }

  /**
   * Called when full disks block writes. Gives up leadership in two cases, chosen to keep reads
   * working. (A leader serves reads only after committing an entry of its own term.)
   *
   * Case 1: this leader's disk is full, and its whole log is committed. Uncommitted entries would
   * block the successor's reads until a majority had found space for them.
   *
   * Case 2: this leader has committed nothing in its term, and has waited an election timeout. A
   * successor with a shorter log has less to replicate, so it may be able to commit.
   */
  #handOver(): void {
    const { clock, raft, node } = this.#context;
    const { commit, last, term } = raft.status;
    if (commit === last.index) {
      if (this.#context.space.isFull) raft.transfer(this.fullPeers);
    } else if (raft.termAt(commit) !== term) {
      if (this.#stuck?.term !== term) this.#stuck = { term, since: clock.now() };
      else if (clock.now() - this.#stuck.since > node.timing.electionTimeoutMs) {
        this.#stuck = null;
        raft.giveWay();
      }
    }
  }
}

export function disksOf(ids: readonly NodeId[]): string {
  return ids.length === 1 ? `the disk of ${ids[0]} is` : `the disks of ${ids.join(", ")} are`;
}
