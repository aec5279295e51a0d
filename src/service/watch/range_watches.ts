/**
 * Watches as etcd has them: of any range of keys, many on one stream, and by whole revisions.
 *
 * Invariants:
 * - a watch gets each change once and in order, all of one revision together, or it is ended;
 * - a watch is due, which means that it has to read the history, or its cursor is listening;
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
import { checkKeys } from "../validation.ts";
import { afterRevision, LOST_POSITION, WatchCursor } from "./cursor.ts";
import { WatchPermissions } from "./permissions.ts";
import { rangeIdOf, SharedBatches } from "./shared_batches.ts";
import { Waiter, type Waker } from "./waker.ts";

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

type Watch<W> = {
  readonly request: W;
  readonly range: KeyRange;
  readonly rangeId: string;
  readonly cursor: WatchCursor;
  /** The revision of the last change that was sent; at first, the one before the watch begins. */
  lastSent: Revision;
  /** If it was ended by a change of the rules: the revision at which that happened. */
  resumesAt: Revision;
  /** The stream's tick at which it gets a progress, unless changes come before. */
  progressAt: number;
};

const TICK_MS = 1_000;
/** In the work of a turn, a watch counts as so many changes. */
const WATCH_WORK = 32;
const NO_LEADER = refusal("noLeader", "This node has no leader; watch on another one.");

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
    const permissions = WatchPermissions.of(access, caller);
    if (!permissions.ok) return permissions;
    replica.state.history.extend();
    const options = { ...this.#options, needsLeader, all: this.#all };
    return ok(new WatchStream(options, permissions.value));
  }
}

type StreamOptions = RangeWatchesOptions & {
  readonly needsLeader: boolean;
  /** The number of watches on all streams of this node, and the batches that they share. */
  readonly all: { count: number; readonly batches: SharedBatches };
};

export class WatchStream<W extends RangeWatchRequest> {
  readonly #options: StreamOptions;
  readonly #watches = new Map<W, Watch<W>>();
  /** The watches that have to read the history, in the order in which they will. */
  readonly #due = new Set<Watch<W>>();
  /** The watches that have had no change for so long that they get a progress. */
  readonly #quiet = new Set<Watch<W>>();
  readonly #permissions: WatchPermissions;
  readonly #waiter: Waiter;
  readonly #timer: Timer;
  #ticks = 0;
  #leaderAtTick = 0;
  /** The client has asked for progress. Until it is sent, no watch goes beyond this revision. */
  #wantedProgress: Revision | null = null;
  /** A further request does not raise `#wantedProgress`, which under load would never be reached. */
  #isAskedAgain = false;
  #failure: ServiceError | null = null;

  constructor(options: StreamOptions, permissions: WatchPermissions) {
    this.#options = options;
    this.#permissions = permissions;
    this.#waiter = new Waiter(options);
    this.#timer = options.clock.every(TICK_MS, () => this.#tick());
  }

  /** Returns the present revision. */
  add(request: W): Result<Revision, ServiceError> {
    const { commands, replica, waker, all } = this.#options;
    const range = rangeOfKeys(request.keys);
    const refused = checkKeys(request.keys) ?? this.#followRules() ?? this.#checkCount() ??
      this.#permissions.checkRange(range);
    if (refused !== null) return err(refused);
    const { known } = commands;
    const isCompacted = request.from !== 0 && request.from < replica.state.compacted;
    const after = request.from === 0 ? known : request.from - 1;
    const prefix = request.keys instanceof Uint8Array ? request.keys : commonPrefix(range);
    const watch: Watch<W> = {
      request,
      range,
      rangeId: rangeIdOf(range),
      cursor: new WatchCursor(waker, prefix, isCompacted ? LOST_POSITION : afterRevision(after)),
      lastSent: after,
      resumesAt: 0,
      progressAt: this.#nextProgressAt(request),
    };
    this.#watches.set(request, watch);
    all.count++;
    // The answer to this call says `known`, so no progress may be below that.
    if (this.#wantedProgress !== null) this.#wantedProgress = known;
    this.#makeDue(watch);
    return ok(known);
  }

  remove(request: W): void {
    const watch = this.#watches.get(request);
    if (watch === undefined) return;
    watch.cursor.stopListening();
    this.#watches.delete(request);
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
   * which a node that has restarted no longer has. A node whose data may be wrong sends none.
   */
  lastProgress(): StreamEvent<W>[] {
    const { waker, replica: { outage } } = this.#options;
    if ((outage !== null && outage.code !== "stopping") || this.#followRules() !== null) return [];
    waker.look();
    return this.#watches.values().flatMap((watch): StreamEvent<W>[] => {
      const { revision } = watch.cursor;
      return revision > watch.lastSent
        ? [{ kind: "progress", watch: watch.request, revision }]
        : [];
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
    await this.#waiter.wait();
    stop?.();
  }

  /** Ends `wait`. */
  wake(): void {
    this.#waiter.wake();
  }

  /** Must be called. May be called repeatedly. */
  end(): void {
    this.#timer.cancel();
    this.#options.all.batches.clear();
    for (const request of this.#watches.keys()) this.remove(request);
    this.wake();
  }

  #checkCount(): ServiceError | null {
    const { watchesPerStreamMax: streamMax, rangeWatchesMax: nodeMax } = limits;
    if (this.#watches.size < streamMax && this.#options.all.count < nodeMax) return null;
    return refusal(
      "overloaded",
      `A stream has at most ${streamMax} watches, and a node ${nodeMax}.`,
    );
  }

  /** A watch in which the caller may see other keys than before ends, so that it reads all again. */
  #followRules(): ServiceError | null {
    const differs = this.#permissions.update();
    if (!differs.ok) return differs.error;
    if (differs.value === null) return null;
    for (const watch of this.#watches.values()) {
      if (!differs.value(watch.range)) continue;
      watch.cursor.moveTo(LOST_POSITION);
      watch.resumesAt = this.#options.replica.state.applied;
      this.#makeDue(watch);
    }
    return null;
  }

  #takeChanges(events: StreamEvent<W>[], upTo: Revision): void {
    const { replica: { state }, all } = this.#options;
    let [countMax, bytesMax]: [number, number] = [
      limits.streamChangesPerTurnMax,
      limits.watchBytesPerTurnMax,
    ];
    // Watches that have more go to the end, and are not visited twice.
    for (const watch of this.#due.values().take(this.#due.size)) {
      if (countMax <= 0 || bytesMax <= 0) return;
      this.#due.delete(watch);
      const { request, range, rangeId, cursor } = watch;
      const query = { range, rangeId, upTo, countMax, bytesMax };
      const batch = all.batches.read(state, cursor.revision, query);
      if (batch === null) {
        const revision = Math.max(state.compacted, state.history.pastFloor + 1, watch.resumesAt);
        events.push({ kind: "compacted", watch: request, revision });
        this.remove(request);
        countMax -= WATCH_WORK;
        continue;
      }
      const changes = this.#permissions.filter(batch.changes);
      const wanted = request.wants ? changes.filter(request.wants) : changes;
      if (wanted.length > 0) {
        events.push({ kind: "changes", watch: request, revision: batch.upTo, changes: wanted });
        watch.lastSent = (wanted.at(-1) as Change).revision;
        watch.progressAt = this.#nextProgressAt(request);
        this.#quiet.delete(watch);
      }
      countMax -= WATCH_WORK + batch.examined;
      bytesMax -= batch.bytes;
      cursor.skipTo(batch.upTo);
      if (cursor.revision < state.applied) this.#due.add(watch);
      else cursor.listen(() => this.#makeDue(watch));
    }
  }

  /**
   * Sends nothing while a watch begins at a later revision, because its client would resume too early.
   * Clients ask again then.
   */
  #takeWantedProgress(events: StreamEvent<W>[], revision: Revision): void {
    if (this.#due.values().some(({ cursor }) => cursor.revision < revision)) return;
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
      const position = watch.cursor.revision;
      // A watch that is lost, or begins at the first revision and has read nothing, has no position.
      if (position > revision || position < 1) continue;
      events.push({ kind: "progress", watch: watch.request, revision: position });
    }
  }

  #makeDue(watch: Watch<W>): void {
    this.#due.add(watch);
    this.wake();
  }

  #nextProgressAt({ wantsProgress }: W): number {
    return wantsProgress ? this.#ticks + limits.rangeWatchProgressMs / TICK_MS : Infinity;
  }

  #tick(): void {
    const { replica, needsLeader } = this.#options;
    this.#ticks++;
    this.#options.all.batches.clear();
    if (replica.leader !== null) this.#leaderAtTick = this.#ticks;
    const leaderlessMs = (this.#ticks - this.#leaderAtTick) * TICK_MS;
    if (needsLeader && leaderlessMs >= limits.leaderlessMsMax) this.#failure = NO_LEADER;
    for (const watch of this.#watches.values()) {
      if (watch.progressAt > this.#ticks) continue;
      watch.progressAt = this.#nextProgressAt(watch.request);
      this.#quiet.add(watch);
    }
    const hasNews = this.#failure !== null || this.#permissions.isOutdated;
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
