/**
 * Applies committed entries to the state machine, a limited number per turn, so that a long backlog
 * does not delay heartbeats and clients. Replaces the state machine when a snapshot is installed.
 *
 * Invariants:
 * - N4 entries are applied in order, each once; `kv.applied` is the last one.
 * - N5 while a snapshot is being loaded, nothing is applied, and reads see the old items.
 *
 * Applying never waits for the disk within a turn. If an entry needs a value that is not at hand,
 * or the value files are behind, the applier stops, and asks for a turn when it can go on.
 */

import {
  CHECKPOINT_FORMAT_LEVEL,
  type Clock,
  err,
  type Hash,
  invariant,
  limits,
  ok,
  type Result,
} from "../../base/mod.ts";
import {
  decodeCommand,
  keysReadBy,
  KvState,
  loadSnapshotData,
  type NeededValues,
  type Outcome,
  type Unreadable,
} from "../../kv/mod.ts";
import {
  type Append,
  type Entry,
  type Index,
  isBootstrapping,
  LOG_START,
  type Position,
  type Raft,
  type SnapshotRef,
  snapshotRefAt,
} from "../../raft/mod.ts";
import {
  describeStorageError,
  fromDiskError,
  type SnapshotStore,
  type StartupLoadProgress,
} from "../../storage/mod.ts";
import type { Wanted } from "../../values/mod.ts";

export type ApplierHooks = {
  /** An entry was applied. `outcome` is null for entries that are not commands. */
  onApplied(entry: Entry, outcome: Outcome | null): void;
  /** A snapshot has replaced the state, which is now at `index`. */
  onRestored(index: Index): void;
  /** Called when this many bytes of old state are free for garbage collection. */
  onDropped(bytes: number): void;
  /** The applier has waited for the disk, and needs a turn. */
  onResumed(): void;
  /** The next entry needs a value that cannot be read. Resolves when it is time to try again. */
  onUnreadable(unreadable: Unreadable): Promise<void>;
  /** A verified snapshot cannot be loaded. The node must stop. */
  onFailure(reason: string): void;
};

export type ApplierOptions = {
  readonly clock: Clock;
  readonly hash: Hash;
  readonly snapshots: SnapshotStore;
  /** Whether the state is wrong, and waits to be replaced by a snapshot. */
  readonly isDiverged: () => boolean;
  /** Whether an entry has to wait. Whoever says so schedules a turn when the wait is over. */
  readonly holdsBack?: (entry: Entry) => boolean;
  /** The highest format level that this node supports. */
  readonly levelMax: number;
  /** The payload size of the committed entries that are replayed from the log after a restart. */
  readonly replayBytes?: number | undefined;
  readonly hooks: ApplierHooks;
};

export class Applier {
  /** The last entry that has read a stored value. */
  lastReader: Index = 0;
  /** The last command that was applied, or the end of a snapshot that has replaced the state since. */
  lastCommand: Index = 0;
  readonly #options: ApplierOptions;
  #kv: KvState;
  /** Committed entries that did not fit on this node's full disk, so its Raft log lacks them. */
  #unstored: readonly Entry[] = [];
  #lastUnstored: Position = LOG_START;
  /** The state's position, as of the last entry that was not a command or began a term. */
  #ref: SnapshotRef;
  /** Whether the state is the empty or restored one of a new cluster, before its first command. */
  #isUnused: boolean;
  #restoring: SnapshotRef | null = null;
  #loading = false;
  #isWaiting = false;
  /** The values that were read for the next entry. */
  #needed: NeededValues | undefined;
  /** The last entry whose values were requested ahead of time. */
  #prefetched: Index = 0;
  #sinceSnapshot = { bytes: 0, entries: 0, changes: 0 };
  /** The payload bytes of the log that remain to be replayed after a restart. */
  #replayBytes: number;

  /** `kv` is the state in the snapshot `ref`. */
  constructor(options: ApplierOptions, kv: KvState, ref: SnapshotRef) {
    this.#options = options;
    this.#kv = kv;
    this.#ref = ref;
    this.#isUnused = isStartOfCluster(ref);
    this.#replayBytes = options.replayBytes ?? 0;
  }

  get kv(): KvState {
    return this.#kv;
  }

  get applied(): Index {
    return this.#kv.applied;
  }

  /** The index that will be applied once the snapshot that is being loaded, if any, is in place. */
  get reaches(): Index {
    return Math.max(this.applied, this.#restoring?.position.index ?? 0);
  }

  /** Whether a snapshot at `index` would be of use: it is newer, or replaces a wrong state. */
  needs(index: Index): boolean {
    return index > this.reaches || (this.isDiverged && !this.#loading && index === this.applied);
  }

  /**
   * What would identify a checkpoint of the state, or null if none can be made. Raft cannot tell
   * this while the state is ahead of the log.
   */
  get checkpointRef(): SnapshotRef | null {
    if (this.#loading || this.isDiverged || this.#kv.level < CHECKPOINT_FORMAT_LEVEL) return null;
    return { ...this.#ref, position: { index: this.applied, term: this.#ref.position.term } };
  }

  /** Whether the state is sound, and Raft knows its position, as a snapshot of it requires. */
  isInLogOf(raft: Raft): boolean {
    return !this.isRestoring && !this.isDiverged && raft.status.applied === this.applied;
  }

  get isDiverged(): boolean {
    return this.#options.isDiverged();
  }

  get isRestoring(): boolean {
    return this.#loading;
  }

  /** What was applied since the last snapshot. An entry counts as at least one change. */
  get sinceSnapshot(): { bytes: number; entries: number; changes: number } {
    return { ...this.#sinceSnapshot };
  }

  /** Resets the counters of `sinceSnapshot`, because a snapshot of the present state has begun. */
  snapshotStarted(): void {
    this.#sinceSnapshot = { bytes: 0, entries: 0, changes: 0 };
  }

  /**
   * Applies the next entries that `raft` has committed, or those that this node could not store.
   * Returns true if more can be applied.
   */
  advance(raft: Raft): boolean {
    if (this.#loading || this.#isWaiting || this.isDiverged) return false;
    if (this.#kv.values.isBehind) {
      // After a failure there is no need for a turn, because the node halts.
      this.#wait(this.#kv.values.room().then(({ ok }) => ok));
      return false;
    }
    const { commit } = raft;
    const entries = this.applied < commit
      ? raft.entries(this.applied + 1, commit, {
        countMax: limits.applyEntriesPerTurnMax,
        bytesMax: limits.applyBytesPerTurnMax,
      })
      : this.#nextUnstored();
    const workMax = this.#kv.work + limits.applyWorkPerTurnMax;
    let isHeldBack = false;
    for (const entry of entries) {
      isHeldBack = (this.#options.holdsBack?.(entry) ?? false) || !this.#apply(entry);
      if (this.#isWaiting) this.#prefetch(entries);
      if (isHeldBack) break;
      if (this.#kv.work >= workMax || this.isDiverged) break;
    }
    raft.applied(Math.min(this.applied, commit));
    return !isHeldBack && this.applied < Math.max(commit, this.#unstoredEnd);
  }

  /**
   * Keeps the committed entries of a message that does not fit on the full disk, to apply them from
   * memory. Only one message is kept at a time, because the leader sends the rest again.
   */
  takeUnstored({ entries, commit }: Append): void {
    if (this.#unstoredEnd > this.applied) return;
    this.#unstored = entries.filter(({ index }) => index > this.applied && index <= commit);
    const { index, term } = this.#unstored.at(-1) ?? this.#lastUnstored;
    this.#lastUnstored = { index, term };
  }

  /**
   * Whether a leader's entries conflict with entries that this node has applied from memory while
   * its disk was full. Raft cannot check this, because they are not in its log.
   */
  contradicts({ previous, entries }: Append): boolean {
    const last = this.#lastUnstored;
    const differs = ({ index, term }: Position) =>
      index === last.index ? term !== last.term : index < last.index && term > last.term;
    return last.index > 0 && (differs(previous) || entries.some(differs));
  }

  get #unstoredEnd(): Index {
    return this.#unstored.at(-1)?.index ?? 0;
  }

  #nextUnstored(): readonly Entry[] {
    if (this.#unstored.length === 0) return this.#unstored;
    const next = this.#unstored.findIndex(({ index }) => index === this.applied + 1);
    this.#unstored = next === -1 ? [] : this.#unstored.slice(next);
    return this.#unstored.slice(0, limits.applyEntriesPerTurnMax);
  }

  /**
   * Replaces the state by the snapshot `ref`, unless the state is as new. If another snapshot
   * follows while one is being loaded, only the newest is used.
   */
  restore(ref: SnapshotRef): void {
    if (!this.needs(ref.position.index)) return;
    this.#restoring = ref;
    if (!this.#loading) void this.#load();
  }

  /** Replaces the state by one that was loaded from the snapshot `ref`, which it `needs`. */
  adopt(kv: KvState, ref: SnapshotRef): void {
    this.#replace(kv, ref);
    this.#options.hooks.onRestored(this.applied);
  }

  /** Returns false if the entry has to wait for values. */
  #apply(entry: Entry): boolean {
    invariant("N4", entry.index === this.applied + 1, () => `${entry.index} after ${this.applied}`);
    if (this.#replayBytes > 0) this.#kv.setReplaying(this.#replayBytes > entry.payload.length);
    let outcome: Outcome | null = null;
    const { writtenBytes } = this.#kv;
    if (entry.kind !== "command") this.#kv.applyOther(entry.index);
    else {
      const needed = this.#needed ?? this.#kv.neededValues();
      outcome = this.#kv.apply(entry.index, entry.payload, needed);
      this.#needed = outcome === null ? needed : undefined;
      if (outcome === null) {
        this.#wait(this.#fetch(needed));
        return false;
      }
      this.lastCommand = entry.index;
      if (needed.isUsed) this.lastReader = entry.index;
      if (this.#isUnused) this.#kv.history.beginAt(this.#kv.timeMs - 1);
      this.#isUnused = false;
    }
    if (entry.kind !== "command" || entry.term !== this.#ref.position.term) {
      this.#ref = snapshotRefAt(entry, this.#ref);
    }
    this.#replayBytes -= entry.payload.length;
    if (this.#kv.recordsVersion === entry.index) this.#checkLevel();
    const since = this.#sinceSnapshot;
    // A short append writes its whole value anew, and a start would have to do so again.
    since.bytes += Math.max(entry.payload.length, this.#kv.writtenBytes - writtenBytes);
    since.entries++;
    since.changes += Math.max(1, this.#kv.changesOfEntry);
    this.#options.hooks.onApplied(entry, outcome);
    return true;
  }

  async #fetch(needed: NeededValues): Promise<boolean> {
    const loaded = await needed.load("apply");
    if (!loaded.ok && needed === this.#needed) await this.#options.hooks.onUnreadable(loaded.error);
    return true;
  }

  /**
   * Has the values of the entries after the next one read meanwhile, or each would wait in turn.
   * Ranges are left out, because finding their items takes as long as applying the entry.
   */
  #prefetch(entries: readonly Entry[]): void {
    const wanted: Wanted[] = [];
    let [keys, bytes] = [0, 0];
    for (const { index, kind, payload } of entries) {
      if (keys >= limits.applyEntriesPerTurnMax || bytes >= limits.applyBytesPerTurnMax) break;
      if (index <= Math.max(this.applied + 1, this.#prefetched)) continue;
      this.#prefetched = index;
      const command = kind === "command" ? decodeCommand(payload) : undefined;
      for (const key of command?.ok ? keysReadBy(command.value) : []) {
        const stored = "end" in key ? undefined : this.#kv.find(key);
        keys++;
        bytes += stored?.length ?? 0;
        if (stored && bytes <= limits.applyBytesPerTurnMax) {
          wanted.push({ ...stored, keptBytesMax: 0 });
        }
      }
    }
    if (wanted.length > 0) void this.#kv.values.readEach(wanted, "client");
  }

  #wait(mayResume: Promise<boolean>): void {
    this.#isWaiting = true;
    void mayResume.then((may) => {
      this.#isWaiting = !may;
      if (may) this.#options.hooks.onResumed();
    });
  }

  #checkLevel(): void {
    const { level } = this.#kv;
    invariant(
      "N9",
      level <= this.#options.levelMax,
      () => `format version ${level} is not supported`,
    );
  }

  async #load(): Promise<void> {
    const { clock, hash, snapshots, hooks } = this.#options;
    this.#loading = true;
    while (this.#restoring !== null) {
      const ref: SnapshotRef = this.#restoring;
      const pause = () => clock.yield();
      const loaded = await loadSnapshot(snapshots, ref, { hash, pause, waitsForSpace: true });
      if (this.#restoring !== ref) { // a newer one came meanwhile
        if (loaded.ok) loaded.value.close();
        continue;
      }
      this.#restoring = null;
      if (!loaded.ok) return hooks.onFailure(loaded.error);
      this.#replace(loaded.value, ref);
    }
    this.#loading = false;
    hooks.onRestored(this.applied);
  }

  #replace(kv: KvState, ref: SnapshotRef): void {
    const { checkpointBytes } = this.#kv;
    this.#kv.close();
    this.#kv = kv;
    this.#ref = ref;
    this.lastCommand = kv.applied;
    this.#isUnused = isStartOfCluster(ref);
    this.#options.hooks.onDropped(checkpointBytes);
    this.#replayBytes = 0;
    this.#needed = undefined;
    this.#checkLevel();
    this.snapshotStarted();
  }
}

function isStartOfCluster({ position, membership }: SnapshotRef): boolean {
  return position.index === 0 || isBootstrapping(membership);
}

/** Options for loading a snapshot. The loader awaits `pause` often, so that other work can run. */
export type SnapshotLoadOptions = { readonly hash: Hash; readonly pause: () => Promise<void> };

/** Loads the state machine from the snapshot `ref`. Index 0 stands for the empty state. */
export async function loadSnapshot(
  snapshots: SnapshotStore,
  ref: SnapshotRef,
  options: {
    readonly hash: Hash;
    readonly pause: (step: StartupLoadProgress) => Promise<void>;
    /** Whether to wait when the values of an image fit neither on the disk nor into memory. */
    readonly waitsForSpace?: boolean;
  },
): Promise<Result<KvState, string>> {
  const [{ values }, { hash, waitsForSpace = false }] = [snapshots, options];
  if (ref.position.index === 0) return ok(KvState.empty(hash, values));
  const opened = snapshots.open(ref.position);
  if (!opened.ok) return err(describeStorageError(opened.error));
  const reader = opened.value;
  const { index } = ref.position;
  try {
    let readBytes = 0;
    const pause = (bytes: number) => {
      readBytes += bytes;
      return options.pause({ bytes, share: readBytes / reader.sizeBytes });
    };
    const source = {
      next: () =>
        !values.isBehind
          ? reader.next()
          : values.room({ waitsForSpace }).then((room) =>
            room.ok ? reader.next() : err(fromDiskError(room.error))
          ),
      get digest() {
        return reader.digest;
      },
    };
    const isCheckpoint = reader.head.valueFiles !== undefined;
    const state = await loadSnapshotData(source, { hash, pause, values, isCheckpoint });
    if (!state.ok) {
      const { error } = state;
      if (typeof error !== "string") return err(describeStorageError(error));
      return err(`snapshot at ${index}: ${error}`);
    }
    if (state.value.applied !== index) {
      state.value.close();
      return err(`snapshot at ${index} holds the state at ${state.value.applied}`);
    }
    return state;
  } finally {
    reader.close();
  }
}
