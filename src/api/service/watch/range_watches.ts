/**
 * The watches of etcd's API. Each covers any range of keys and gets whole revisions, and many share
 * one stream.
 *
 * Invariants:
 * - a watch gets each change once and in order, all of one revision together, or it is ended;
 * - each watch is either due (it has to read the history), or its cursor listens for changes;
 * - a progress event never overtakes a change that it covers, and never names a revision below one
 *   that was sent. Clients resume after whichever they got last.
 */

import {
  type Account,
  bytesEqual,
  type Clock,
  compareBytes,
  err,
  type Hash,
  limits,
  type MaybePromise,
  ok,
  type Pool,
  prefixEnd,
  type Result,
  type Timer,
} from "../../../base/mod.ts";
import {
  type Change,
  endOf,
  type KeyOrRange,
  type KeyRange,
  type LogEntryChangesBatch,
  type LogEntryChangesQuery,
  type LongEntry,
  rangeOfKeys,
  type Revision,
} from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import { type Access, accountOf, type Caller } from "../access.ts";
import type { Commands } from "../commands.ts";
import {
  type Answer,
  readFailure,
  refusal,
  type ServiceError,
  UNREADABLE_HISTORY,
} from "../errors.ts";
import { checkKeys } from "../validation.ts";
import { type ChangeStream, changeStreamOf } from "./change_stream.ts";
import { CURSOR_BEFORE_HISTORY, WatchCursor } from "./cursor.ts";
import { WatchPermissions } from "./permissions.ts";
import type { QuietSpan } from "./quiet_spans.ts";
import { QuietWatches } from "./quiet_watches.ts";
import { ChangeBatchCache, rangeIdOf } from "./shared_batches.ts";
import type { Turns } from "../sharing/scheduler.ts";
import { Waiter, type Waker } from "./waker.ts";
import { linearize } from "../linearize.ts";

export type RangeWatchesOptions = {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly access: Access;
  readonly commands: Commands;
  readonly waker: Waker;
  readonly hash?: Hash | undefined;
  /** The watches of all kinds on this node. */
  readonly pool: Pool;
};

export type RangeWatchRequest = {
  readonly keys: KeyOrRange;
  /** The first revision to report, which may be in the future. 0 means the next revision. */
  readonly from: Revision;
  /** Whether the watch gets a `progress` event when it has had no changes for a while. */
  readonly wantsProgress: boolean;
  /** Whether changes come with the items that they replaced. */
  readonly wantsPrevious?: boolean | undefined;
  /** The kinds of changes that are not reported. */
  readonly omitsPuts?: boolean;
  readonly omitsDeletes?: boolean;
};

/** An event for the client. `watch` is the request that was passed to `WatchStream.add`. */
export type StreamEvent<W> =
  /** All changes of the watch up to `revision` have been returned now. */
  | { kind: "changes"; watch: W; revision: Revision; changes: readonly Change[] }
  /** The same for one long revision. It is the last of the events that are taken together. */
  | { kind: "longRevision"; watch: W; revision: Revision; changes: ChangeStream }
  /** There are no further changes up to `revision`, for `watch` or (if null) for all watches. */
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
  /** After this revision the watch has had no change, not even one that is hidden from its caller. */
  quietAfter: Revision;
  /**
   * For a watch from the present, the revision at which it was created, until it gets a change.
   * etcd's Go client resumes at this revision, and not after it.
   */
  createdAt: Revision | null;
  /** The revision at which a change of the access rules has ended the watch, or else 0. */
  resumesAt: Revision;
  /** The timer tick at which the watch gets a progress event, unless a change is sent first. */
  progressAt: number;
};

/** `stream` has those changes of a long revision that the watch gets, if there are any. */
type Batch = LogEntryChangesBatch & {
  readonly stream?: ChangeStream;
  /** Whether that revision is an event for such a watch, also if it is hidden from this caller. */
  readonly isEvent?: boolean;
};

const TICK_MS = 1_000;
/** A revision with more changes than this is assumed to concern a new watch. */
const EXAMINED_AT_START_MAX = 256;
const KEY_BYTES_PER_WATCH = 512;
/** The fixed cost of serving one watch in a turn, measured in changes examined. */
const WATCH_WORK = 32;
const STOPPED = refusal("stopping", "This node has stopped; watch on another one.");
const NO_LEADER = refusal("noLeader", "This node has no leader; watch on another one.");

export class RangeWatches {
  readonly #options: RangeWatchesOptions;
  readonly #batches = new ChangeBatchCache();
  readonly #quietWatches: QuietWatches;

  constructor(options: RangeWatchesOptions) {
    this.#quietWatches = new QuietWatches(options);
    this.#options = options;
  }

  /** Opens a stream of watches. With `needsLeader`, it ends when this node has no leader. */
  async open<W extends RangeWatchRequest>(
    caller: Caller,
    { needsLeader }: { readonly needsLeader: boolean },
  ): Answer<WatchStream<W>> {
    const { commands, replica, access } = this.#options;
    const refused = replica.state.needsConversion || (needsLeader && replica.leader === null)
      ? await linearize(replica, commands.deadline())
      : replica.inability && readFailure(replica.inability);
    if (refused !== null) return err(refused);
    const permissions = WatchPermissions.of(access, caller);
    if (!permissions.ok) return permissions;
    const options = {
      ...this.#options,
      needsLeader,
      batches: this.#batches,
      quietWatches: this.#quietWatches,
      account: accountOf(caller),
      turns: commands.turnsOf(caller),
    };
    return ok(new WatchStream(options, permissions.value));
  }
}

type StreamOptions = RangeWatchesOptions & {
  readonly needsLeader: boolean;
  readonly batches: ChangeBatchCache;
  readonly quietWatches: QuietWatches;
  readonly account: Account;
  readonly turns: Turns;
};

export class WatchStream<W extends RangeWatchRequest> {
  readonly #options: StreamOptions;
  readonly #watches = new Map<W, Watch<W>>();
  /** The watches that have to read the history, in the order in which they will. */
  readonly #due = new Set<Watch<W>>();
  /** The watches that have had no change for so long that they get a progress event. */
  readonly #quiet = new Set<Watch<W>>();
  /** The watches that were created at a revision which has not been examined yet. */
  readonly #new = new Set<Watch<W>>();
  readonly #permissions: WatchPermissions;
  readonly #waiter: Waiter;
  readonly #timer: Timer;
  #ticks = 0;
  #leaderAtTick = 0;
  /**
   * The revision for which the client has requested a progress event, or null. No watch reads
   * beyond it until that event is sent.
   */
  #requestedProgress: Revision | null = null;
  /**
   * Whether a second progress request is waiting. It is answered after the first, because raising
   * `#requestedProgress` for each request could delay the answer forever under load.
   */
  #isAskedAgain = false;
  #takenBytes = 0;
  /** Whether the next events may be long, and so need a long turn. */
  #isLong = false;
  /**
   * The read of the first due watch, if it had to wait for the disk. `batch` is undefined until it
   * has ended. The other watches wait too, so that a stream has only one batch in memory.
   */
  #slowRead: { watch: Watch<W>; after: Revision; batch?: Batch | null } | null = null;
  #failure: ServiceError | null = null;

  constructor(options: StreamOptions, permissions: WatchPermissions) {
    this.#options = options;
    this.#permissions = permissions;
    this.#waiter = new Waiter(options);
    this.#timer = options.clock.every(TICK_MS, () => this.#tick(), { mayWait: true });
    options.quietWatches.streams.add(this);
  }

  get account(): Account {
    return this.#options.account;
  }

  /** Adds a watch to the stream, and returns the present revision. */
  add(request: W): Result<Revision, ServiceError> {
    const { commands, waker, pool, account, quietWatches } = this.#options;
    const range = rangeOfKeys(request.keys);
    const refused = checkKeys(request.keys) ?? this.#followRules() ?? this.#checkCount(request);
    if (refused !== null) return err(refused);
    const visible = this.#permissions.partOf(range);
    if (!visible.ok) return visible;
    const { known } = commands;
    const after = request.from === 0 ? known : request.from - 1;
    // Whether the history has the revision is decided at the first read, as it may be fetched by then.
    const unlessCompacted = request.from < this.#options.replica.state.compacted ? null : after;
    const start = request.from === 0
      ? after
      : quietWatches.resume(spanIdOf(request), after) ?? unlessCompacted;
    const prefix = request.keys instanceof Uint8Array ? request.keys : commonPrefix(range);
    const watch: Watch<W> = {
      request,
      range,
      rangeId: rangeIdOf(range, request.wantsPrevious),
      cursor: new WatchCursor(
        waker,
        prefix,
        start === null ? CURSOR_BEFORE_HISTORY : endOf(start),
      ),
      lastSent: after,
      quietAfter: after,
      createdAt: request.from === 0 ? known : null,
      resumesAt: 0,
      progressAt: this.#nextProgressAt(request),
    };
    this.#watches.set(request, watch);
    if (request.from === 0 && !request.wantsProgress) this.#examineCreation(watch);
    pool.add(account, weightOf(request));
    // The client is told the revision `known`, so no later progress event may name a lower one.
    if (this.#requestedProgress !== null) this.#requestedProgress = known;
    this.#makeDue(watch);
    return ok(known);
  }

  remove(request: W): void {
    const watch = this.#watches.get(request);
    if (watch === undefined) return;
    watch.cursor.stopListening();
    this.#watches.delete(request);
    this.#due.delete(watch);
    this.#new.delete(watch);
    this.#quiet.delete(watch);
    if (this.#slowRead?.watch === watch) {
      this.#slowRead = null;
      this.wake();
    }
    this.#options.pool.add(this.#options.account, -weightOf(request));
  }

  /** Requests one progress event for all watches, sent after their changes up to this moment. */
  requestProgress(): void {
    this.#isAskedAgain = this.#requestedProgress !== null;
    this.#requestedProgress ??= this.#options.commands.known;
    this.wake();
  }

  /** Returns the events to send now, which may be none. An error ends the stream. */
  take(): Result<StreamEvent<W>[], ServiceError> {
    const failure = this.#failure ?? this.#followRules();
    if (failure !== null) return err(failure);
    const { waker, replica: { state } } = this.#options;
    // A node that has stopped may have closed its history. Other nodes still have theirs.
    if (state.isClosed) return err(STOPPED);
    waker.look();
    const events: StreamEvent<W>[] = [];
    const upTo = Math.min(state.applied, this.#requestedProgress ?? Infinity);
    this.#takeChanges(events, upTo);
    if (events.at(-1)?.kind === "longRevision") return ok(events);
    if (upTo === this.#requestedProgress) this.#takeRequestedProgress(events, upTo);
    else if (this.#requestedProgress === null) this.#takeQuiet(events, upTo);
    return ok(events);
  }

  /** How long the watches have been quiet whose clients learn their position only from changes. */
  quietSpans(): QuietSpan[] {
    const { waker, replica: { state } } = this.#options;
    waker.look();
    for (const watch of this.#new) this.#examineCreation(watch);
    return this.#watches.values().flatMap(({ request, cursor, quietAfter: after }) => {
      const upTo = Math.min(cursor.revision, state.applied);
      return request.wantsProgress || upTo <= after ? [] : [{ id: spanIdOf(request), after, upTo }];
    }).toArray();
  }

  /**
   * Resolves when the watches of a departing node can resume elsewhere, with the progress events to
   * send first. With `mayBeUnasked`, a watch also gets one if it would otherwise end as compacted.
   * Call it before `end`.
   */
  async handOver({ mayBeUnasked }: { mayBeUnasked: boolean }): Promise<StreamEvent<W>[]> {
    const { waker, replica, quietWatches } = this.#options;
    if (replica.outage?.code !== "stopping" || this.#followRules() !== null) return [];
    waker.look();
    const ahead = [...this.#watches.values()]
      .map((watch) => ({ watch, revision: watch.cursor.revision }))
      .filter(({ watch, revision }) => revision > watch.lastSent);
    if (ahead.some(({ watch }) => !watch.request.wantsProgress)) await quietWatches.handedOver;
    const isLost = ({ request, lastSent, createdAt }: Watch<W>) =>
      quietWatches.resume(spanIdOf(request), createdAt ? createdAt - 1 : lastSent) === null;
    return ahead
      .filter(({ watch }) => watch.request.wantsProgress || (mayBeUnasked && isLost(watch)))
      .map(({ watch, revision }) => ({ kind: "progress", watch: watch.request, revision }));
  }

  /** Resolves when `take` may have more. */
  async wait(): Promise<void> {
    const { replica } = this.#options;
    const isBehind = (this.#requestedProgress ?? 0) > replica.state.applied;
    const hasWork = !this.#isReading && (this.#due.size > 0 ||
      (!isBehind && (this.#requestedProgress !== null || this.#quiet.size > 0)));
    if (hasWork || this.#failure !== null) return await this.yield();
    this.#takenBytes = 0;
    this.#isLong = false;
    const stop = isBehind ? replica.advances.listen(() => this.wake()) : null;
    await this.#waiter.wait();
    stop?.();
  }

  /** Waits only for the stream's next turn. */
  yield(): Promise<void> {
    this.#takenBytes = 0;
    // A batch that was read must not wait for room, because it takes room until it is sent.
    if (this.#slowRead?.batch !== undefined) return this.#options.turns.pause();
    return this.#waiter.yield(this.#isLong);
  }

  /** The memory of long events from the last `take`, until the stream waits for more. */
  get takenBytes(): number {
    const bytes = this.#takenBytes + (this.#slowRead?.batch?.bytes ?? 0);
    return bytes > limits.longReadBytes ? bytes : 0;
  }

  /** Resolves a pending call of `wait`. */
  wake(): void {
    this.#waiter.wake();
  }

  /** Removes all watches and stops the timer. It must be called, and may be called repeatedly. */
  end(): void {
    this.#timer.cancel();
    this.#options.quietWatches.streams.delete(this);
    this.#options.batches.clear();
    for (const request of this.#watches.keys()) this.remove(request);
    this.#waiter.end();
  }

  /** Counts the revision at which a watch was created as quiet, if it has not changed its keys. */
  #examineCreation(watch: Watch<W>): void {
    const { history, applied } = this.#options.replica.state;
    const { createdAt, range } = watch;
    if (createdAt !== null && createdAt > applied) return void this.#new.add(watch);
    this.#new.delete(watch);
    if (createdAt === watch.quietAfter && isUntouchedAt(history, createdAt, range)) {
      watch.quietAfter--;
    }
  }

  #checkCount(request: W): ServiceError | null {
    const { pool, account } = this.#options;
    if (this.#watches.size >= limits.watchesPerStreamMax) {
      return refusal("overloaded", `A stream has at most ${limits.watchesPerStreamMax} watches.`);
    }
    if (pool.fits(account, weightOf(request))) return null;
    pool.countRefusal();
    return refusal("overloaded", pool.shortageFor(account));
  }

  /** Ends each watch for which new access rules show other keys, so its client reads them again. */
  #followRules(): ServiceError | null {
    const differs = this.#permissions.update();
    if (!differs.ok) return differs.error;
    if (differs.value === null) return null;
    for (const watch of this.#watches.values()) {
      if (!differs.value(watch.range)) continue;
      watch.cursor.moveTo(CURSOR_BEFORE_HISTORY);
      watch.resumesAt = this.#options.replica.state.applied;
      this.#makeDue(watch);
    }
    return null;
  }

  #takeChanges(events: StreamEvent<W>[], upTo: Revision): void {
    const { replica: { state }, turns } = this.#options;
    let countMax: number = limits.streamChangesPerTurnMax;
    const isShort = !this.#isLong;
    const turnBytesMax = isShort ? limits.longReadBytes : limits.watchBytesPerTurnMax;
    this.#takenBytes = 0;
    this.#isLong = false;
    // Each queued watch is served once per call. One with further changes is queued again.
    for (const watch of this.#due.values().take(this.#due.size)) {
      const bytesMax = turnBytesMax - this.#takenBytes;
      this.#isLong ||= bytesMax <= 0;
      if (countMax <= 0 || this.#isLong) return;
      const { request, range, cursor } = watch;
      const { wantsPrevious } = request;
      const query = { range, upTo, countMax, bytesMax, isShort, wantsPrevious, pause: turns.pause };
      const batch = this.#read(watch, query);
      if (batch === undefined) return;
      if (batch === null && state.history.hasAllAfter(cursor.position)) {
        this.#failure = UNREADABLE_HISTORY;
        return;
      }
      // A watch that needs a long turn stays first, or the others could take every such turn.
      if (!(isShort && batch?.isFull)) this.#due.delete(watch);
      if (batch === null || batch.isTooLong) {
        const lostUpTo = batch?.upTo ?? cursor.revision + 1;
        const resumesAt = Math.max(watch.resumesAt, lostUpTo + 1);
        const revision = Math.max(state.compacted, state.history.floor + 1, resumesAt);
        events.push({ kind: "compacted", watch: request, revision });
        this.remove(request);
        countMax -= WATCH_WORK;
        continue;
      }
      const changes = withoutOmitted(batch.changes, request);
      const wanted = this.#permissions.filter(changes);
      const { stream, isEvent, upTo: revision } = batch;
      watch.quietAfter = isEvent ? revision : changes.at(-1)?.revision ?? watch.quietAfter;
      if (stream !== undefined || wanted.length > 0) {
        events.push(
          stream === undefined
            ? { kind: "changes", watch: request, revision, changes: wanted }
            : { kind: "longRevision", watch: request, revision, changes: stream },
        );
        watch.lastSent = wanted.at(-1)?.revision ?? revision;
        watch.createdAt = null;
        watch.progressAt = this.#nextProgressAt(request);
        this.#quiet.delete(watch);
      }
      countMax -= WATCH_WORK + batch.examined;
      this.#takenBytes += batch.bytes;
      this.#isLong = isShort && batch.isFull === true;
      cursor.skipTo(batch.upTo);
      if (cursor.revision < state.applied) this.#due.add(watch);
      else cursor.listen(() => this.#makeDue(watch));
      if (stream !== undefined) return;
    }
  }

  get #isReading(): boolean {
    return this.#slowRead !== null && this.#slowRead.batch === undefined;
  }

  /** The next changes of `watch`, or undefined if the stream will be woken when they are there. */
  #read(watch: Watch<W>, query: LogEntryChangesQuery): Batch | null | undefined {
    const { replica: { state }, batches } = this.#options;
    if (this.#isReading) return undefined;
    const [earlier, after] = [this.#slowRead, watch.cursor.revision];
    this.#slowRead = null;
    if (earlier?.watch === watch && earlier.after === after) return earlier.batch;
    const found = batches.read(state, after, { ...query, rangeId: watch.rangeId });
    const batch = found instanceof Promise
      ? this.#waiter.awaitDisk(found).then((later) => this.#examine(watch, later))
      : this.#examine(watch, found);
    if (!(batch instanceof Promise)) return batch;
    const read: typeof earlier = this.#slowRead = { watch, after };
    void batch.then((later) => {
      read.batch = later;
      this.#waiter.resumeNow();
    });
    return undefined;
  }

  /** Ends a watch that would get a value that was gone before its caller's name existed. */
  #examine(watch: Watch<W>, batch: LogEntryChangesBatch | null): MaybePromise<Batch | null> {
    if (batch?.long !== undefined) return this.#examineLong(watch, batch, batch.long);
    const gone = batch && this.#endsIfGone(watch, batch.changes);
    return gone === null ? batch : gone.then((hasEnded) => hasEnded ? null : batch);
  }

  async #examineLong(watch: Watch<W>, batch: Batch, long: LongEntry): Promise<Batch | null> {
    const { replica: { state }, turns } = this.#options;
    const { request } = watch;
    const options = { state, turns, wantsPrevious: request.wantsPrevious ?? false };
    const isVisible = this.#permissions.frozen();
    const all = changeStreamOf(long, { ...options, isWanted: (one) => !isOmitted(one, request) });
    let [isEvent, isSeen] = [false, false];
    for await (const page of all({ onlyMeasures: true })) {
      if (page === null || await this.#endsIfGone(watch, page)) return null;
      isEvent = true;
      isSeen ||= page.some(({ key }) => isVisible(key));
      if (isSeen && !this.#permissions.isOlderThanName(batch.upTo)) break;
    }
    const isWanted = (one: Pick<Change, "key"> & { item: unknown }) =>
      !isOmitted(one, request) && isVisible(one.key);
    return {
      ...batch,
      isEvent,
      ...isSeen && { stream: changeStreamOf(long, { ...options, isWanted }) },
    };
  }

  #endsIfGone(watch: Watch<W>, changes: readonly Change[]): Promise<boolean> | null {
    const { replica: { state }, turns } = this.#options;
    const { request } = watch;
    return this.#permissions.goneAt(changes, {
      ...{ state, turns, wantsPrevious: request.wantsPrevious },
      isWanted: (change) => !isOmitted(change, request),
    })?.then((goneAt) => {
      if (goneAt === null) return false;
      watch.cursor.moveTo(CURSOR_BEFORE_HISTORY);
      watch.resumesAt = Math.max(watch.resumesAt, goneAt + 1);
      return true;
    }) ?? null;
  }

  /**
   * Answers a progress request once all watches have reached `revision`. If a watch begins at a
   * later revision, nothing is sent, because its client would resume too early. The client then
   * asks again.
   */
  #takeRequestedProgress(events: StreamEvent<W>[], revision: Revision): void {
    if (this.#due.values().some(({ cursor }) => cursor.revision < revision)) return;
    const { known } = this.#options.commands;
    this.#requestedProgress = this.#isAskedAgain && known > revision ? known : null;
    this.#isAskedAgain = false;
    const isEarly = this.#watches.keys().some(({ from }) => from - 1 > revision);
    if (!isEarly) events.push({ kind: "progress", watch: null, revision });
  }

  #takeQuiet(events: StreamEvent<W>[], revision: Revision): void {
    const countMax = limits.streamChangesPerTurnMax / WATCH_WORK + 1;
    for (const watch of this.#quiet.values().take(countMax)) {
      this.#quiet.delete(watch);
      const position = watch.cursor.revision;
      // Skips a watch that starts in the future, or whose cursor is lost or has not moved yet.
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
    for (const watch of this.#new) this.#examineCreation(watch);
    this.#options.quietWatches.tick();
    this.#options.batches.clear();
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

function withoutOmitted(changes: readonly Change[], request: RangeWatchRequest): readonly Change[] {
  if (!request.omitsPuts && !request.omitsDeletes) return changes;
  return changes.filter((change) => !isOmitted(change, request));
}

function isOmitted(
  { item }: { readonly item: unknown },
  { omitsPuts, omitsDeletes }: RangeWatchRequest,
): boolean {
  return (item === null ? omitsDeletes : omitsPuts) === true;
}

/** Watches have the same id only if the same changes are events for them. */
function spanIdOf({ keys, omitsPuts = false, omitsDeletes = false }: RangeWatchRequest): string {
  return `${omitsPuts} ${omitsDeletes} ${rangeIdOf(rangeOfKeys(keys))}`;
}

/** Whether a short look at the history shows that `revision` has changed no key of the range. */
function isUntouchedAt(
  history: Replica["state"]["history"],
  revision: Revision,
  { start, end }: KeyRange,
): boolean {
  const before = endOf(revision - 1);
  const found = history.blockAtHand(before);
  if (!found || (found.end !== null && found.end.position !== Infinity)) return false;
  const { block } = found;
  const [from, to] = [block.firstAfter(before), block.firstAfter(endOf(revision))];
  if (to - from > EXAMINED_AT_START_MAX) return false;
  for (let at = from; at < to; at++) {
    const key = block.key(at);
    if (compareBytes(key, start) >= 0 && (end === null || compareBytes(key, end) < 0)) return false;
  }
  return true;
}

/** A watch with long keys counts several times, because the node keeps some copies of them. */
function weightOf({ keys }: RangeWatchRequest): number {
  const bytes = keys instanceof Uint8Array
    ? keys.length
    : keys.start.length + (keys.end?.length ?? 0);
  return 1 + Math.floor(bytes / KEY_BYTES_PER_WATCH);
}

function commonPrefix({ start, end }: KeyRange): Uint8Array {
  const afterPrefix = prefixEnd(start);
  if (end !== null && afterPrefix !== null && bytesEqual(afterPrefix, end)) return start;
  let length = 0;
  while (end !== null && length < start.length && start[length] === end[length]) length++;
  return start.subarray(0, length);
}
