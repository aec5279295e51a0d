/**
 * Erases the history from the files of this node, after an administrator has asked for it
 * (`kv/erasure.ts`). Afterwards no file has a value or key that was gone by that revision.
 *
 * Such data can be in the history, in the dead bytes of value files, in the log, and in older
 * snapshots. Only the completion of an erasure is persisted, so an interrupted one starts over
 * after a restart, with all files that have dead bytes by then.
 */

import { cleanFile, describeUnreadable, ERASURE, type KvState } from "../../kv/mod.ts";
import type { Index } from "../../raft/mod.ts";
import { describeWithoutRemedy, DirectoryErasure } from "../../storage/mod.ts";
import type { ErasureStatus } from "../../wire/mod.ts";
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

/** Watches that keep up have this long to read their changes before these are dropped. */
const WATCH_MS = 1_000;
/** The pause before another attempt, if something was in the way. */
const RETRY_MS = 2_000;
const MIB = 1024 * 1024;
const NEEDS_SPACE = "it needs more free space on its disk";

export class Eraser {
  /** Whether the erasure waits for room to copy a file, which the cleaner may be able to make. */
  lacksSpace = false;
  readonly #context: Context;
  readonly #files: DirectoryErasure;
  /**
   * Revisions of erasures: `#known` is the last whose completion was looked up on disk, and `#done`
   * is the last that this node has completed.
   */
  #known: Index = 0;
  #done: Index = 0;
  /** The last erasure whose entries have left the log. */
  #logDropped: Index = 0;
  #step = "";
  /** Why the last round could not finish. The status shows this in preference to `#step`. */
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

  /** Ends early if the node stops or the state is replaced. */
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
      // Files are freed only by the later steps, so on a small disk it takes several rounds.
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

  /** Moves the live values out of the old files. Returns why some are left, or null. */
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

  /** The disk must have room for a copy of `file` and a checkpoint, and as much for clients. */
  #lackingBytes({ checkpointBytes, values }: KvState, file: number): number {
    const { space } = this.#context;
    space.measure();
    return 2 * (values.sizeBytes([file]) + checkpointBytes) - space.roomBytes;
  }

  /**
   * Drops the history up to the last change that refers to an old file. That may include changes
   * after the erased revision, because the history cannot be rewritten.
   */
  async #dropHistory(state: KvState, isOld: IsOld): Promise<boolean> {
    const revision = state.files.neededUntil(isOld);
    if (revision > state.history.floor && !await this.#sleep(state, WATCH_MS)) return false;
    if (!this.#goesOn(state)) return false;
    state.history.dropUntil(revision);
    const { time } = this.#context;
    state.tidy(time.estimateMs, time.certainAgeMs);
    return true;
  }

  /** Replaces the log and all snapshots by a checkpoint, if they hold anything old. */
  async #dropLog(state: KvState, revision: Index, isOld: IsOld): Promise<boolean> {
    const { directory, snapshots } = this.#context;
    const { wal } = directory;
    const holdsUnused = () =>
      directory.snapshots.valueFiles().values().some((one) => isOld(one) && !state.files.uses(one));
    if (this.#logDropped >= revision && !holdsUnused()) return true;
    this.#step = "it replaces its log by a snapshot";
    if (!await this.#until(state, () => snapshots.renew(revision))) return false;
    // An entry can be applied before this node has written it. Once the log has stored the
    // snapshot's position, no entry up to `revision` can still end up in a later segment.
    const index = directory.snapshots.latest()?.position.index ?? revision;
    if (!await this.#until(state, () => wal.status().snapshotRef.index >= index)) return false;
    const part = wal.part();
    if (!await this.#until(state, () => snapshots.dropLog(part))) return false;
    this.#logDropped = revision;
    return true;
  }

  /** Records that nothing old is left, or returns what is in the way. */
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

  /** Asks `isReached` at each tick. Returns false if the work has to end. */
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
