/**
 * Hashes one password at a time, which leaves the other processors to the node. The address whose
 * last turn is longest ago goes first, so those who guess passwords cannot hold up the others.
 */

import type { Account, Clock } from "../../../base/mod.ts";

export type Turn = { readonly account: Account; readonly deadlineAt: number };

type Waiter = Turn & { readonly wake: (isInTime: boolean) => void };

/** The last turn of an address is remembered this long, which bounds the memory for them. */
const REMEMBERED_MS = 60_000;

export class HashQueue {
  readonly #clock: Clock;
  readonly #waiters = new Set<Waiter>();
  readonly #servedAt = new Map<Account, number>();
  #isBusy = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns null if the deadline has passed before the turn came. */
  async run<T>(turn: Turn, hash: () => Promise<T>): Promise<T | null> {
    const { promise, resolve: wake } = Promise.withResolvers<boolean>();
    this.#waiters.add({ ...turn, wake });
    if (!this.#isBusy) this.#wakeNext();
    if (!await promise) return null;
    try {
      return await hash();
    } finally {
      this.#wakeNext();
    }
  }

  #wakeNext(): void {
    const servedAt = ({ account }: Waiter) => this.#servedAt.get(account) ?? -Infinity;
    const now = this.#clock.now();
    for (const [one, at] of this.#servedAt) {
      if (at < now - REMEMBERED_MS) this.#servedAt.delete(one);
    }
    let next: Waiter | undefined;
    for (const waiter of this.#waiters) {
      if (waiter.deadlineAt <= now) this.#wake(waiter, false);
      else if (next === undefined || servedAt(waiter) < servedAt(next)) next = waiter;
    }
    this.#isBusy = next !== undefined;
    if (next === undefined) return;
    this.#servedAt.set(next.account, now);
    this.#wake(next, true);
  }

  #wake(waiter: Waiter, isInTime: boolean): void {
    this.#waiters.delete(waiter);
    waiter.wake(isInTime);
  }
}
