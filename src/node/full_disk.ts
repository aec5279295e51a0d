/**
 * What changes when the disk of this node or of other nodes is full.
 *
 * A node with a full disk adds no commands to its log, but still applies committed ones, which a
 * majority has stored. For this it tells the leader which entry it has applied last, and the leader
 * sends the next ones. So reads continue, and entries that cannot be stored use no memory; their
 * values do, up to a limit. When there is space again, the log continues where it ended.
 *
 * Usually a node becomes low before that (`disk_space.ts`). It then still stores what a leader sends.
 * Without a majority that has room, the leader accepts only commands that write no values. So that
 * it refuses in time, nodes with little room report how much, and the leader subtracts each write.
 *
 * A node reports about its disk in a status reply without a request. Older versions ignore it.
 */

import { decodeCommand, writesValues } from "../kv/mod.ts";
import { type Entry, type Index, majority, type NodeId, type Term } from "../raft/mod.ts";
import { describeStorageError, fromDiskError, type StorageError } from "../storage/mod.ts";
import type { NodeStatus } from "../wire/mod.ts";
import type { Applier } from "./applier.ts";
import { decodeStatus, encodeStatus } from "./cluster_view.ts";
import type { NodeContext } from "./context.ts";
import { COPIES, type DiskSpace } from "./disk_space.ts";

type Context = NodeContext & {
  readonly applier: Applier;
  readonly space: DiskSpace;
  readonly writes: { readonly proposedBytes: number };
  readonly cleaner: { readonly isRunning: boolean; readonly cleanedFiles: number };
  readonly snapshots: { readonly canFreeLog: boolean; readonly isFreeing: boolean };
};

type DiskReport = Partial<NodeStatus> & { readonly roomBytes?: number };

type OfferedSnapshot = { readonly index: Index; readonly bytes: number };

/** The message id of status replies that a node sends unasked. No request has this id. */
export const UNREQUESTED_STATUS_ID = 0;

const RETRY_MS = 1_000;
const DEFER_MS_MAX = 4_000;
const LOW_SHARE_OF_TIMEOUT = 1 / 4;
/** More room than this is not reported, because no burst of writes can use it up between reports. */
const REPORTED_ROOM_BYTES_MAX = 256 * 1024 * 1024;

export class FullDiskHandler {
  readonly #context: Context;
  #isFull = false;
  #retryAt = 0;
  /** The latest snapshot that did not fit. The disk stays "full" until it has room for one. */
  #snapshot: OfferedSnapshot | undefined;
  /** The term in which this leader has not been able to commit any entry, and since when. */
  #stuck: { readonly term: Term; readonly since: number } | null = null;
  /** The applied index that this node has reported last. */
  #reported: Index | null = null;
  /** Other nodes with full disks: the time of the last report, and the applied index in it. */
  readonly #others = new Map<NodeId, { readonly at: number; readonly applied: Index }>();
  /** Other nodes with little room: the time of the last report, and what is left of that room. */
  readonly #rooms = new Map<NodeId, { readonly at: number; bytes: number }>();
  #hasReportedRoom = false;
  /** Since when entries are deferred, and how many files had been cleaned by then. */
  #deferring: { readonly since: number; readonly cleanedFiles: number } | null = null;
  #lowLeaderSince: number | null = null;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Whether this node cannot store commands. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** Records that the disk had no space for the log, or for `snapshot`. */
  becameFull(error: StorageError, snapshot = this.#snapshot): void {
    const { clock, log, space } = this.#context;
    if (!this.#isFull) log.error("disk full", { reason: describeStorageError(error) });
    // The spare file can make room at the next tick.
    this.#retryAt = clock.now() + (space.hasSpare && !this.#isFull ? 0 : RETRY_MS);
    this.#isFull = true;
    this.#snapshot = snapshot;
    this.#report();
  }

  /** Records the snapshot that the leader offers now, in place of one that did not fit. */
  offered(snapshot: OfferedSnapshot): void {
    this.#snapshot &&= snapshot;
  }

  /** A node that follows the leader is offered no snapshot, but its own state tells the size. */
  get #snapshotBytes(): number {
    const { index = 0, bytes = 0 } = this.#snapshot ?? {};
    const { applied, dataBytes, checkpointBytes } = this.#context.state();
    const canStoreState = applied >= index && this.#context.applier.checkpointRef !== null;
    if (canStoreState) return Math.min(bytes, checkpointBytes);
    return applied > index && 2 * dataBytes < bytes ? 2 * dataBytes : bytes;
  }

  /** Records that the disk has space again, and tells the leader. */
  gotSpace(): void {
    const { directory, log, space } = this.#context;
    space.measure();
    this.#isFull = false;
    this.#snapshot = undefined;
    directory.values.retry();
    // Otherwise `DiskSpace` says so, when there is room for values too.
    if (!space.isLow) log.info("disk has space again");
    this.#report();
  }

  /** With a full disk, asks the leader for committed entries, and looks for free space. */
  tick(): void {
    const { obstacle } = this.#context.directory.values;
    if (obstacle?.code === "full" && !this.#isFull) this.becameFull(fromDiskError(obstacle));
    const { clock, directory, raft, space } = this.#context;
    if (raft.role !== "leader" || !space.isLow) this.#lowLeaderSince = null;
    if (raft.role === "leader" && this.refusal !== null) this.#handOver();
    else if (raft.role === "leader" && space.isLow) this.#handOverToRoom();
    if (this.#isFull || this.#hasLittleRoom || this.#hasReportedRoom) this.#report();
    if (!this.#isFull || clock.now() < this.#retryAt) return;
    this.#retryAt = clock.now() + RETRY_MS;
    const valueBytes = directory.values.isFull ? directory.values.unwrittenBytes : 0;
    const neededBytes = Math.max(this.#snapshotBytes, raft.unwrittenBytes);
    space.claim(neededBytes, { isRefused: true });
    directory.wal.retry(neededBytes + valueBytes);
  }

  /**
   * With a full disk, asks the leader for more entries at once if the last ones were applied, or if
   * a read waits for the index `wanted`.
   */
  applied(wanted: Index): void {
    const { reaches: applied } = this.#context.applier;
    if (this.#isFull && (applied !== this.#reported || wanted > applied)) this.#report();
  }

  /** Records a peer's report about its disk, and sends a full one the committed entries it lacks. */
  onStatus(from: NodeId, bytes: Uint8Array): void {
    const { clock, writes } = this.#context;
    const { diskFull, roomBytes, applied, lastIndex }: DiskReport = decodeStatus(bytes) ?? {};
    const comingBytes = COPIES * writes.proposedBytes;
    if (typeof roomBytes !== "number") this.#rooms.delete(from);
    else this.#rooms.set(from, { at: clock.now(), bytes: roomBytes - comingBytes });
    if (diskFull !== true || !Number.isSafeInteger(applied)) return void this.#others.delete(from);
    this.#others.set(from, { at: clock.now(), applied: applied as Index });
    // The peer asks at every tick, so a busy link is skipped, or duplicates would pile up.
    if (!this.#context.links.isBusy(from)) this.#context.raft.sendCommitted(from, applied as Index);
    if (Number.isSafeInteger(lastIndex)) this.#context.raft.endsAt(from, lastIndex as Index);
  }

  /** The other nodes with full disks, as far as this node knows. */
  get others(): ReadonlySet<NodeId> {
    const { clock, node } = this.#context;
    const since = clock.now() - node.timing.electionTimeoutMs; // older reports are outdated
    return new Set([...this.#others].filter(([, { at }]) => at > since).map(([id]) => id));
  }

  /**
   * Whether to send `peer` a snapshot. With a full disk it cannot store one, and needs it only if
   * the log no longer contains the entries after its state.
   */
  needsSnapshot(peer: NodeId): boolean {
    const report = this.others.has(peer) ? this.#others.get(peer) : undefined;
    return report === undefined || this.#context.raft.termAt(report.applied) === undefined;
  }

  /** Why this leader cannot commit anything because of full disks, or null. */
  get refusal(): string | null {
    if (this.#isFull) return "the leader's disk is full";
    if (this.#others.size === 0) return null;
    const full = this.#preventingMajority(this.others);
    if (full === null) return null;
    return `the disks of ${full.join(", ")} are full, which leaves no majority to store a write`;
  }

  /** Takes room for the values of `command`, or says why this leader must refuse it. */
  admit(command: Uint8Array): string | null {
    const { raft, space } = this.#context;
    if (raft.role !== "leader" || this.refusal !== null) return null;
    const lacking = this.#rooms.size === 0 ? null : this.#lacking;
    if (lacking === null && space.admit(command.length)) {
      for (const room of this.#rooms.values()) room.bytes -= COPIES * command.length;
      return null;
    }
    if (!hasValues({ kind: "command", payload: command })) return null;
    const disks = space.isLow ? "the leader's disk is" : `the disks of ${lacking?.join(", ")} are`;
    return `${disks} full, but deletes still work, and free space`;
  }

  /**
   * Whether this follower leaves `entries` for later. A low one first frees what it can, because
   * nodes that have already done so would otherwise fill its reserve. The wait ends when cleaning
   * makes no progress, since a checkpoint may need entries to be committed.
   */
  defers(entries: readonly Entry[]): boolean {
    const { cleaner, clock, snapshots, space } = this.#context;
    const bytes = entries.reduce((sum, one) => sum + one.payload.length, 0);
    if (space.admit(bytes) || !(cleaner.isRunning || snapshots.isFreeing)) {
      this.#deferring = null;
      return false;
    }
    if (!snapshots.canFreeLog && !entries.some(hasValues)) return false;
    const { cleanedFiles } = cleaner;
    if (this.#deferring?.cleanedFiles !== cleanedFiles) {
      this.#deferring = { since: clock.now(), cleanedFiles };
    }
    return clock.now() - this.#deferring.since < DEFER_MS_MAX;
  }

  /**
   * A low leader hands over if a majority has room. It waits first, because a checkpoint often makes
   * room, and because a new leader has not yet heard which other nodes are low.
   */
  #handOverToRoom(): void {
    const { clock, node, raft } = this.#context;
    const lowMs = clock.now() - (this.#lowLeaderSince ??= clock.now());
    if (lowMs < LOW_SHARE_OF_TIMEOUT * node.timing.electionTimeoutMs) return;
    if (this.#lacking === null) raft.transfer(this.#withoutRoom);
  }

  /** The nodes that are full or low, including this one. */
  get #withoutRoom(): ReadonlySet<NodeId> {
    const { clock, node, self, space } = this.#context;
    const since = clock.now() - node.timing.electionTimeoutMs;
    for (const [id, { at }] of this.#rooms) if (at <= since) this.#rooms.delete(id);
    const low = this.#rooms.entries().filter(([, { bytes }]) => bytes <= 0).map(([id]) => id);
    return new Set([...this.others, ...low, ...space.isLow ? [self] : []]);
  }

  get #lacking(): NodeId[] | null {
    return this.#preventingMajority(this.#withoutRoom);
  }

  /** The voters in `withoutRoom`, if the other reachable ones are no majority; otherwise null. */
  #preventingMajority(withoutRoom: ReadonlySet<NodeId>): NodeId[] | null {
    const { raft, links, self } = this.#context;
    const voters = raft.membership.voters.map(({ id }) => id);
    const lacking = voters.filter((id) => withoutRoom.has(id));
    const able = voters.filter((id) => !withoutRoom.has(id) && (id === self || links.isUp(id)));
    return lacking.length === 0 || able.length >= majority(voters.length) ? null : lacking;
  }

  /**
   * Hands leadership to a node with free space, but only when all entries are committed. The first
   * entry of the next term comes after them, and until a majority has stored that, nobody can read.
   * A leader that cannot commit its entries steps down after a while, because a node with fewer
   * entries in its log may be able to commit them.
   */
  #handOver(): void {
    const { clock, raft, node } = this.#context;
    const { commit, last, term } = raft.status;
    if (commit === last.index) {
      if (this.#isFull) raft.transfer(this.others);
    } else if (raft.termAt(commit) !== term) {
      if (this.#stuck?.term !== term) this.#stuck = { term, since: clock.now() };
      else if (clock.now() - this.#stuck.since > node.timing.electionTimeoutMs) {
        this.#stuck = null;
        raft.giveWay();
      }
    }
  }

  get #hasLittleRoom(): boolean {
    const { hasReserve, roomBytes } = this.#context.space;
    return hasReserve && roomBytes < REPORTED_ROOM_BYTES_MAX;
  }

  #report(): void {
    const { self: id, raft, links, space, applier: { reaches: applied } } = this.#context;
    const { leader, last: { index: lastIndex } } = raft.status;
    this.#reported = applied;
    this.#hasReportedRoom = this.#hasLittleRoom && !this.#isFull;
    if (leader === null || leader === id) return;
    const room = this.#hasReportedRoom && { roomBytes: space.isLow ? 0 : space.roomBytes };
    const status = encodeStatus({ id, diskFull: this.#isFull, applied, lastIndex, ...room });
    links.send(leader, { kind: "statusReply", id: UNREQUESTED_STATUS_ID, status });
  }
}

function hasValues({ kind, payload }: Pick<Entry, "kind" | "payload">): boolean {
  if (kind !== "command") return false;
  const decoded = decodeCommand(payload);
  return !decoded.ok || writesValues(decoded.value);
}
