/**
 * What keeps the log from being deleted. A part of the log stays as long as one of these needs it:
 *
 * 1. **The next start** needs all entries after the snapshot to which the durable log refers.
 *    Storage never deletes those (invariant W5). `plan.ts` decides when the next snapshot is taken.
 * 2. **The fallback** is the snapshot before the newest, with the log between the two. A node
 *    starts from it if the newest one is damaged. It goes early if `keepsFallback` says so, for an
 *    erasure, or with a damaged segment, but only just after the newest snapshot file was read
 *    and found sound. Its value files are not read for this.
 * 3. **The continuous backup** holds the entries that it lacks for two minutes, whatever the reason
 *    for the deletion is. Only a lack of space ends that early, or a stop with a damaged file.
 * 4. **Followers** hold the entries that they lack for five seconds while space is short. Otherwise
 *    `plan.ts` postpones the next snapshot for them.
 *
 * `retention.ts` applies these rules, and nothing else deletes the log.
 */

import type { Index } from "../../raft/mod.ts";
import type { DiskSpace } from "../space/space.ts";

/** Log and snapshot count as mostly waste if they exceed this multiple of the needed size. */
const KEPT_TO_NEEDED_MAX = 4;
/** Less waste than this share of `storage.snapshot_bytes` is ignored. */
const WASTE_SHARE_MIN = 1 / 4;
/** Value files that only snapshots need may take this share of the data. */
const UNUSED_SHARE_MAX = 1 / 4;
/** The log and unused value files are freed early if together they exceed all three limits. */
const IN_THE_WAY = { shareOfRoom: 1 / 2, shareOfSnapshot: 1 / 8, bytes: 128 * 1024 };

const HOLD_MS_MAX = { follower: 5_000, backup: 120_000 };
export type LogHolder = keyof typeof HOLD_MS_MAX;

export type StoredSizes = {
  readonly space: Pick<DiskSpace, "hasReserve" | "isLow" | "isTight" | "roomBytes" | "hasLoans">;
  /** The setting `storage.snapshot_bytes`. */
  readonly snapshotBytes: number;
  readonly hasCheckpoints: boolean;
  readonly dataBytes: number;
  readonly logBytes: number;
  /** The size of the newest snapshot, and the estimated size of the next one. */
  readonly newestBytes: number;
  readonly nextBytes: number;
  /** The values that snapshots keep although the state no longer needs them. */
  readonly unusedValueBytes: number;
};

export type Deletion = {
  /** The last entry to delete. */
  readonly index: Index;
  readonly waitedMs: Readonly<Record<LogHolder, number>>;
  readonly isSpaceShort: boolean;
  /**
   * The last entry that each holder has. For `follower` it is the minimum over the reachable
   * followers whose disks are not full.
   */
  readonly has: Readonly<Record<LogHolder, Index>>;
};

/**
 * Who still needs the entries that are to be deleted, and is worth waiting for, or null. Usually
 * that can only be the continuous backup. When space is short the backup is ignored, because a gap
 * in it does less harm than refused writes. The deletion then waits for lagging followers instead,
 * which would otherwise need a snapshot and may have no room for one.
 */
export function holderOfLog({ index, waitedMs, isSpaceShort, has }: Deletion): LogHolder | null {
  const holder = isSpaceShort ? "follower" : "backup";
  return has[holder] < index && waitedMs[holder] < HOLD_MS_MAX[holder] ? holder : null;
}

/**
 * Whether to keep the previous snapshot and the log after it, which take `fallbackBytes`, in case
 * the newest snapshot gets damaged.
 */
export function keepsFallback(sizes: StoredSizes, fallbackBytes: number): boolean {
  return !isSpaceShort(sizes) && !keepsUnusedValues(sizes) &&
    !isMostlyWaste(sizes, { keptBytes: fallbackBytes, neededBytes: sizes.newestBytes });
}

export function isSpaceShort(sizes: StoredSizes): boolean {
  return sizes.space.isTight || takesNeededRoom(sizes);
}

/** Whether the log and old snapshots take space that the disk is about to lack. */
export function takesNeededRoom(
  { space, logBytes, nextBytes, unusedValueBytes }: StoredSizes,
): boolean {
  if (!space.hasReserve) return false;
  // The cleaner has copied values into the reserve, and only a checkpoint frees their old files.
  // That cannot wait for the limits below: a low disk refuses values, so the log hardly grows.
  if (space.isLow && space.hasLoans && unusedValueBytes > 0) return true;
  const { bytes, shareOfSnapshot, shareOfRoom } = IN_THE_WAY;
  return logBytes + unusedValueBytes >
    Math.max(bytes, shareOfSnapshot * nextBytes, shareOfRoom * space.roomBytes);
}

export function keepsUnusedValues(sizes: StoredSizes): boolean {
  const bytesMax = UNUSED_SHARE_MAX * sizes.dataBytes + WASTE_SHARE_MIN * sizes.snapshotBytes;
  return sizes.hasCheckpoints && sizes.unusedValueBytes > bytesMax;
}

export function isMostlyWaste(
  { snapshotBytes }: StoredSizes,
  { keptBytes, neededBytes }: { readonly keptBytes: number; readonly neededBytes: number },
): boolean {
  return keptBytes > KEPT_TO_NEEDED_MAX * neededBytes + WASTE_SHARE_MIN * snapshotBytes;
}
