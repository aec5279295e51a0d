/**
 * What happens as a disk fills.
 *
 * Freeing space takes space: deletes go into the log, cleaning copies values, and files are
 * released only by a new checkpoint. So values never get the last part of the disk. That part is
 * the **reserve**, and the spare file (`storage/files/spare.ts`) keeps other programs from taking
 * it. What is free beyond the reserve is the **room**. As the room shrinks:
 *
 * 1. Below `historyRoomBytes`, the oldest history is dropped (`history/limits.ts`). If that is not
 *    enough, the files of deleted data are cleaned too, although that ends the undo of the delete.
 * 2. Below `REPORTED_ROOM_BYTES_MAX`, a follower reports its room at each tick, and the leader
 *    refuses a write for which no majority has room (`admission/leader.ts`).
 * 3. Below twice the size of the log, a checkpoint replaces the log and the previous snapshot. The
 *    log then waits only briefly for the continuous backup (`snapshots/retention_rules.ts`).
 * 4. Below the size of the reserve, the disk is **tight**. No previous snapshot is kept, however
 *    small, and files with few dead values are cleaned too.
 * 5. Without room, the disk is **low**. A leader transfers leadership if a majority has room, and
 *    accepts only commands without values, such as deletes (`admission/reserve.ts`). A follower
 *    first frees what it can, and then stores entries in its reserve (`admission/follower.ts`).
 * 6. When a disk write fails for lack of space, the disk is **full**. The spare file is released in
 *    steps. Meanwhile the node stores no commands, but applies them from memory and answers reads
 *    (`full_disk.ts`). A leader transfers leadership once its log is committed (`cluster_room.ts`).
 * 7. If a follower's disk cannot hold both its stored state and the newer state in its memory, the
 *    follower deletes the outdated values (`maintenance/replaced_values.ts`).
 *
 * Steps 1 to 4 have independent thresholds, so they may begin in another order. A client whose
 * write is refused in step 2, 5 or 6 gets the error `diskFull`.
 *
 * Each step ends by itself when there is room again. A node that stores less than
 * `STORED_BYTES_MIN` is never tight or low.
 */

const MIB = 1024 * 1024;
/**
 * A node keeps no reserve while its log and value files total less than this. The reserve exists to
 * help free space, and would occupy more than there is to free.
 */
const STORED_BYTES_MIN = 4 * MIB;
/**
 * The reserve includes this multiple of a checkpoint's size: 1 for writing the next checkpoint, and
 * 0.25 for the delete commands that are logged before it.
 */
export const RESERVE_TO_CHECKPOINT = 1.25;
/**
 * A margin between the room and the reserve. A write may exceed the remaining room by this much
 * without using the reserve.
 */
const MARGIN_BYTES = 2 * MIB;
/**
 * After running out of room, a node accepts values again only above this much room. That keeps it
 * from flapping between accepting and refusing.
 */
const RESUME_BYTES = MIB;
const BURST = { shareOfDisk: 1 / 10, bytesMax: 2048 * MIB };
/**
 * A follower reports its room to the leader only when it has less than this. With more, no burst of
 * writes can fill its disk before the next report is due.
 */
export const REPORTED_ROOM_BYTES_MAX = 256 * MIB;
/** Each value takes disk space twice: in the log and in a value file. */
export const COPIES = 2;
/**
 * Each byte of a result stored under an idempotency key costs this many bytes of room. It takes one
 * byte in the current checkpoint, and the rest in the reserve for the next checkpoint.
 */
export const REMEMBERED_COPIES = 1 + RESERVE_TO_CHECKPOINT;

export type DiskSizes = {
  readonly hasReserve: boolean;
  /** The free space that the operating system reports, minus the bytes waiting to be written. */
  readonly freeBytes: number;
  readonly spareBytes: number;
  /** The size of the log and the value files, including the bytes waiting to be written. */
  readonly storedBytes: number;
  readonly checkpointBytes: number;
  /** The most bytes of live values that the cleaner must copy to free one value file. */
  readonly copiedBytesMax: number;
};

export type DiskBudget = {
  readonly hasReserve: boolean;
  /** The free space together with the spare file. */
  readonly usableBytes: number;
  /** The size that the spare file should have. */
  readonly reserveBytes: number;
  /** The usable space beyond the reserve. Negative if a part of the reserve is in use. */
  readonly roomBytes: number;
  readonly isLow: boolean;
};

export const UNMEASURED: DiskBudget = {
  hasReserve: false,
  usableBytes: Infinity,
  reserveBytes: 0,
  roomBytes: Infinity,
  isLow: false,
};

export function computeBudget(sizes: DiskSizes, before: Pick<DiskBudget, "isLow">): DiskBudget {
  const { hasReserve, freeBytes, checkpointBytes, copiedBytesMax } = sizes;
  const usableBytes = freeBytes + sizes.spareBytes;
  if (!hasReserve) return { ...UNMEASURED, usableBytes, roomBytes: freeBytes };
  const neededBytes = RESERVE_TO_CHECKPOINT * checkpointBytes + copiedBytesMax + MIB;
  const roomBytes = usableBytes - neededBytes - MARGIN_BYTES;
  const exemptBytes = STORED_BYTES_MIN - sizes.storedBytes;
  if (exemptBytes > 0) {
    return { ...UNMEASURED, hasReserve, usableBytes, roomBytes: Math.max(roomBytes, exemptBytes) };
  }
  const reserveBytes = Math.ceil(neededBytes / MIB) * MIB;
  const isLow = roomBytes <= (before.isLow ? RESUME_BYTES : 0);
  return { hasReserve, usableBytes, reserveBytes, roomBytes, isLow };
}

/** Whether a node with `roomBytes` can store `bytes` without using its reserve. */
export function fits(bytes: number, roomBytes: number): boolean {
  return roomBytes > 0 && bytes <= roomBytes + MARGIN_BYTES;
}

/**
 * The free space to keep for a burst of writes. With less, the node drops its oldest history. The
 * size of one value file is added, because space is freed only in whole files.
 */
export function historyRoomBytes(diskBytes: number | undefined, fileBytes: number): number {
  return diskBytes ? Math.min(BURST.bytesMax, BURST.shareOfDisk * diskBytes) + fileBytes : 0;
}
