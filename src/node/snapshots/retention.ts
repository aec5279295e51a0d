/** Deletes old log segments and snapshots, as soon as `retention_rules.ts` allows it. */

import {
  assert,
  limits,
  ok,
  pollUntil,
  rareBranch,
  type Result,
  untilDeadline,
} from "../../base/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";
import { describeStorageError, type StorageError } from "../../storage/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { ClusterRoom } from "../space/cluster_room.ts";
import type { DiskSpace } from "../space/space.ts";
import { secureLoggedValues } from "./logged_values.ts";
import {
  type Deletion,
  holderOfLog,
  isSpaceShort,
  keepsFallback,
  type LogHolder,
  type StoredSizes,
  takesNeededRoom,
} from "./retention_rules.ts";

type Context = NodeContext & {
  readonly space: DiskSpace;
  readonly room: ClusterRoom;
  /** Called when the newest snapshot cannot be read. */
  readonly onSuspect: () => void;
};

const POLL_MS = { usual: 200, urgent: 20 };
const LONG_LOG_BYTES = 1024 * 1024;
const HELD = {
  follower: rareBranch("log: held for a follower"),
  backup: rareBranch("log: held for the backup"),
};

export class LogRetention {
  readonly #context: Context;
  /** The snapshot at which the log on disk starts, and which a restart would load. */
  #newest: { readonly index: Index; readonly bytes: number; readonly isImage: boolean };
  /** The size of the log between `#newest` and the snapshot that is being taken. */
  #coveredBytes = 0;
  #mayHaveFallback = true;
  #isHurried = false;
  #backedUp: Index = Infinity;
  #isSaving = false;
  /** The last entry whose deletion has had to wait while space was short. */
  #urgentIndex: Index = 0;
  /** The number of `referenceStored` calls that have not finished deleting old files. */
  #deletions = 0;
  /** The last entry that `dropCovered` is about to delete, or null. */
  #dropping: Index | null = null;
  /** Those of deletions that wait. `close` ends them, so that no timer outlasts the node. */
  readonly #pauses = new Set<PromiseWithResolvers<void>>();
  /** Resolves when the files that are being removed are gone. */
  #removing = Promise.resolve();

  constructor(context: Context) {
    this.#context = context;
    this.#newest = this.#measure(context.directory.recovered.snapshot.position.index);
  }

  get newestIndex(): Index {
    return this.#newest.index;
  }

  get sizes(): StoredSizes {
    const { directory: { snapshots, values, wal }, node, space, state } = this.#context;
    const { files, dataBytes, checkpointBytes } = state();
    const { bytes: newestBytes, isImage } = this.#newest;
    const unused = snapshots.valueFiles().values().filter((file) => !files.uses(file));
    return {
      space,
      snapshotBytes: node.storage.snapshotBytes,
      dataBytes,
      logBytes: wal.status().sizeBytes - limits.walRoomBytes,
      newestBytes,
      nextBytes: checkpointBytes,
      // An image holds a second copy of every value, so its size counts as unused too.
      unusedValueBytes: values.sizeBytes(unused) + (isImage ? newestBytes : 0),
    };
  }

  get isDeleting(): boolean {
    return this.#deletions > 0;
  }

  /**
   * Whether disk space will be freed soon: old log segments and snapshots are being deleted, or a
   * snapshot is due that allows their deletion.
   */
  get isFreeing(): boolean {
    return this.isDeleting || takesNeededRoom(this.sizes);
  }

  /** Whether the disk needs space, and the log is long enough that compacting it would help. */
  get canFreeLog(): boolean {
    return this.#context.directory.wal.status().sizeBytes > LONG_LOG_BYTES &&
      takesNeededRoom(this.sizes);
  }

  /** Whether `dropCovered` is about to delete entries that the continuous backup has not saved. */
  get waitsForBackup(): boolean {
    return this.#backedUp < (this.#dropping ?? 0);
  }

  /** Whether the continuous backup should save at once, because the disk needs the log's space. */
  get needsSaveNow(): boolean {
    return this.#isSaving && this.#backedUp < this.#urgentIndex;
  }

  get isDropping(): boolean {
    return this.#dropping !== null;
  }

  /**
   * Delays the deletion of the entries after `index`, because the continuous backup has not saved
   * them yet. Pass Infinity if the backup needs no entries.
   */
  holdForBackup(index: Index, { isSaving }: Pick<Deletion, "isSaving">): void {
    [this.#backedUp, this.#isSaving] = [index, isSaving];
  }

  /**
   * Called when a snapshot begins. `logBytes` is the size of the entries that were applied since
   * the previous snapshot began.
   */
  snapshotBegun(logBytes: number): void {
    this.#coveredBytes += logBytes;
  }

  /**
   * Called when the log has durably recorded that it starts at the snapshot at `index`. Deletes the
   * older snapshots and log segments, but may keep the previous snapshot as a fallback.
   */
  async referenceStored(index: Index): Promise<void> {
    const previous = this.#newest;
    assert(index >= previous.index, "snapshots are marked in order");
    const fallbackBytes = previous.bytes + this.#coveredBytes;
    [this.#newest, this.#coveredBytes] = [this.#measure(index), 0];
    const hasFallback = this.#mayHaveFallback = previous.index < index;
    this.#deletions++;
    const isKept = hasFallback && keepsFallback(this.sizes, fallbackBytes);
    await this.#awaitHolders(isKept ? previous.index : index);
    const mayGo = !isKept && await this.#isNewestSound();
    const deleted = mayGo || hasFallback
      ? await this.#delete(mayGo ? index : previous.index)
      : ok();
    this.#deletions--;
    if (!deleted.ok) this.#context.halt(describeStorageError(deleted.error));
  }

  /**
   * Deletes the log segments and snapshots before the newest snapshot. Failures are ignored, so the
   * caller must check for remaining files and call again.
   */
  async dropCovered(): Promise<void> {
    if (this.isDropping) return;
    const index = this.#dropping = this.#newest.index;
    await this.#awaitHolders(index);
    if (await this.#isNewestSound()) await this.#delete(index);
    this.#dropping = null;
  }

  /**
   * When space is tight, deletes the previous snapshot, which is kept only as a fallback. The
   * reserve is sized for the newest snapshot and the next one to exist together, but not a third.
   */
  tick(): void {
    const isDue = this.#mayHaveFallback && this.newestIndex > 0 && this.#context.space.isTight;
    if (isDue && !this.isDeleting) void this.referenceStored(this.newestIndex);
  }

  /**
   * Called when the node is about to stop. Lets a running `dropCovered` delete its files without
   * waiting for the backup or for followers, and waits until it is done.
   */
  async finishDrop(deadlineAt: number): Promise<void> {
    this.#isHurried = this.isDropping;
    await pollUntil(this.#context.clock, () => !this.isDropping, {
      pollMs: POLL_MS.urgent,
      deadlineAt,
    });
  }

  /** Waits for running file deletions, so that the data directory's lock can be released. */
  close(): Promise<void> {
    for (const pause of this.#pauses) pause.resolve();
    return this.#removing;
  }

  async #awaitHolders(index: Index): Promise<void> {
    const { clock, isStopped } = this.#context;
    const [usual, urgent] = [{ follower: 0, backup: 0 }, { follower: 0, backup: 0 }];
    while (!isStopped() && !this.#isHurried) {
      const isUrgent = isSpaceShort(this.sizes);
      const waitedMs = isUrgent ? urgent : usual;
      const [holder, since] = [this.#holderOf(index, waitedMs), clock.now()];
      if (holder === null) return;
      HELD[holder]();
      if (isUrgent) this.#urgentIndex = Math.max(this.#urgentIndex, index);
      const pause = Promise.withResolvers<void>();
      this.#pauses.add(pause);
      await untilDeadline(clock, pause.promise, since + POLL_MS[isUrgent ? "urgent" : "usual"]);
      this.#pauses.delete(pause);
      waitedMs[holder] += clock.now() - since;
    }
  }

  async #delete(index: Index): Promise<Result<void, StorageError>> {
    const { directory, isStopped } = this.#context;
    if (!await secureLoggedValues(this.#context, index)) return ok();
    // Once this node has stopped, another process may own the data directory, so nothing is
    // deleted.
    if (isStopped() || !directory.checkPlace()) return ok();
    if (index === this.newestIndex) this.#mayHaveFallback = false;
    const removing = directory.retire(index);
    this.#removing = Promise.all([this.#removing, removing]).then(() => {});
    return await removing;
  }

  #holderOf(index: Index, waitedMs: Deletion["waitedMs"]): LogHolder | null {
    const { raft, links, self, room } = this.#context;
    const matched = [...raft.matched]
      .filter(([id]) => id !== self && links.isUp(id) && !room.fullPeers.has(id))
      .map(([, matched]) => matched);
    const has = { follower: Math.min(...matched), backup: this.#backedUp };
    const { sizes } = this;
    return holderOfLog({
      index,
      waitedMs,
      has,
      isSaving: this.#isSaving,
      isSpaceShort: isSpaceShort(sizes),
      isLastRoom: sizes.space.roomBytes < sizes.logBytes,
    });
  }

  #measure(index: Index): { index: Index; bytes: number; isImage: boolean } {
    const { snapshots } = this.#context.directory;
    const newest = snapshots.latest();
    const opened = newest && snapshots.open(newest.position);
    if (!opened?.ok) return { index, bytes: 0, isImage: false };
    const { sizeBytes: bytes, head } = opened.value;
    opened.value.close();
    return { index, bytes, isImage: head.valueFiles === undefined };
  }

  /** Whether the snapshot that the next start would load can be read completely. */
  async #isNewestSound(): Promise<boolean> {
    const { directory: { snapshots, wal }, clock, isStopped, onSuspect } = this.#context;
    const { snapshotRef } = wal.status();
    if (isStopped()) return false;
    if (snapshotRef.index === 0) return true;
    const opened = snapshots.open(snapshotRef);
    if (opened.ok) {
      let block = opened.value.next();
      for (; block.ok && block.value !== undefined && !isStopped(); block = opened.value.next()) {
        await clock.yield();
      }
      opened.value.close();
      if (block.ok) return !isStopped();
    }
    onSuspect();
    return false;
  }
}
