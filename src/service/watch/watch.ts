/**
 * The changes under a prefix, for one caller.
 *
 * A watch does not buffer changes: it is a cursor into the node's history of recent changes, so a
 * slow caller needs no memory. If the history no longer has the changes after the cursor, the
 * caller gets a `reset` and has to read the items again. The same happens when it may see other
 * keys than before.
 *
 * Invariant: `next` gives every change under the prefix once and in order, or a `reset`.
 */

import { type Clock, limits, ok, type Result } from "../../base/mod.ts";
import type { Change, Cursor, Item, Revision, View } from "../../kv/mod.ts";
import type { Replica } from "../../node/mod.ts";
import type { Access, Caller } from "../access.ts";
import type { ServiceError } from "../errors.ts";
import type { Consistency } from "../types.ts";
import type { Sleep, Waker } from "./waker.ts";
import { isSame, type Watchable, watchableBy } from "./watchable.ts";

export type WatchEvent =
  /** Without `at`, the item is older than the watch. */
  | { kind: "put"; key: Uint8Array; item: Item; at?: Cursor }
  | { kind: "delete"; key: Uint8Array; at: Cursor }
  /** All initial items, as of `revision`, have been sent. Changes follow. */
  | { kind: "synced"; revision: Revision }
  /** There are no further changes up to `revision`. */
  | { kind: "progress"; revision: Revision }
  /** Changes up to `revision` are missing, so the items must be read again. */
  | { kind: "reset"; revision: Revision }
  /** The watch has ended, because the caller may no longer use it or has to begin a new one. */
  | { kind: "closed"; error: ServiceError };

export type WatchRequest = {
  /** Empty: all keys. */
  readonly prefix: Uint8Array;
  /** The watch begins after this cursor. Absent: now. */
  readonly after?: Cursor | undefined;
  /**
   * `after` comes from an earlier watch. If it is newer than the state, the state was restored from
   * a backup, and the watch begins with a reset.
   */
  readonly resumes?: boolean;
  /** Send the existing items first, unless `after` is set; and again after every reset. */
  readonly initial: boolean;
  /** `stale`: begin with what this node has, without asking others. Absent: linearizable. */
  readonly consistency?: Consistency;
};

export type WatchOptions = {
  readonly replica: Pick<Replica, "state">;
  readonly clock: Clock;
  readonly waker: Waker;
  readonly request: WatchRequest;
  readonly access: Access;
  readonly caller: Caller;
};

/** History never has the changes after this cursor, so it leads to a reset. */
const LOST: Cursor = { revision: -1, position: Infinity };

export class Watch {
  readonly #options: WatchOptions;
  readonly #prefix: Uint8Array;
  #cursor: Cursor;
  #lastEventsAtMs: number;
  /** There are more changes or items than one turn of the event loop may process. */
  #more = false;
  /** The initial items that have not been sent yet, and the view that they are read from. */
  #items: Iterator<[key: Uint8Array, item: Item]> | null = null;
  #view: View | null = null;
  #ended = false;
  /** As of `#version` of the access. */
  #visible: Watchable;
  #version: number;
  #sleep: Sleep | null = null;

  /** An error if the caller may not watch anything, or if that cannot be decided yet. */
  static begin(options: WatchOptions): Result<Watch, ServiceError> {
    const visible = watchableBy(options);
    return visible.ok ? ok(new Watch(options, visible.value)) : visible;
  }

  private constructor(options: WatchOptions, visible: Watchable) {
    const { replica, request } = options;
    this.#options = options;
    this.#visible = visible;
    this.#version = options.access.version;
    this.#prefix = request.prefix;
    const { now } = replica.state;
    const { after = now } = request;
    this.#cursor = after.revision > now.revision ? LOST : after;
    this.#lastEventsAtMs = options.clock.now();
    if (request.initial && request.after === undefined) this.#begin();
  }

  /** All changes up to this revision have been returned. */
  get revision(): Revision {
    return this.#cursor.revision;
  }

  /** Waits for the next events; null after `end`, or after a reset without initial items. */
  async next(): Promise<readonly WatchEvent[] | null> {
    while (!this.#ended) {
      const events = this.#look();
      if (events.length > 0) return this.#returned(events);
      const waitMs = this.#lastEventsAtMs + limits.watchProgressIntervalMs -
        this.#options.clock.now();
      if (this.#more) await this.#options.clock.yield();
      else if (waitMs <= 0) return this.#returned([this.#progress()]);
      else await this.#wait(waitMs);
    }
    return null;
  }

  #look(): WatchEvent[] {
    const events = this.#follow();
    if (events !== null) return events;
    return this.#items === null ? this.#changes() : this.#initial(this.#items);
  }

  /**
   * Must be called, because the view of the initial items uses memory. May be called repeatedly.
   */
  end(): void {
    this.#ended = true;
    this.#view?.close();
    this.#sleep?.wake();
  }

  /**
   * Checks again what the caller may see; null if that has not changed. Otherwise its copy of the
   * items may have too many or too few of them, so the watch begins again with a reset.
   */
  #follow(): WatchEvent[] | null {
    const { version } = this.#options.access;
    if (version === this.#version) return null;
    this.#version = version;
    const visible = watchableBy(this.#options);
    if (!visible.ok) {
      this.#ended = true;
      return [{ kind: "closed", error: visible.error }];
    }
    const before = this.#visible;
    this.#visible = visible.value;
    return isSame(before, visible.value) ? null : [this.#reset()];
  }

  #begin(): void {
    const { replica, request } = this.#options;
    this.#cursor = replica.state.now;
    this.#view?.close();
    this.#view = replica.state.view();
    this.#items = this.#view.items(request.prefix)[Symbol.iterator]();
    this.#more = true;
  }

  #initial(items: Iterator<[Uint8Array, Item]>): WatchEvent[] {
    const events: WatchEvent[] = [];
    let bytes = 0;
    const { watchChangesPerTurnMax: countMax, watchBytesPerTurnMax: bytesMax } = limits;
    for (let left = countMax; left > 0 && bytes < bytesMax; left--) {
      const next = items.next();
      if (next.done === true) {
        this.#items = null;
        this.#view?.close();
        this.#more = false;
        events.push({ kind: "synced", revision: this.#cursor.revision });
        break;
      }
      const [key, item] = next.value;
      if (this.#isVisible(key)) events.push({ kind: "put", key, item });
      bytes += key.length + item.value.length;
    }
    return events;
  }

  #changes(): WatchEvent[] {
    const { history } = this.#options.replica.state;
    const { watchChangesPerTurnMax: countMax, watchBytesPerTurnMax: bytesMax } = limits;
    const stretch = history.since(this.#cursor, { countMax, bytesMax, prefix: this.#prefix });
    if (stretch === null) return [this.#reset()];
    this.#cursor = stretch.upTo;
    this.#more = stretch.more;
    return stretch.changes.filter(({ key }) => this.#isVisible(key)).map(eventOf);
  }

  #isVisible(key: Uint8Array): boolean {
    const { includes } = this.#visible;
    return includes === null || includes(key);
  }

  #reset(): WatchEvent {
    const { replica, request } = this.#options;
    this.#cursor = replica.state.now;
    if (request.initial) this.#begin();
    else this.#ended = true;
    return { kind: "reset", revision: this.#cursor.revision };
  }

  #returned(events: readonly WatchEvent[]): readonly WatchEvent[] {
    this.#lastEventsAtMs = this.#options.clock.now();
    return events;
  }

  /** Lets a caller that resumes later skip changes that it need not see. */
  #progress(): WatchEvent {
    this.#cursor = this.#options.replica.state.now;
    return { kind: "progress", revision: this.#cursor.revision };
  }

  /** Waits for a change under the prefix, for at most `waitMs`. */
  async #wait(waitMs: number): Promise<void> {
    this.#sleep = this.#options.waker.sleep(this.#prefix, waitMs);
    this.#cursor = await this.#sleep.over;
    this.#sleep = null;
  }
}

function eventOf(change: Change): WatchEvent {
  const { key, revision, position } = change;
  const at = { revision, position };
  if (change.deleted) return { kind: "delete", key, at };
  return { kind: "put", key, item: change.item, at };
}
