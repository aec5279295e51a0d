/**
 * The changes under a prefix, for one caller. They are read from the history only when the caller
 * asks for more, so a client that does not read costs nothing.
 *
 * If the history no longer has the changes after the cursor of the watch, the caller gets a `reset`
 * and has to read the items again. The same happens when it may see other keys than before, and
 * instead of a value that was gone before its name existed.
 *
 * Invariant: `next` gives every change under the prefix once and in order, or a `reset`.
 */

import { type Clock, limits, type MaybePromise, ok, type Result } from "../../../base/mod.ts";
import type { Moment } from "../../../model/mod.ts";
import {
  type Change,
  type ChangeBatch,
  type Cursor,
  type Item,
  type KeyRange,
  type KeyValue,
  rangeOfKeys,
  type Revision,
} from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { Access, Caller } from "../access.ts";
import { REFUSALS, type ServiceError, UNREADABLE_HISTORY } from "../errors.ts";
import { prefixRange } from "../key_ranges.ts";
import { RangeReader } from "../kv/range_reader.ts";
import type { Consistency } from "../types.ts";
import { CURSOR_BEFORE_HISTORY, WatchCursor } from "./cursor.ts";
import { WatchPermissions } from "./permissions.ts";
import type { Turns } from "../sharing/scheduler.ts";
import { Waiter, type Waker } from "./waker.ts";

export type WatchEvent =
  /** A stored item. `at` is absent for the initial items, which are older than the watch. */
  | { kind: "put"; key: Uint8Array; item: Item; at?: Cursor }
  | { kind: "delete"; key: Uint8Array; at: Cursor }
  /** All initial items, as of `revision`, have been sent. Changes follow. */
  | { kind: "synced"; revision: Revision }
  /** There are no further changes up to `revision`. */
  | { kind: "progress"; revision: Revision }
  /** Changes up to `revision` are missing, so the items must be read again. */
  | { kind: "reset"; revision: Revision; isPartial?: boolean }
  /** The watch has ended, because the caller may no longer use it or has to begin a new one. */
  | { kind: "closed"; error: ServiceError };

export type WatchRequest = {
  /** A time or an age, which the service turns into `after`. */
  readonly since?: Exclude<Moment, number> | undefined;
  /** Only keys with this prefix are watched. The empty prefix matches all keys. */
  readonly prefix: Uint8Array;
  /** Whether only the key `prefix` is watched. */
  readonly isExact?: boolean;
  /** The watch begins after this cursor. By default it begins now. */
  readonly after?: Cursor | undefined;
  /**
   * Whether `after` comes from an earlier watch. A cursor in the future then means that the cluster
   * was restored from a backup, and the watch begins with a reset.
   */
  readonly resumes?: boolean;
  /** Whether to send the existing items at the start (unless `after` is set) and after resets. */
  readonly initial: boolean;
  /** Whether a `progress` event follows the last change of each revision. */
  readonly marksRevisions?: boolean;
  /** With `stale`, the watch begins without asking other nodes. The default is `linearizable`. */
  readonly consistency?: Consistency;
};

export type WatchOptions = {
  readonly replica: Pick<Replica, "state">;
  readonly clock: Clock;
  readonly waker: Waker;
  readonly turns: Turns;
  readonly onEnd: () => void;
  readonly request: WatchRequest;
  readonly access: Access;
  readonly caller: Caller;
};

type InitialItems = AsyncGenerator<KeyValue[], ServiceError | null>;

export class Watch {
  /** Whether the caller may see only a part of the keys. */
  isPartial = false;
  readonly #range: KeyRange;
  readonly #options: WatchOptions;
  readonly #permissions: WatchPermissions;
  readonly #cursor: WatchCursor;
  readonly #waiter: Waiter;
  #lastEventsAtMs: number;
  /** Whether changes or initial items are left for a later turn of the event loop. */
  #more = false;
  /** Whether they may be long, and so need a long turn. */
  #isLong = false;
  /** The initial items that have not been sent yet. */
  #items: InitialItems | null = null;
  /** The revision whose end has not been marked yet. */
  #unmarked: Revision | undefined;
  #ended = false;

  /** Starts a watch. Fails if the caller may see none of its keys, or the policy is still loading. */
  static begin(options: WatchOptions): Result<Watch, ServiceError> {
    const permissions = WatchPermissions.of(options.access, options.caller);
    if (!permissions.ok) return permissions;
    const visible = permissions.value.partOf(rangeOf(options.request));
    if (!visible.ok) return visible;
    const watch = new Watch(options, permissions.value);
    watch.isPartial = visible.value.isPartial;
    return ok(watch);
  }

  private constructor(options: WatchOptions, permissions: WatchPermissions) {
    const { replica, request, waker } = options;
    this.#options = options;
    this.#permissions = permissions;
    this.#range = rangeOf(request);
    this.#waiter = new Waiter(options);
    const { now } = replica.state;
    const { after = now } = request;
    const start = after.revision > now.revision ? CURSOR_BEFORE_HISTORY : after;
    this.#cursor = new WatchCursor(waker, request.prefix, start);
    this.#unmarked = request.after?.revision;
    this.#lastEventsAtMs = options.clock.now();
    if (request.initial && request.after === undefined) this.#beginInitial();
  }

  /** All changes up to this revision have been returned. */
  get revision(): Revision {
    return this.#cursor.revision;
  }

  /** Waits for the next events; null after `end`, or after a reset without initial items. */
  async next(): Promise<readonly WatchEvent[] | null> {
    // A watch that is behind waits for its turn, or one that always is would never let others in.
    const isBehind = this.#more || this.revision < this.#options.replica.state.applied;
    if (isBehind) await this.#waiter.yield(this.#isLong);
    while (!this.#ended) {
      const taken = this.#take();
      const events = taken instanceof Promise ? await taken : taken;
      if (events.length > 0) return this.#returned(events);
      // Entries may have been applied since the read ended, which no listener would be told of.
      this.#more ||= taken instanceof Promise;
      if (this.#ended) break;
      const waitMs = this.#lastEventsAtMs + limits.watchProgressIntervalMs -
        this.#options.clock.now();
      if (this.#more) await this.#waiter.yield(this.#isLong);
      else if (waitMs <= 0) return this.#returned([this.#progress()]);
      else await this.#wait(waitMs);
    }
    return null;
  }

  /** Ends the watch. Repeated calls are harmless. */
  end(): void {
    this.#ended = true;
    this.#options.onEnd();
    this.#waiter.end();
  }

  #take(): MaybePromise<WatchEvent[]> {
    const interruption = this.#interruption();
    if (interruption !== null) return interruption;
    if (this.#items !== null) {
      return this.#items.next().then((next) => this.#interruption() ?? this.#initial(next));
    }
    const { replica: { state }, request: { prefix } } = this.#options;
    const isShort = !this.#isLong;
    const bytesMax = isShort ? limits.longReadBytes : limits.watchBytesPerTurnMax;
    const query = { countMax: limits.watchChangesPerTurnMax, bytesMax, isShort, prefix };
    const batch = state.changes.since(this.#cursor.position, query);
    if (!(batch instanceof Promise)) return this.#unlessGone(batch);
    return this.#waiter.awaitDisk(batch).then((later) =>
      this.#interruption() ?? this.#unlessGone(later)
    );
  }

  #unlessGone(batch: ChangeBatch | null): MaybePromise<WatchEvent[]> {
    const { replica: { state }, turns } = this.#options;
    const gone = batch &&
      this.#permissions.goneAt(batch.changes, { state, turns, isWanted: this.#isWanted });
    return gone?.then((goneAt) =>
      this.#interruption() ?? (goneAt === null ? this.#changes(batch) : [this.#reset()])
    ) ?? this.#changes(batch);
  }

  readonly #isWanted = ({ key }: Change): boolean => {
    const { prefix, isExact } = this.#options.request;
    return !isExact || key.length === prefix.length;
  };

  /**
   * Null if the watch may go on, or else the events that end or reset it. The node may stop and the
   * rules may change while a read waits, so this is checked before and after such a read.
   */
  #interruption(): WatchEvent[] | null {
    // A node that has stopped may have closed its history. The client resumes on another one.
    this.#ended ||= this.#options.replica.state.isClosed;
    if (this.#ended) return [];
    const difference = this.#permissions.update();
    if (!difference.ok) return this.#close(difference.error);
    if (!difference.value?.(this.#range)) return null;
    const visible = this.#permissions.partOf(this.#range);
    if (!visible.ok) return this.#close(visible.error);
    this.isPartial = visible.value.isPartial;
    // The rules have changed which keys the caller may see, so it must read the items again.
    return [this.#reset()];
  }

  #close(error: ServiceError): WatchEvent[] {
    this.#ended = true;
    return [{ kind: "closed", error }];
  }

  #beginInitial(): void {
    const { replica: { state }, turns } = this.#options;
    this.#cursor.moveTo(state.now);
    this.#items = this.#readInitial(new RangeReader(state, state.applied, turns));
    this.#more = this.#isLong = true;
  }

  /** Yields the items that the caller may see, and returns why some are missing, or null. */
  async *#readInitial(reader: RangeReader): InitialItems {
    for await (const page of reader.pages([this.#range])) {
      if (page === null) return reader.failure;
      const visible = page.filter(({ key }) => this.#permissions.includes(key));
      if (visible.length === 0) yield [];
      for await (const part of reader.loadParts(visible)) {
        if (part === null) return reader.failure;
        yield part;
      }
    }
    return null;
  }

  #initial({ done, value }: Awaited<ReturnType<InitialItems["next"]>>): WatchEvent[] {
    // The page is emptied, because the generator keeps it until the watch has its next turn.
    if (!done) return value.splice(0).map(({ key, item }) => ({ kind: "put", key, item }));
    if (value !== null) return value === REFUSALS.compacted ? [this.#reset()] : this.#close(value);
    this.#items = null;
    this.#more = this.#isLong = false;
    return [{ kind: "synced", revision: this.#cursor.revision }];
  }

  #changes(batch: ChangeBatch | null): WatchEvent[] {
    const { history } = this.#options.replica.state;
    if (batch === null) {
      const isKept = history.hasAllAfter(this.#cursor.position);
      return isKept ? this.#close(UNREADABLE_HISTORY) : [this.#reset()];
    }
    this.#cursor.moveTo(batch.upTo);
    // The state may have been replaced during the read. The next read then ends in a reset.
    this.#more = history.hasAnyAfter(batch.upTo) || !history.hasAllAfter(batch.upTo);
    this.#isLong = this.#more && (batch.isFull ?? this.#isLong);
    const { isExact, marksRevisions } = this.#options.request;
    const visible = this.#permissions.filter(batch.changes);
    const changes = isExact ? visible.filter(this.#isWanted) : visible;
    return marksRevisions ? this.#withMarks(changes) : changes.map(eventOf);
  }

  #withMarks(changes: readonly Change[]): WatchEvent[] {
    const events: WatchEvent[] = [];
    const goOnTo = (next: Revision | undefined) => {
      const revision = this.#unmarked;
      if (revision !== undefined && revision !== next) events.push({ kind: "progress", revision });
      this.#unmarked = next;
    };
    for (const change of changes) {
      goOnTo(change.revision);
      events.push(eventOf(change));
    }
    if (!this.#more || this.revision !== this.#unmarked) goOnTo(undefined);
    return events;
  }

  #reset(): WatchEvent {
    const { replica, request } = this.#options;
    this.#cursor.moveTo(replica.state.now);
    this.#unmarked = undefined;
    if (request.initial) this.#beginInitial();
    else this.#ended = true;
    const { isPartial } = this;
    return { kind: "reset", revision: this.#cursor.revision, ...isPartial && { isPartial } };
  }

  #returned(events: readonly WatchEvent[]): readonly WatchEvent[] {
    this.#lastEventsAtMs = this.#options.clock.now();
    return events;
  }

  /** Makes a progress event at the present revision, so a resumed watch skips unrelated changes. */
  #progress(): WatchEvent {
    this.#cursor.moveTo(this.#options.replica.state.now);
    return { kind: "progress", revision: this.#cursor.revision };
  }

  /** Waits for a change under the prefix, for at most `waitMs`. */
  async #wait(waitMs: number): Promise<void> {
    this.#cursor.listen(this.#waiter.wake);
    await this.#waiter.wait(waitMs);
    this.#cursor.stopListening();
  }
}

function rangeOf({ prefix, isExact }: WatchRequest): KeyRange {
  return isExact ? rangeOfKeys(prefix) : prefixRange(prefix);
}

function eventOf({ key, revision, position, item }: Change): WatchEvent {
  const at = { revision, position };
  return item === null ? { kind: "delete", key, at } : { kind: "put", key, item, at };
}
