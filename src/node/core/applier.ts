/**
 * Applies committed entries to the state machine, a limited number per turn, so that a long backlog
 * does not delay heartbeats and clients. Replaces the state machine when a snapshot is installed.
 *
 * Invariants:
 * - N4 entries are applied in order, each once; `kv.applied` is the last one.
 * - N5 while a snapshot is being loaded, nothing is applied, and reads see the old items.
 *
 * Applying never waits for the disk within a turn. The applier pauses if an entry needs a value
 * from disk, or if too many values are still unwritten. It calls `onResumed` when it can go on.
 */

import { type Clock, type Hash, invariant, limits } from "../../base/mod.ts";
import {
  decodeCommand,
  keysReadBy,
  type KvState,
  type NeededValues,
  type Outcome,
  type Unreadable,
} from "../../state/kv/mod.ts";
import {
  type Entry,
  type Index,
  isBootstrapping,
  type Raft,
  type RecoveredLog,
  type SnapshotRef,
  snapshotRefAt,
} from "../../consensus/raft/mod.ts";
import type { SnapshotStore } from "../../storage/mod.ts";
import type { Wanted } from "../../state/values/mod.ts";
import { loadSnapshot } from "./load_snapshot.ts";
import type { ReplicaState } from "./replica_state.ts";

export type ApplierHooks = {
  /** Called after each applied entry. `outcome` is null if the entry is not a command. */
  onApplied(entry: Entry, outcome: Outcome | null): void;
  /** Called just before a snapshot replaces `state`. */
  onReplacing?(state: KvState): void;
  /** Called when a snapshot has replaced the state. `index` is the new applied index. */
  onRestored(index: Index): void;
  /** Called when a snapshot replaces the state. About `bytes` of memory become garbage. */
  onDropped(bytes: number): void;
  /** Called when a wait for the disk has ended, so that the node calls `advance` again. */
  onResumed(): void;
  /**
   * Called when the next entry needs a stored value that cannot be read. The applier retries the
   * entry when the returned promise resolves.
   */
  onUnreadable(unreadable: Unreadable): Promise<void>;
  /** Called when an installed snapshot fails to load. The node must then stop. */
  onFailure(reason: string): void;
};

/** The state with which a node starts. It is that of an increment if `ref` is after the snapshot. */
export type StartState = {
  readonly kv: KvState;
  readonly ref: SnapshotRef;
  /** How many items were written or deleted between the snapshot and `ref`. */
  readonly changes: number;
};

export type ApplierOptions = {
  readonly clock: Clock;
  readonly hash: Hash;
  readonly snapshots: SnapshotStore;
  readonly replica: ReplicaState;
  /** The highest format level that this node supports. */
  readonly levelMax: number;
  readonly hooks: ApplierHooks;
};

export class Applier {
  /** The index of the last applied command that needed to read a stored value. */
  lastReader: Index = 0;
  /**
   * The index of the last applied command. Installing a snapshot sets it to the snapshot's index.
   */
  lastCommand: Index = 0;
  /** The cost of all entries after the snapshot that the node started from, in small writes. */
  replayCost: number;
  readonly #options: ApplierOptions;
  #kv: KvState;
  /**
   * The metadata, such as term and membership, that a snapshot of the present state would have. Its
   * index may be stale, because only a new term or a non-command entry updates this field.
   */
  #ref: SnapshotRef;
  /** Whether the cluster is newly founded or restored, and no command has been applied yet. */
  #isUnused: boolean;
  #restoring: SnapshotRef | null = null;
  readonly #replica: ReplicaState;
  #isWaiting = false;
  /** The stored values that the next entry needs. Set while that entry waits for them to load. */
  #needed: NeededValues | undefined;
  /** The index of the last entry whose stored values were prefetched from disk. */
  #prefetched: Index = 0;
  #sinceSnapshot: { bytes: number; entries: number; changes: number };
  /** The payload bytes of the log that remain to be replayed after a restart. */
  #replayBytes: number;

  constructor(
    options: ApplierOptions,
    { kv, ref, changes }: StartState,
    recovered?: Pick<RecoveredLog, "snapshot" | "evicted">,
  ) {
    this.#options = options;
    this.#replica = options.replica;
    this.#kv = kv;
    this.#ref = ref;
    this.#isUnused = isStartOfCluster(ref);
    const { snapshot = ref, evicted: { lengths = [] } = {} } = recovered ?? {};
    const entries = ref.position.index - snapshot.position.index;
    const sum = (some: readonly number[]) => some.reduce((all, bytes) => all + bytes, 0);
    this.#replayBytes = sum(lengths.slice(entries));
    const bytes = sum(lengths.slice(0, entries));
    this.#sinceSnapshot = { bytes, entries, changes: Math.max(entries, changes) };
    this.replayCost = replayCostOf(this.#sinceSnapshot);
    // An increment does not say whether its entries have read values, and the next start may lack it.
    if (entries > 0) this.lastReader = kv.applied;
  }

  get kv(): KvState {
    return this.#kv;
  }

  get applied(): Index {
    return this.#kv.applied;
  }

  /** The applied index, or the index of the snapshot that is being loaded if that is higher. */
  get reaches(): Index {
    return Math.max(this.applied, this.#restoring?.position.index ?? 0);
  }

  /**
   * Whether a snapshot at `index` should be loaded. It must be newer than the state. If the state
   * needs repair, a snapshot at the same index will do too.
   */
  needs(index: Index): boolean {
    return index > this.reaches ||
      (this.#replica.needsRepair && !this.#replica.isLoading && index === this.applied);
  }

  /**
   * The position and membership to record in a checkpoint, or null if no checkpoint can be made.
   * Raft cannot supply them, because a node with a full disk applies entries that its log lacks.
   */
  get checkpointRef(): SnapshotRef | null {
    if (!this.#replica.isCurrent || this.#kv.needsConversion) return null;
    return { ...this.#ref, position: { index: this.applied, term: this.#ref.position.term } };
  }

  /**
   * Whether the state is valid and Raft's log covers every applied entry, so that a snapshot can be
   * taken. A node with a full disk may have applied entries that its log lacks.
   */
  isInLogOf(raft: Raft): boolean {
    return this.#replica.isCurrent && raft.status.applied === this.applied;
  }

  /** How much was applied since the last snapshot. Each entry adds at least 1 to `changes`. */
  get sinceSnapshot(): { bytes: number; entries: number; changes: number } {
    return { ...this.#sinceSnapshot };
  }

  /** Resets the counters of `sinceSnapshot`, because a snapshot of the present state has begun. */
  snapshotStarted(): void {
    this.#sinceSnapshot = { bytes: 0, entries: 0, changes: 0 };
  }

  /**
   * Applies the next batch of committed entries. They come from Raft's log, or from memory if the
   * disk was too full to store them. Returns true if more can be applied right away.
   *
   * `gate` may delay an entry. The gate must then schedule another turn of the node's loop.
   */
  advance(raft: Raft, gate?: { holdsBack(entry: Entry): boolean }): boolean {
    if (this.#isWaiting || !this.#replica.isCurrent) return false;
    if (this.#kv.values.isBehind) {
      // Too many values are still unwritten, so applying pauses until the disk has caught up. If
      // writing them fails, the node halts, and applying never resumes.
      this.#wait(this.#kv.values.room().then(({ ok }) => ok));
      return false;
    }
    const { commit } = raft;
    const entries = this.applied < commit
      ? raft.entries(this.applied + 1, commit, {
        countMax: limits.applyEntriesPerTurnMax,
        bytesMax: limits.applyBytesPerTurnMax,
      })
      : this.#replica.nextUnstored(this.applied);
    const workMax = this.#kv.work + limits.applyWorkPerTurnMax;
    let isHeldBack = false;
    for (const entry of entries) {
      isHeldBack = (gate?.holdsBack(entry) ?? false) || !this.#apply(entry);
      if (this.#isWaiting) this.#prefetch(entries);
      if (isHeldBack) break;
      if (this.#kv.work >= workMax || this.#replica.needsRepair) break;
    }
    raft.applied(Math.min(this.applied, commit));
    this.#replica.applied(this.applied);
    return !isHeldBack && this.applied < Math.max(commit, this.#replica.unstoredEnd);
  }

  /**
   * Starts loading the snapshot `ref` to replace the state, unless `needs` rejects it. If an
   * earlier snapshot is still being loaded, that one is discarded.
   */
  restore(ref: SnapshotRef): void {
    if (!this.needs(ref.position.index)) return;
    this.#restoring = ref;
    if (!this.#replica.isLoading) void this.#load();
  }

  /** Replaces the state by `kv`, loaded from the snapshot `ref`. Check `needs` first. */
  adopt(kv: KvState, ref: SnapshotRef): void {
    this.#replace(kv, ref);
    this.#replica.replaced(this.applied);
    this.#options.hooks.onRestored(this.applied);
  }

  /**
   * Applies `entry`. Returns false instead if values that it needs must first be read from disk.
   */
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
    // `bytes` estimates the cost of replaying the log, which can far exceed the payload size. For
    // example, a command that appends 10 bytes to a 1 MiB value rewrites the whole 1 MiB.
    const bytes = Math.max(entry.payload.length, this.#kv.writtenBytes - writtenBytes);
    const changes = Math.max(1, this.#kv.changesOfEntry);
    since.bytes += bytes;
    since.entries++;
    since.changes += changes;
    this.replayCost += replayCostOf({ bytes, changes });
    this.#options.hooks.onApplied(entry, outcome);
    return true;
  }

  async #fetch(needed: NeededValues): Promise<boolean> {
    const loaded = await needed.load("apply");
    if (!loaded.ok && needed === this.#needed) await this.#options.hooks.onUnreadable(loaded.error);
    return true;
  }

  /**
   * Prefetches the values that later entries will read, so that each entry need not wait for its
   * own disk read. Key ranges are skipped: looking up their items costs as much as applying the
   * entry.
   */
  #prefetch(entries: readonly Entry[]): void {
    const wanted: Wanted[] = [];
    let [keys, bytes] = [0, 0];
    for (const { index, kind, payload } of entries) {
      if (keys >= limits.applyEntriesPerTurnMax || bytes >= limits.applyBytesPerTurnMax) break;
      if (index <= Math.max(this.applied + 1, this.#prefetched)) continue;
      this.#prefetched = index;
      const command = kind === "command" ? decodeCommand(payload) : undefined;
      for (const key of command?.ok ? keysReadBy(command.value, this.#kv) : []) {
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
    this.#replica.beginLoad();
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
    this.#replica.replaced(this.applied);
    hooks.onRestored(this.applied);
  }

  #replace(kv: KvState, ref: SnapshotRef): void {
    this.#options.hooks.onReplacing?.(this.#kv);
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

/** Replaying this many bytes of values takes as long as one small write. */
const BYTES_PER_WRITE = 2_048;

export function replayCostOf({ bytes, changes }: { bytes: number; changes: number }): number {
  return changes + bytes / BYTES_PER_WRITE;
}

function isStartOfCluster({ position, membership }: SnapshotRef): boolean {
  return position.index === 0 || isBootstrapping(membership);
}
