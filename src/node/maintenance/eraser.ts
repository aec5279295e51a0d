/**
 * Erases the history up to a revision from this node's files, at an administrator's request
 * (`kv/erasure.ts`). Afterwards no file contains data that was deleted or overwritten at or before
 * that revision.
 *
 * Such data can be in the history, in the dead bytes of value files, in the log, and in older
 * snapshots. Progress is not persisted, only completion. So after a restart an unfinished erasure
 * starts over, and rewrites every value file that has dead bytes at that time.
 */

import { cleanFile, describeUnreadable, ERASURE, type KvState } from "../../state/kv/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";
import { describeWithoutRemedy, DirectoryErasure } from "../../storage/mod.ts";
import type { ErasureStatus } from "../../model/wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { LogRetention } from "../snapshots/retention.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import type { DiskSpace } from "../space/space.ts";
import type { ClusterTime } from "../time/cluster_time.ts";

type Context = NodeContext & {
  readonly space: DiskSpace;
  readonly time: ClusterTime;
  readonly snapshots: Snapshots;
  readonly retention: LogRetention;
};

/** The delay before the history is dropped, so that watches can still read the latest changes. */
const WATCH_MS = 1_000;
/** The pause before retrying an erasure that could not finish, such as for lack of disk space. */
const RETRY_MS = 2_000;
const MIB = 1024 * 1024;
const NEEDS_SPACE = "it needs more free space on its disk";

export class Eraser {
  /**
   * Whether the erasure lacks the disk space to copy a value file. While this is true, the cleaner
   * also cleans files with few dead values, to free that space.
   */
  lacksSpace = false;
  readonly #context: Context;
  readonly #files: DirectoryErasure;
  /**
   * The revisions of the last requested erasure (`#known`) and the last completed one (`#done`).
   * Completion is also recorded on disk, and is looked up there only when `#known` changes.
   */
  #known: Index = 0;
  #done: Index = 0;
  /** The revision of the last erasure for which the old log segments have been deleted. */
  #logDropped: Index = 0;
  #step = "";
  /** Why the last attempt to erase did not finish. Shown in the status in place of `#step`. */
  #obstacle: string | null = null;
  #running: Promise<void> | undefined;
  #tick: PromiseWithResolvers<void> | undefined;

  constructor(context: Context) {
    const { node: { directory: path, ports: { disk } } } = context;
    this.#context = context;
    this.#files = new DirectoryErasure({ disk, path });
  }

  get status(): ErasureStatus | undefined {
    const revision = this.#wanted();
    if (revision === 0) return undefined;
    const doneRevision = this.#done;
    const step = this.#running === undefined
      ? "it is about to begin"
      : this.#context.space.isFull
      ? NEEDS_SPACE
      : this.#context.retention.waitsForBackup
      ? "it waits up to two minutes for the continuous backup to save its log, and then leaves a gap"
      : this.#obstacle ?? this.#step;
    return { revision, doneRevision, ...revision > doneRevision && { step } };
  }

  tick(): void {
    this.#wake();
    const revision = this.#wanted();
    const state = this.#context.state();
    if (
      this.#running !== undefined || revision <= this.#done || this.#context.replica.needsRepair
    ) return;
    this.#running = this.#erase(state, revision).finally(() => {
      [this.#running, this.lacksSpace] = [undefined, false];
    });
  }

  /** Waits for a running erasure to abort. Call it after the node has stopped. */
  async close(): Promise<void> {
    this.#wake();
    await this.#running;
  }

  #wanted(): Index {
    const revision = ERASURE.revision(this.#context.state());
    if (revision !== this.#known && this.#files.isRecorded(revision)) this.#done = revision;
    return this.#known = revision;
  }

  /**
   * Erases the history up to `revision`. Aborts if the node stops or a snapshot replaces `state`.
   */
  async #erase(state: KvState, revision: Index): Promise<void> {
    const { directory: { values }, log } = this.#context;
    log.info("erasing the history", { revision });
    state.history.freeze(); // stores the latest changes, so that new ones begin a new file
    const kept = new Set(state.files.sealAll());
    const end = values.nextNumber;
    const isOld = (file: number) => file < end && !kept.has(file);
    this.#obstacle = null;
    while (true) {
      this.#step = "it rewrites files of values";
      // `#moveValues` needs disk space for its copies, but the old files are freed only afterwards,
      // by `#dropHistory` and `#dropLog`. So a disk with little room needs several rounds.
      const obstacle = await this.#moveValues(state, isOld);
      if (!await this.#dropHistory(state, isOld)) return;
      if (!await this.#dropLog(state, revision, isOld)) return;
      this.#obstacle = obstacle ?? await this.#finish(revision, isOld);
      if (this.#obstacle === null) break;
      if (!await this.#sleep(state, RETRY_MS)) return;
    }
    this.#done = revision;
    log.info("history erased", { revision });
  }

  /**
   * Moves the live values out of the value files that must be erased. Returns null if all were
   * moved, and otherwise the reason why not.
   */
  async #moveValues(state: KvState, isOld: IsOld): Promise<string | null> {
    const { clock, directory: { values } } = this.#context;
    const pause = async () => {
      await clock.yield();
      const room = await values.room({ waitsForSpace: false });
      return room.ok && !values.isFull && this.#goesOn(state);
    };
    let obstacle: string | null = null;
    for (const file of state.files.live().filter(isOld)) {
      const lackingBytes = this.#lackingBytes(state, file);
      this.lacksSpace = lackingBytes > 0;
      if (this.lacksSpace) {
        return `it needs ${Math.ceil(lackingBytes / MIB)} MiB more free space on its disk`;
      }
      const unreadable = await cleanFile(state, file, pause);
      if (unreadable === undefined) return NEEDS_SPACE;
      if (unreadable !== null) {
        obstacle = `${describeUnreadable(unreadable)}; write that item again, or delete it`;
      }
    }
    return obstacle;
  }

  /**
   * How many more bytes of room are needed to rewrite `file`; zero or less if there is enough. The
   * rewrite takes a copy of the file and a checkpoint. That is doubled to leave room for clients'
   * writes.
   */
  #lackingBytes({ checkpointBytes, values }: KvState, file: number): number {
    const { space } = this.#context;
    space.measure();
    return 2 * (values.sizeBytes([file]) + checkpointBytes) - space.roomBytes;
  }

  /**
   * Drops the history up to the last change that refers to a value file being erased. This may also
   * drop changes newer than the erasure, because a stored change cannot be pointed at another file.
   * Returns false if the erasure was aborted.
   */
  async #dropHistory(state: KvState, isOld: IsOld): Promise<boolean> {
    const revision = state.files.neededUntil(isOld);
    if (revision > state.history.floor && !await this.#sleep(state, WATCH_MS)) return false;
    if (!this.#goesOn(state)) return false;
    state.history.dropUntil(revision, "erasure");
    // The files of the index may still have keys of the dropped changes.
    state.history.index.clear();
    const { time } = this.#context;
    state.tidy(time.estimateMs, time.certainAgeMs);
    return true;
  }

  /**
   * Replaces the log and all snapshots by a new checkpoint, if they may still contain or refer to
   * erased data. Returns false if the erasure was aborted.
   */
  async #dropLog(state: KvState, revision: Index, isOld: IsOld): Promise<boolean> {
    const { directory, snapshots } = this.#context;
    const { wal } = directory;
    const holdsUnused = () =>
      directory.snapshots.valueFiles().values().some((one) => isOld(one) && !state.files.uses(one));
    if (this.#logDropped >= revision && !holdsUnused()) return true;
    this.#step = "it replaces its log by a snapshot";
    if (!await this.#until(state, () => snapshots.renew(revision))) return false;
    // Wait until the log on disk refers to the new snapshot. All entries up to `revision` are then
    // on disk too, so `wal.part()` includes them in the segments to delete.
    const index = directory.snapshots.latest()?.position.index ?? revision;
    if (!await this.#until(state, () => wal.status().snapshotRef.index >= index)) return false;
    const part = wal.part();
    if (!await this.#until(state, () => snapshots.dropLog(part))) return false;
    this.#logDropped = revision;
    return true;
  }

  /**
   * Checks that no snapshot or value file with erased data is left, and then records on disk that
   * the erasure is complete. Returns null on success, and otherwise the reason for the failure.
   */
  async #finish(revision: Index, isOld: IsOld): Promise<string | null> {
    const isClear = this.#files.clearSnapshotsBefore(revision);
    if (!isClear.ok) return describeWithoutRemedy(isClear.error);
    const found = this.#files.valueFiles();
    if (!found.ok) return describeWithoutRemedy(found.error);
    if (!isClear.value || [...found.value, ...this.#context.directory.values.numbers].some(isOld)) {
      return "a backup or a transfer to another node still reads old files";
    }
    const recorded = await this.#files.record(revision);
    return recorded.ok ? null : describeWithoutRemedy(recorded.error);
  }

  #goesOn(state: KvState): boolean {
    return !this.#context.isStopped() && !state.isClosed;
  }

  /**
   * Waits until `isReached` returns true, polling it at each tick. Returns false if the node stops
   * or `state` is replaced meanwhile.
   */
  async #until(state: KvState, isReached: () => boolean | Promise<boolean>): Promise<boolean> {
    while (this.#goesOn(state) && !await isReached()) {
      if (this.#goesOn(state)) await (this.#tick ??= Promise.withResolvers()).promise;
    }
    return this.#goesOn(state);
  }

  #sleep(state: KvState, durationMs: number): Promise<boolean> {
    const { clock } = this.#context;
    const endAt = clock.now() + durationMs;
    return this.#until(state, () => clock.now() >= endAt);
  }

  #wake(): void {
    this.#tick?.resolve();
    this.#tick = undefined;
  }
}

/** Whether the value file with this number may hold erased data, and so must be deleted. */
type IsOld = (file: number) => boolean;
