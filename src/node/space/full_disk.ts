/**
 * What a node does when its own disk is full or low.
 *
 * A node with a full disk adds no commands to its log, but still applies committed ones, which a
 * majority has stored. For this it tells the leader which entry it has applied last, and the leader
 * sends the next ones. So reads continue, and no unstored entries pile up in memory. Only their
 * values stay there, up to a limit. When there is space again, the log continues where it ended.
 *
 * A disk is usually low before it is full (`budget.ts`). A follower with a low disk still stores
 * the leader's entries.
 *
 * A node with little room or none tells the leader (`cluster_room.ts`).
 */

import type { Index } from "../../raft/mod.ts";
import { fromDiskError, type StorageError } from "../../storage/mod.ts";
import type { Applier } from "../core/applier.ts";
import type { NodeContext } from "../core/context.ts";
import { encodeNotice } from "../core/peer_notices.ts";
import { REPORTED_ROOM_BYTES_MAX } from "./budget.ts";
import type { DiskSpace } from "./space.ts";

type Context = NodeContext & { readonly applier: Applier; readonly space: DiskSpace };

type OfferedSnapshot = { readonly index: Index; readonly bytes: number };

const RETRY_MS = 1_000;

export class FullDiskHandler {
  readonly #context: Context;
  #retryAt = 0;
  /** The latest snapshot that did not fit. The disk stays "full" until it has room for one. */
  #snapshot: OfferedSnapshot | undefined;
  /** The applied index that this node has reported last. */
  #reported: Index | null = null;
  #hasReportedRoom = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Records that the disk had no space for the log, or for `snapshot`. */
  becameFull(error: StorageError, snapshot = this.#snapshot): void {
    const { clock, space } = this.#context;
    // The first retry is at the next tick if shrinking the spare file can make room.
    this.#retryAt = clock.now() + (space.hasSpare && !space.isFull ? 0 : RETRY_MS);
    space.becameFull(error);
    this.#snapshot = snapshot;
    this.#report();
  }

  /** Records the snapshot that the leader offers now, in place of one that did not fit. */
  offered(snapshot: OfferedSnapshot): void {
    this.#snapshot &&= snapshot;
  }

  /**
   * Estimates the space needed for the snapshot that did not fit. The offered size may be outdated,
   * because the leader makes no new offer while this node applies entries from memory. So once the
   * state has caught up with that snapshot, the state's own size can lower the estimate.
   */
  get #snapshotBytes(): number {
    const { index = 0, bytes = 0 } = this.#snapshot ?? {};
    const { applied, dataBytes, checkpointBytes } = this.#context.state();
    const canStoreState = applied >= index && this.#context.applier.checkpointRef !== null;
    if (canStoreState) return Math.min(bytes, checkpointBytes);
    return applied > index && 2 * dataBytes < bytes ? 2 * dataBytes : bytes;
  }

  /** Records that the disk has space again, and tells the leader. */
  gotSpace(): void {
    const { directory, space } = this.#context;
    space.gotSpace();
    this.#snapshot = undefined;
    directory.values.retry();
    this.#report();
  }

  /** With a full disk, asks the leader for committed entries, and looks for free space. */
  tick(): void {
    const { clock, directory, raft, space } = this.#context;
    const { obstacle } = directory.values;
    if (obstacle?.code === "full" && !space.isFull) this.becameFull(fromDiskError(obstacle));
    if (space.isFull || this.#hasLittleRoom || this.#hasReportedRoom) this.#report();
    if (!space.isFull || clock.now() < this.#retryAt) return;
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
    const { applier: { reaches: applied }, space } = this.#context;
    if (space.isFull && (applied !== this.#reported || wanted > applied)) this.#report();
  }

  get #hasLittleRoom(): boolean {
    const { hasReserve, roomBytes } = this.#context.space;
    return hasReserve && roomBytes < REPORTED_ROOM_BYTES_MAX;
  }

  #report(): void {
    const { self: id, raft, links, space, applier: { reaches: applied } } = this.#context;
    const { leader, last: { index: lastIndex } } = raft.status;
    this.#reported = applied;
    this.#hasReportedRoom = this.#hasLittleRoom && !space.isFull;
    if (leader === null || leader === id) return;
    const room = this.#hasReportedRoom && { roomBytes: space.isLow ? 0 : space.roomBytes };
    const notice = encodeNotice("diskReport", {
      id,
      diskFull: space.isFull,
      applied,
      lastIndex,
      ...room,
    });
    links.send(leader, notice);
  }
}
