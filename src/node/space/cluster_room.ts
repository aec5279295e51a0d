/**
 * What a leader does when its own disk or those of other nodes are full or low.
 *
 * The leader sends committed entries to nodes that cannot store them, and hands over to a node with
 * room. Nodes with little room report how much they have. The leader subtracts each write from
 * that, so that it can refuse writes (`admission/`) before their disks fill.
 */

import { type Index, majority, type NodeId, type Term } from "../../raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { NoticeBody } from "../core/peer_notices.ts";
import { fits } from "./budget.ts";
import type { BytesInFlight } from "./in_flight.ts";
import type { DiskSpace } from "./space.ts";

type Context = NodeContext & { readonly space: DiskSpace; readonly inFlight: BytesInFlight };

const LOW_SHARE_OF_TIMEOUT = 1 / 4;

export class ClusterRoom {
  readonly #context: Context;
  /** Other nodes with full disks: the time of the last report, and the applied index in it. */
  readonly #full = new Map<NodeId, { readonly at: number; readonly applied: Index }>();
  /** Other nodes with little room: the time of the last report, and what is left of that room. */
  readonly #rooms = new Map<NodeId, { readonly at: number; bytes: number }>();
  /** The term in which this leader has not been able to commit any entry, and since when. */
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
   * Records a peer's report about its disk, and sends a full one the committed entries it lacks.
   */
  onReport(from: NodeId, { diskFull, roomBytes, applied, lastIndex }: NoticeBody): void {
    const { clock, inFlight } = this.#context;
    const comingBytes = inFlight.after(typeof applied === "number" ? applied : 0);
    if (typeof roomBytes !== "number") this.#rooms.delete(from);
    else this.#rooms.set(from, { at: clock.now(), bytes: roomBytes - comingBytes });
    if (diskFull !== true || !Number.isSafeInteger(applied)) return void this.#full.delete(from);
    this.#full.set(from, { at: clock.now(), applied: applied as Index });
    // The peer repeats its report at every tick. Answering on a busy link would queue duplicates.
    if (!this.#context.links.isBusy(from)) this.#context.raft.sendCommitted(from, applied as Index);
    if (Number.isSafeInteger(lastIndex)) this.#context.raft.endsAt(from, lastIndex as Index);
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
   * Transfers leadership away from a low disk if a majority has room. The leader waits first,
   * because a checkpoint often makes room. Also, if it was just elected, the other nodes have not
   * reported their room yet.
   */
  #handOverToRoom(): void {
    const { clock, node, raft } = this.#context;
    const lowMs = clock.now() - (this.#lowLeaderSince ??= clock.now());
    if (lowMs < LOW_SHARE_OF_TIMEOUT * node.timing.electionTimeoutMs) return;
    if (this.lacking(0) === null) raft.transfer(this.#withoutRoom(0));
  }

  /** The nodes that have no room for `bytes` besides their reserve, including this one. */
  #withoutRoom(bytes: number): ReadonlySet<NodeId> {
    const { clock, node, self, space } = this.#context;
    const since = clock.now() - node.timing.electionTimeoutMs;
    for (const [id, { at }] of this.#rooms) if (at <= since) this.#rooms.delete(id);
    const tooSmall = this.#rooms.entries().filter(([, room]) => !fits(bytes, room.bytes));
    const low = tooSmall.map(([id]) => id);
    return new Set([...this.fullPeers, ...low, ...space.lacks(bytes) ? [self] : []]);
  }

  /** The voters in `withoutRoom`, or null if there are none or a reachable majority has room. */
  #preventingMajority(withoutRoom: ReadonlySet<NodeId>): NodeId[] | null {
    const { raft, links, self } = this.#context;
    const voters = raft.membership.voters.map(({ id }) => id);
    const lacking = voters.filter((id) => withoutRoom.has(id));
    const able = voters.filter((id) => !withoutRoom.has(id) && (id === self || links.isUp(id)));
    return lacking.length === 0 || able.length >= majority(voters.length) ? null : lacking;
  }

  /**
   * Gives up leadership when full disks block writes. Reads work only once a leader has committed
   * an entry of its own term, which leads to two rules.
   *
   * A leader with a full disk hands over only if its whole log is committed. Otherwise its
   * successor could serve no reads until a majority had found space for the uncommitted entries.
   *
   * A leader that has committed nothing in its term gives way after an election timeout. A node
   * with a shorter log has less to replicate, so it may succeed.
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
