/**
 * What a node does when its own disk is full or low.
 *
 * A node with a full disk adds no commands to its log, but keeps applying committed ones, so that
 * it can still serve reads. It reports its applied index, and the leader replies with the next
 * entries. The new values stay in memory, and applying pauses if they grow too large. When there
 * is space again, the log continues where it ended.
 *
 * A disk is usually low before it is full (`budget.ts`). A follower with a low disk still stores
 * the leader's entries. It also reports its room to the leader (`cluster_room.ts`).
 */

import type { Index } from "../../consensus/raft/mod.ts";
import { fromDiskError, type StorageError } from "../../storage/mod.ts";
import type { Applier } from "../core/applier.ts";
import type { NodeContext } from "../core/context.ts";
import { REPORTED_ROOM_BYTES_MAX } from "./budget.ts";
import type { DiskSpace } from "./space.ts";

type Context = NodeContext & { readonly applier: Applier; readonly space: DiskSpace };

type OfferedSnapshot = { readonly index: Index; readonly bytes: number };

const RETRY_MS = 1_000;

export class FullDiskHandler {
  readonly #context: Context;
  #retryAt = 0;
  /**
   * The last snapshot from the leader that did not fit on the disk. The disk counts as full until
   * there is enough space to store a snapshot.
   */
  #snapshot: OfferedSnapshot | undefined;
  /** The applied index in this node's last disk report to the leader. */
  #reported: Index | null = null;
  #hasReportedRoom = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Called when writing the log, a value file or the leader's `snapshot` fails for lack of space.
   */
  becameFull(error: StorageError, snapshot = this.#snapshot): void {
    const { clock, space } = this.#context;
    // The first retry is at the next tick if shrinking the spare file can make room.
    this.#retryAt = clock.now() + (space.hasSpare && !space.isFull ? 0 : RETRY_MS);
    space.becameFull(error);
    this.#snapshot = snapshot;
    this.#report();
  }

  /**
   * Called when the leader offers a snapshot while the disk is full. If this node is waiting for
   * space for an earlier snapshot, it now waits for space for this one instead.
   */
  offered(snapshot: OfferedSnapshot): void {
    this.#snapshot &&= snapshot;
  }

  /**
   * Estimates the free space needed to retry a snapshot that did not fit. This is at most the size
   * that the leader announced. It can be less once this node has applied the snapshot's entries
   * from memory: a checkpoint may then be enough, or later deletes may have shrunk the data.
   */
  get #snapshotBytes(): number {
    const { index = 0, bytes = 0 } = this.#snapshot ?? {};
    const { applied, dataBytes, checkpointBytes } = this.#context.state();
    const canStoreState = applied >= index && this.#context.applier.checkpointRef !== null;
    if (canStoreState) return Math.min(bytes, checkpointBytes);
    return applied > index && 2 * dataBytes < bytes ? 2 * dataBytes : bytes;
  }

  /** Called when the full disk has space again. Resumes writing values, and tells the leader. */
  gotSpace(): void {
    const { directory, space } = this.#context;
    space.gotSpace();
    this.#snapshot = undefined;
    directory.values.retry();
    this.#report();
  }

  /**
   * Reports a full or nearly full disk to the leader. While the disk is full, also shrinks the
   * spare file every `RETRY_MS`, and checks whether writing can resume.
   */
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
   * Called when the node has applied all entries that it can. If the disk is full, the leader sends
   * more entries only in reply to a disk report. So report at once if the applied index has
   * advanced, or if a read is waiting for a later index (`wanted`).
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
    links.send(leader, { kind: "diskReport", diskFull: space.isFull, applied, lastIndex, ...room });
  }
}
