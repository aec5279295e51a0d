/**
 * Wakes waiting watches when a key under their prefix changes, or when access rules change. A write
 * takes no time for watches of other prefixes.
 *
 * Invariant: no key under the prefix of a watch has changed between the time when it began to wait
 * and the cursor with which it is woken.
 */

import { type ChangeNotifier, type Clock, latin1Text, type Timer } from "../../../base/mod.ts";
import type { Cursor } from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { Turns } from "../sharing/scheduler.ts";

export type WakerOptions = {
  readonly replica: Pick<Replica, "state" | "advances">;
  /** Notifies its listeners when callers may be allowed to see other keys. */
  readonly rules: ChangeNotifier;
};

type Sleeper = {
  /** The first `COMPARED_BYTES` of the prefix of the watch. */
  readonly start: string;
  readonly onWake: (upTo: Cursor) => void;
};

/**
 * Only this many bytes of a prefix are compared, which bounds the lookups for a change. Watches
 * whose prefixes differ only later are woken together; those that are not concerned go on waiting.
 */
const COMPARED_BYTES = 256;

export class Waker {
  readonly #options: WakerOptions;
  readonly #asleep = new Map<string, Set<Sleeper>>();
  /** For each length, how many of the watched prefixes have it. */
  readonly #lengths = new Map<number, number>();
  /** Cancels the subscriptions to writes and rule changes, which exist only while watches wait. */
  #unsubscribe: readonly (() => void)[] = [];
  /** The changes up to this cursor have been compared with the prefixes. */
  #seen: Cursor;

  constructor(options: WakerOptions) {
    this.#options = options;
    this.#seen = options.replica.state.now;
  }

  /** The cursor up to which no change concerns any waiting watch. */
  get seen(): Cursor {
    return this.#seen;
  }

  /** Calls `onWake` once when a key under `prefix` may have changed. Returns a cancel function. */
  listen(prefix: Uint8Array, onWake: Sleeper["onWake"]): () => void {
    this.look();
    const start = latin1Text(prefix, 0, Math.min(prefix.length, COMPARED_BYTES));
    const sleeper = { start, onWake };
    this.#add(sleeper);
    return () => void this.#remove(sleeper);
  }

  /** Wakes the watches whose prefixes match the latest changes. It also runs after each turn. */
  look(): void {
    const { state } = this.#options.replica;
    const before = this.#seen;
    if (before.revision === state.applied) return;
    this.#seen = state.now;
    if (this.#asleep.size === 0) return;
    const isWhole = state.changes.keysSince(before, (key) => this.#wakeFor(key, before));
    if (!isWhole) this.#wakeAll(before);
  }

  #wakeFor(key: Uint8Array, before: Cursor): void {
    if (this.#asleep.size === 0) return;
    const start = latin1Text(key, 0, Math.min(key.length, COMPARED_BYTES));
    for (const length of this.#lengths.keys()) {
      const concerned = length <= start.length && this.#asleep.get(start.slice(0, length));
      if (concerned) this.#wake(concerned, before);
    }
  }

  #wakeAll(upTo: Cursor): void {
    for (const sleepers of this.#asleep.values()) this.#wake(sleepers, upTo);
  }

  #wake(sleepers: Iterable<Sleeper>, upTo: Cursor): void {
    for (const sleeper of sleepers) {
      if (this.#remove(sleeper)) sleeper.onWake(upTo);
    }
  }

  #add(sleeper: Sleeper): void {
    const { start } = sleeper;
    if (this.#asleep.size === 0) {
      const { replica, rules } = this.#options;
      this.#unsubscribe = [
        replica.advances.listen(() => this.look()),
        rules.listen(() => this.#wakeAll(this.#seen)),
      ];
    }
    const others = this.#asleep.get(start);
    if (others !== undefined) return void others.add(sleeper);
    this.#asleep.set(start, new Set([sleeper]));
    this.#lengths.set(start.length, (this.#lengths.get(start.length) ?? 0) + 1);
  }

  /** Removes a waiting watch. Returns false if it was removed before. */
  #remove(sleeper: Sleeper): boolean {
    const { start } = sleeper;
    const group = this.#asleep.get(start);
    if (group?.delete(sleeper) !== true) return false;
    if (group.size > 0) return true;
    this.#asleep.delete(start);
    const alike = (this.#lengths.get(start.length) as number) - 1;
    if (alike > 0) this.#lengths.set(start.length, alike);
    else this.#lengths.delete(start.length);
    if (this.#asleep.size === 0) { for (const unsubscribe of this.#unsubscribe) unsubscribe(); }
    return true;
  }
}

/** Lets a watch, or a stream of watches, wait until it is woken and has its turn. */
export class Waiter {
  readonly #turns: Turns;
  readonly #clock: Clock;
  #resume: (() => void) | null = null;
  /** The last function that was queued for a turn. */
  #queued: (() => void) | null = null;
  #timer: Timer | undefined;
  #isEnded = false;
  #hasLongTurn = false;

  constructor({ turns, clock }: { readonly turns: Turns; readonly clock: Clock }) {
    this.#turns = turns;
    this.#clock = clock;
  }

  wait(timeoutMs?: number): Promise<void> {
    if (this.#isEnded) return Promise.resolve();
    this.#hasLongTurn = false;
    this.#timer = timeoutMs === undefined ? undefined : this.#clock.after(timeoutMs, this.wake);
    return new Promise((resolve) => this.#resume = resolve);
  }

  /**
   * Waits only for the next turn, because there is more to send. Long events are read only after a
   * long turn, or they would be in memory for all watches at once.
   */
  yield(isLong = false): Promise<void> {
    if (this.#isEnded) return Promise.resolve();
    this.#hasLongTurn = isLong;
    return new Promise((resolve) => this.#turns.wake(this.#queued = resolve, isLong));
  }

  /** Waits for events that this turn has begun to read. Their size is known only afterwards. */
  awaitDisk<T>(read: Promise<T>): Promise<T> {
    return this.#hasLongTurn ? this.#turns.awaitDisk(read) : this.#turns.awaitDisk(read, 0);
  }

  /** Schedules the pending `wait` to resolve. It does nothing if no `wait` is pending. */
  readonly wake = (): void => {
    if (this.#resume === null) return;
    this.#timer?.cancel();
    this.#turns.wake(this.#queued = this.#resume);
    this.#resume = null;
  };

  /** Ends any wait at once, so that an ended watch does not stay in a queue. */
  end(): void {
    this.#isEnded = true;
    this.resumeNow();
  }

  /** Ends any wait without a turn. */
  resumeNow(): void {
    this.#timer?.cancel();
    const resume = this.#resume ?? this.#queued;
    this.#resume = this.#queued = null;
    if (resume === null) return;
    this.#turns.forget(resume);
    resume();
  }
}
