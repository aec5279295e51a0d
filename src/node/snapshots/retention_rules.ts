/**
 * What keeps the log from being deleted. A part of the log stays as long as one of these needs it:
 *
 * 1. **The next start** needs all entries after the snapshot to which the durable log refers.
 *    Storage never deletes those (invariant W5). `plan.ts` decides when the next snapshot is taken.
 * 2. **The fallback** is the snapshot before the newest, with the log between the two. A node
 *    starts from it if the newest one is damaged. The fallback is deleted early to save space
 *    (`keepsFallback`), to erase data, or to remove a damaged log segment. Just before that, the
 *    newest snapshot file is verified, though not the value files that it refers to.
 * 3. **The continuous backup** delays any deletion of entries that it has not saved, by up to two
 *    minutes. When space is short, only a leader with a working backup store waits, for up to
 *    five seconds, and hardly at all once the room is smaller than the log. A stopping node that
 *    must first delete a damaged file does not wait.
 * 4. **Lagging followers** usually make `plan.ts` postpone the next snapshot, so the log stays.
 *    When space is short, they can only delay the deletion by up to five seconds.
 * 5. **The values of a sole voter** have their only other copy in the log. So they are reread, and
 *    repaired from the log, just before it is deleted (`logged_values.ts`).
 *
 * `retention.ts` applies these rules, and nothing else deletes the log.
 */

import type { Index } from "../../consensus/raft/mod.ts";
import type { DiskSpace } from "../space/space.ts";

/**
 * A snapshot and its log are mostly waste if together they are this many times larger than a
 * snapshot of the current state.
 */
const KEPT_TO_NEEDED_MAX = 4;
/** Obsolete data smaller than this share of `storage.snapshot_bytes` is not worth freeing early. */
const WASTE_SHARE_MIN = 1 / 4;
/**
 * A value file is unused if only snapshots still refer to it. Unused files are not worth freeing
 * early while their total size is below this share of the data's size.
 */
const UNUSED_SHARE_MAX = 1 / 4;
/**
 * The log and the unused value files are freed early if their total size exceeds all of these: a
 * share of the disk's room, a share of the next snapshot's size, and a fixed minimum.
 */
const IN_THE_WAY = { shareOfRoom: 1 / 2, shareOfSnapshot: 1 / 8, bytes: 128 * 1024 };

const HOLD_MS_MAX = { usual: 120_000, spaceShort: 5_000, lastRoom: 300 };
export type LogHolder = "follower" | "backup";

export type StoredSizes = {
  readonly space: Pick<DiskSpace, "hasReserve" | "isLow" | "isTight" | "roomBytes" | "hasLoans">;
  /** The setting `storage.snapshot_bytes`. */
  readonly snapshotBytes: number;
  readonly dataBytes: number;
  readonly logBytes: number;
  /** The size of the newest snapshot, and the estimated size of the next one. */
  readonly newestBytes: number;
  readonly nextBytes: number;
  /** The size of the value files that snapshots still refer to, but the current state does not. */
  readonly unusedValueBytes: number;
};

export type Deletion = {
  /** The index of the last log entry to delete. */
  readonly index: Index;
  /** How long the deletion has waited. The count begins again when space becomes short. */
  readonly waitedMs: Readonly<Record<LogHolder, number>>;
  readonly isSpaceShort: boolean;
  /** Whether so little room is left that a longer wait could make the node refuse writes. */
  readonly isLastRoom: boolean;
  /** Whether this node writes the change files, and the backup store works. */
  readonly isSaving: boolean;
  /**
   * The index of the last entry that the continuous backup and the followers have stored. For
   * `follower` it is the minimum over the reachable followers whose disks are not full.
   */
  readonly has: Readonly<Record<LogHolder, Index>>;
};

/**
 * Returns whom a deletion of log entries must wait for, or null if it may proceed. Usually it waits
 * only for the continuous backup. When space is short that wait is brief, because a gap in the
 * backup does less harm than refused writes. It then also waits for lagging followers: without the
 * entries they would need a snapshot, and they may have no room for one.
 */
export function holderOfLog(deletion: Deletion): LogHolder | null {
  const { index, waitedMs, isSpaceShort, isLastRoom, isSaving, has } = deletion;
  const holds = (holder: LogHolder, limit: keyof typeof HOLD_MS_MAX) =>
    has[holder] < index && waitedMs[holder] < HOLD_MS_MAX[limit];
  if (!isSpaceShort) return holds("backup", "usual") ? "backup" : null;
  if (isSaving && holds("backup", isLastRoom ? "lastRoom" : "spaceShort")) return "backup";
  return holds("follower", "spaceShort") ? "follower" : null;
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

/**
 * Whether the disk is filling up, so that the log and the unused value files should be freed early.
 */
export function takesNeededRoom(
  { space, logBytes, nextBytes, unusedValueBytes }: StoredSizes,
): boolean {
  if (!space.hasReserve) return false;
  // Take a checkpoint now if the cleaner has borrowed from the reserve to copy values (`hasLoans`).
  // Only a checkpoint frees the old files, and so returns that space. The thresholds below might
  // never be reached, because the log hardly grows while only deletes are accepted.
  if (space.isLow && space.hasLoans && unusedValueBytes > 0) return true;
  const { bytes, shareOfSnapshot, shareOfRoom } = IN_THE_WAY;
  return logBytes + unusedValueBytes >
    Math.max(bytes, shareOfSnapshot * nextBytes, shareOfRoom * space.roomBytes);
}

export function keepsUnusedValues(sizes: StoredSizes): boolean {
  const bytesMax = UNUSED_SHARE_MAX * sizes.dataBytes + WASTE_SHARE_MIN * sizes.snapshotBytes;
  return sizes.unusedValueBytes > bytesMax;
}

export function isMostlyWaste(
  { snapshotBytes }: StoredSizes,
  { keptBytes, neededBytes }: { readonly keptBytes: number; readonly neededBytes: number },
): boolean {
  return keptBytes > KEPT_TO_NEEDED_MAX * neededBytes + WASTE_SHARE_MIN * snapshotBytes;
}
