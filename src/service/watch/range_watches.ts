/**
 * Watches as etcd has them: of any range of keys, many on one stream, and by whole revisions. Like
 * those of `watch.ts` they are only cursors into the history, so a client that does not read needs no
 * memory.
 *
 * Invariants:
 * - a watch gets each change once and in order, all of one revision together, or it is ended;
 * - a watch is due, or has no change after its cursor and listens for the next one;
 * - no change of a revision follows a progress that covers it, and no progress is below a change that
 *   was sent. Clients resume after whichever they got last.
 */

import {
  bytesEqual,
  type Clock,
  err,
  limits,
  ok,
  prefixEnd,
  type Result,
  type Timer,
} from "../../base/mod.ts";
import {
  ACTIONS_LEVEL,
  type Change,
  type KeyRange,
  type Keys,
  rangeOfKeys,
  type Revision,
} from "../../kv/mod.ts";
import type { Replica } from "../../node/mod.ts";
import type { Access, Caller } from "../access.ts";
import type { Commands } from "../commands.ts";
import { type Answer, readFailure, refusal, type ServiceError } from "../errors.ts";
import { type NamedRange, nameOf, SharedBatches } from "./shared_batches.ts";
import { checkKeys } from "../validation.ts";
import type { Waker } from "./waker.ts";
import { isSame, isSameIn, type Watchable, watchableBy } from "./watchable.ts";

export type RangeWatchesOptions = {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly access: Access;
  readonly commands: Commands;
  readonly waker: Waker;
};

export type RangeWatchRequest = {
  readonly keys: Keys;
  /** The first revision. 0: after the present one. It may be in the future. */
  readonly from: Revision;
  /** Whether it gets a `progress` when it has had no changes for a while. */
  readonly wantsProgress: boolean;
  /** Absent: it wants all changes. */
  readonly wants?: ((change: Change) => boolean) | undefined;
};

/** `watch` is what the caller passed to `add`. */
export type StreamEvent<W> =
  /** All changes of the watch up to `revision` have been returned now. */
  | { kind: "changes"; watch: W; revision: Revision; changes: readonly Change[] }
  /** Null: for all watches of the stream. */
  | { kind: "progress"; watch: W | null; revision: Revision }
  /** The watch has ended. `revision` is the first one at which a new one can begin. */
  | { kind: "compacted"; watch: W; revision: Revision };

type Watch<W> = NamedRange & {
  readonly own: W;
  /** Of all keys in the range. */
  readonly prefix: Uint8Array;
  /** Changes up to this revision are not for it, or have been returned. */
  cursor: Revision;
  /** The revision of its last change, or the one before its first. */
  told: Revision;
  /** If it was ended by a change of the rules: the revision at which that happened. */
  resumesAt: Revision;
  /** The stream's tick at which it gets a progress, unless changes come before. */
  progressAt: number;
  /** Null while it is due. */
  stopListening: (() => void) | null;
};

const TICK_MS = 1_000;
/** In the work of a turn, a watch counts as so many changes. */
const WATCH_WORK = 32;
const NO_LEADER = refusal("noLeader", "This node has no leader; watch on another one.");
/** Lower than every history begins, so it leads to `compacted`. */
const LOST = -1;

export class RangeWatches {
  readonly #options: RangeWatchesOptions;
  readonly #all = { count: 0, batches: new SharedBatches() };

  constructor(options: RangeWatchesOptions) {
    this.#options = options;
  }

  /** `needsLeader`: the stream ends when this node is cut off, so that its client goes to another. */
  async open<W extends RangeWatchRequest>(
    caller: Caller,
    { needsLeader }: { readonly needsLeader: boolean },
  ): Answer<WatchStream<W>> {
    const { commands, replica, access } = this.#options;
    const mustAsk = !commands.hasLevel(ACTIONS_LEVEL) || (needsLeader && replica.leader === null);
    const refused = mustAsk
      ? await commands.checkLevel(ACTIONS_LEVEL, commands.deadline())
      : replica.outage && readFailure(replica.outage);
    if (refused !== null) return err(refused);
    const visible = watchableBy({ access, caller });
    if (!visible.ok) return visible;
    replica.state.history.extend();
    const options = { ...this.#options, caller, needsLeader, all: this.#all };
    return ok(new WatchStream(options, visible.value));
  }
}

type StreamOptions = RangeWatchesOptions & {
  readonly caller: Caller;
  readonly needsLeader: boolean;
  /** Of the watches of all streams. */
  readonly all: { count: number; readonly batches: SharedBatches };
};

export class WatchStream<W extends RangeWatchRequest> {
  readonly #options: StreamOptions;
  readonly #watches = new Map<W, Watch<W>>();
  /** Those that have to read the history, in the order in which they will. */
  readonly #due = new Set<Watch<W>>();
  /** Those that are owed a progress. */
  readonly #quiet = new Set<Watch<W>>();
  readonly #timer: Timer;
  #ticks = 0;
  #leaderAtTick = 0;
  /** The client has asked for progress. Until it is sent, no watch goes beyond this revision. */
  #wantedProgress: Revision | null = null;
  /** It has asked again since. The revision stays, or it would never be reached under load. */
  #isAskedAgain = false;
  /** As of `#version` of the access. */
  #visible: Watchable;
  #version: number;
  #failure: ServiceError | null = null;
  #resume: (() => void) | null = null;

  constructor(options: StreamOptions, visible: Watchable) {
    this.#options = options;
    this.#visible = visible;
    this.#version = options.access.version;
    this.#timer = options.clock.every(TICK_MS, () => this.#tick());
  }

  /** Returns the present revision. */
  add(own: W): Result<Revision, ServiceError> {
    const { commands, replica, all } = this.#options;
    const range = rangeOfKeys(own.keys);
    const refused = checkKeys(own.keys) ?? this.#followRules() ?? this.#refuse(range);
    if (refused !== null) return err(refused);
    const { known } = commands;
    const isCompacted = own.from !== 0 && own.from < replica.state.compacted;
    const watch: Watch<W> = {
      own,
      range,
      name: nameOf(range),
      prefix: own.keys instanceof Uint8Array ? own.keys : commonPrefix(range),
      cursor: isCompacted ? LOST : own.from === 0 ? known : own.from - 1,
      told: own.from === 0 ? known : own.from - 1,
      resumesAt: 0,
      progressAt: this.#nextProgressAt(own),
      stopListening: null,
    };
    this.#watches.set(own, watch);
    all.count++;
    // The answer to this call says `known`, so no progress may be below that.
    if (this.#wantedProgress !== null) this.#wantedProgress = known;
    this.#makeDue(watch);
    return ok(known);
  }

  remove(own: W): void {
    const watch = this.#watches.get(own);
    if (watch === undefined) return;
    watch.stopListening?.();
    this.#watches.delete(own);
    this.#due.delete(watch);
    this.#quiet.delete(watch);
    this.#options.all.count--;
  }

  /** A `progress` for all watches follows their changes up to the present revision. */
  requestProgress(): void {
    this.#isAskedAgain = this.#wantedProgress !== null;
    this.#wantedProgress ??= this.#options.commands.known;
    this.wake();
  }

  /** What has to be sent now, which may be nothing. An error ends the stream. */
  take(): Result<StreamEvent<W>[], ServiceError> {
    const failure = this.#failure ?? this.#followRules();
    if (failure !== null) return err(failure);
    const { waker, replica: { state } } = this.#options;
    waker.look();
    const events: StreamEvent<W>[] = [];
    const upTo = Math.min(state.applied, this.#wantedProgress ?? Infinity);
    this.#takeChanges(events, upTo);
    if (upTo === this.#wantedProgress) this.#takeWantedProgress(events, upTo);
    else if (this.#wantedProgress === null) this.#takeQuiet(events, upTo);
    return ok(events);
  }

  /**
   * To be sent before the stream is ended. A quiet watch would otherwise resume at an old revision,
   * which a node that has restarted no longer has. A node with wrong data says nothing.
   */
  lastProgress(): StreamEvent<W>[] {
    const { waker, replica: { state, outage } } = this.#options;
    if ((outage !== null && outage.code !== "stopping") || this.#followRules() !== null) return [];
    waker.look();
    return this.#watches.values().flatMap((watch): StreamEvent<W>[] => {
      const revision = watch.stopListening === null ? watch.cursor : state.applied;
      return revision > watch.told ? [{ kind: "progress", watch: watch.own, revision }] : [];
    }).toArray();
  }

  /** Resolves when `take` may have more. */
  async wait(): Promise<void> {
    const { clock, replica } = this.#options;
    const isBehind = (this.#wantedProgress ?? 0) > replica.state.applied;
    const hasWork = this.#due.size > 0 ||
      (!isBehind && (this.#wantedProgress !== null || this.#quiet.size > 0));
    if (hasWork || this.#failure !== null) return await clock.yield();
    const stop = isBehind ? replica.advances.listen(() => this.wake()) : null;
    await new Promise<void>((resolve) => this.#resume = resolve);
    stop?.();
  }

  /** Ends `wait`. */
  wake(): void {
    if (this.#resume !== null) this.#options.waker.inTurn(this.#resume);
    this.#resume = null;
  }

  /** Must be called. May be called repeatedly. */
  end(): void {
    this.#timer.cancel();
    this.#options.all.batches.clear();
    for (const own of this.#watches.keys()) this.remove(own);
    this.wake();
  }

  #refuse(range: KeyRange): ServiceError | null {
    const { access, caller, all } = this.#options;
    if (this.#watches.size >= limits.watchesPerStreamMax || all.count >= limits.rangeWatchesMax) {
      const detail = `A stream has at most ${limits.watchesPerStreamMax} watches, and a node ` +
        `${limits.rangeWatchesMax}.`;
      return refusal("overloaded", detail);
    }
    if (this.#visible.includes === null || this.#visible.partsOf(range).length > 0) return null;
    return access.refuseRange(caller, "watch", range) ?? access.refuseRange(caller, "read", range);
  }

  /** A watch in which the caller may see other keys than before ends, so that it reads all again. */
  #followRules(): ServiceError | null {
    const { version } = this.#options.access;
    if (version === this.#version) return null;
    const visible = watchableBy(this.#options);
    if (!visible.ok) return visible.error;
    if (!isSame(this.#visible, visible.value)) {
      for (const watch of this.#watches.values()) {
        if (isSameIn(watch.range, this.#visible, visible.value)) continue;
        [watch.cursor, watch.resumesAt] = [LOST, this.#options.replica.state.applied];
        this.#makeDue(watch);
      }
    }
    [this.#visible, this.#version] = [visible.value, version];
    return null;
  }

  #takeChanges(events: StreamEvent<W>[], upTo: Revision): void {
    const { replica: { state }, all } = this.#options;
    const { includes } = this.#visible;
    let [countMax, bytesMax]: [number, number] = [
      limits.streamChangesPerTurnMax,
      limits.watchBytesPerTurnMax,
    ];
    // Watches that have more go to the end, and are not visited twice.
    for (const watch of this.#due.values().take(this.#due.size)) {
      if (countMax <= 0 || bytesMax <= 0) return;
      this.#due.delete(watch);
      const { own, cursor } = watch;
      const batch = all.batches.read(state, watch, { upTo, countMax, bytesMax });
      if (batch === null) {
        const revision = Math.max(state.compacted, state.history.pastFloor + 1, watch.resumesAt);
        events.push({ kind: "compacted", watch: own, revision });
        this.remove(own);
        countMax -= WATCH_WORK;
        continue;
      }
      const changes = includes ? batch.changes.filter(({ key }) => includes(key)) : batch.changes;
      const wanted = own.wants ? changes.filter(own.wants) : changes;
      if (wanted.length > 0) {
        events.push({ kind: "changes", watch: own, revision: batch.upTo, changes: wanted });
        watch.told = (wanted.at(-1) as Change).revision;
        watch.progressAt = this.#nextProgressAt(own);
        this.#quiet.delete(watch);
      }
      countMax -= WATCH_WORK + batch.examined;
      bytesMax -= batch.bytes;
      watch.cursor = Math.max(cursor, batch.upTo);
      if (watch.cursor < state.applied) this.#due.add(watch);
      else this.#listen(watch);
    }
  }

  /** Not for watches from the future, whose clients would resume too early. They ask again. */
  #takeWantedProgress(events: StreamEvent<W>[], revision: Revision): void {
    if (this.#due.values().some(({ cursor }) => cursor < revision)) return;
    const { known } = this.#options.commands;
    this.#wantedProgress = this.#isAskedAgain && known > revision ? known : null;
    this.#isAskedAgain = false;
    const isEarly = this.#watches.keys().some(({ from }) => from - 1 > revision);
    if (!isEarly) events.push({ kind: "progress", watch: null, revision });
  }

  #takeQuiet(events: StreamEvent<W>[], revision: Revision): void {
    for (
      const watch of this.#quiet.values().take(limits.streamChangesPerTurnMax / WATCH_WORK + 1)
    ) {
      this.#quiet.delete(watch);
      const position = watch.stopListening === null ? watch.cursor : revision;
      // A watch that is lost, or begins at the first revision and has read nothing, has no position.
      if (watch.cursor > revision || position < 1) continue;
      events.push({ kind: "progress", watch: watch.own, revision: position });
    }
  }

  #listen(watch: Watch<W>): void {
    watch.stopListening = this.#options.waker.listen(watch.prefix, ({ revision }) => {
      watch.cursor = Math.max(watch.cursor, revision);
      this.#makeDue(watch);
    });
  }

  #makeDue(watch: Watch<W>): void {
    watch.stopListening?.();
    watch.stopListening = null;
    this.#due.add(watch);
    this.wake();
  }

  #nextProgressAt({ wantsProgress }: W): number {
    return wantsProgress ? this.#ticks + limits.rangeWatchProgressMs / TICK_MS : Infinity;
  }

  #tick(): void {
    const { replica, needsLeader, access } = this.#options;
    this.#ticks++;
    this.#options.all.batches.clear();
    if (replica.leader !== null) this.#leaderAtTick = this.#ticks;
    const leaderlessMs = (this.#ticks - this.#leaderAtTick) * TICK_MS;
    if (needsLeader && leaderlessMs >= limits.leaderlessMsMax) this.#failure = NO_LEADER;
    for (const watch of this.#watches.values()) {
      if (watch.progressAt > this.#ticks) continue;
      watch.progressAt = this.#nextProgressAt(watch.own);
      this.#quiet.add(watch);
    }
    const hasNews = this.#failure !== null || access.version !== this.#version;
    if (hasNews || this.#quiet.size > 0) this.wake();
  }
}

function commonPrefix({ start, end }: KeyRange): Uint8Array {
  const afterPrefix = prefixEnd(start);
  if (end !== null && afterPrefix !== null && bytesEqual(afterPrefix, end)) return start;
  let length = 0;
  while (end !== null && length < start.length && start[length] === end[length]) length++;
  return start.subarray(0, length);
}
