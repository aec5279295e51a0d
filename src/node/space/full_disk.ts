/**
 * What a node does when its own disk is full or low.
 *
 * A node with a full disk adds no commands to its log, but still applies committed ones, which a
 * majority has stored. For this it tells the leader which entry it has applied last, and the leader
 * sends the next ones. So reads continue, and entries that cannot be stored use no memory; their
 * values do, up to a limit. When there is space again, the log continues where it ended.
 *
 * Usually a node becomes low before that (`space.ts`). It then still stores what a leader sends.
 *
 * A node with little room or none tells the leader (`cluster_room.ts`), in a status reply without a
 * request. Older versions ignore it.
 */

import { decodeCommand, writesValues } from "../../kv/mod.ts";
import type { Entry, Index } from "../../raft/mod.ts";
import { describeStorageError, fromDiskError, type StorageError } from "../../storage/mod.ts";
import type { NodeStatus } from "../../wire/mod.ts";
import type { Applier } from "../core/applier.ts";
import { encodeStatus } from "../core/cluster_view.ts";
import type { NodeContext } from "../core/context.ts";
import { COPIES, type DiskSpace } from "./space.ts";

type Context = NodeContext & {
  readonly applier: Applier;
  readonly space: DiskSpace;
  readonly cleaner: { readonly isRunning: boolean; readonly cleanedFiles: number };
  readonly retention: { readonly canFreeLog: boolean; readonly isFreeing: boolean };
};

export type DiskReport = Partial<NodeStatus> & { readonly roomBytes?: number };

type OfferedSnapshot = { readonly index: Index; readonly bytes: number };

/** The message id of status replies that a node sends unasked. No request has this id. */
export const UNREQUESTED_STATUS_ID = 0;

const RETRY_MS = 1_000;
const DEFER_MS_MAX = 4_000;
/** More room than this is not reported, because no burst of writes can use it up between reports. */
export const REPORTED_ROOM_BYTES_MAX = 256 * 1024 * 1024;

export class FullDiskHandler {
  readonly #context: Context;
  #isFull = false;
  #retryAt = 0;
  /** The latest snapshot that did not fit. The disk stays "full" until it has room for one. */
  #snapshot: OfferedSnapshot | undefined;
  /** The applied index that this node has reported last. */
  #reported: Index | null = null;
  #hasReportedRoom = false;
  /** Since when entries are deferred, and how many files had been cleaned by then. */
  #deferring: { readonly since: number; readonly cleanedFiles: number } | null = null;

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

  /**
   * Whether this follower leaves `entries` for later. A low one first frees what it can, because
   * nodes that have already done so would otherwise fill its reserve. The wait ends when cleaning
   * makes no progress, since a checkpoint may need entries to be committed.
   */
  defers(entries: readonly Entry[]): boolean {
    const { cleaner, clock, retention, space } = this.#context;
    const bytes = entries.reduce((sum, one) => sum + one.payload.length, 0);
    if (space.admit(COPIES * bytes) || !(cleaner.isRunning || retention.isFreeing)) {
      this.#deferring = null;
      return false;
    }
    if (!retention.canFreeLog && !entries.some(hasValues)) return false;
    const { cleanedFiles } = cleaner;
    if (this.#deferring?.cleanedFiles !== cleanedFiles) {
      this.#deferring = { since: clock.now(), cleanedFiles };
    }
    return clock.now() - this.#deferring.since < DEFER_MS_MAX;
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

export function hasValues({ kind, payload }: Pick<Entry, "kind" | "payload">): boolean {
  if (kind !== "command") return false;
  const decoded = decodeCommand(payload);
  return !decoded.ok || writesValues(decoded.value);
}
