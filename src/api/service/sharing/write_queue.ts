/**
 * Holds back the large writes of a caller that has many under way. The log is one queue for all, so
 * whatever enters it delays the writes behind it, and could fill the limits of the leader.
 */

import { type Account, type Clock, limits, Pool } from "../../../base/mod.ts";
import { refusal, type ServiceError } from "../errors.ts";
import type { Scheduler } from "./scheduler.ts";

/**
 * A write that has waited for this share of its time lets newer ones go first. In a long queue, all
 * would otherwise start just before their deadline, and time out while their values fill the log.
 */
const LATE_SHARE = 3 / 4;

type Waiter = { readonly bytes: number; readonly lateAt: number; admit(): void };

export class WriteQueue {
  readonly pool: Pool;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #waiting = new Map<Account, Set<Waiter>>();

  constructor(clock: Clock, scheduler: Scheduler, bytesMax: number) {
    this.pool = new Pool("writes", bytesMax);
    this.#clock = clock;
    this.#scheduler = scheduler;
  }

  get waiting(): number {
    return this.#waiting.values().reduce((sum, { size }) => sum + size, 0);
  }

  /** Waits for room until `deadlineAt`. Unless it returns a refusal, call `leave` afterwards. */
  enter(account: Account, bytes: number, deadlineAt: number): Promise<ServiceError | null> | null {
    const own = this.#waiting.get(account) ?? new Set();
    if (own.size === 0 && this.#hasRoom(account)) {
      this.pool.add(account, bytes);
      return null;
    }
    return new Promise((settle) => {
      const now = this.#clock.now();
      const timer = this.#clock.after(deadlineAt - now, () => {
        this.#remove(account, waiter);
        this.pool.countRefusal();
        settle(refusal("overloaded", this.pool.shortageFor(account)));
      });
      const admit = () => {
        timer.cancel();
        settle(null);
      };
      const waiter = { bytes, admit, lateAt: now + LATE_SHARE * (deadlineAt - now) };
      this.#waiting.set(account, own.add(waiter));
    });
  }

  leave(account: Account, bytes: number): void {
    this.pool.add(account, -bytes);
    const smallestFirst = [...this.#waiting]
      .sort(([a], [b]) => this.pool.heldBy(a) - this.pool.heldBy(b));
    for (const [next, waiters] of smallestFirst) {
      const now = this.#clock.now();
      this.#admit(next, waiters.values().filter(({ lateAt }) => now < lateAt));
      this.#admit(next, waiters);
    }
  }

  #admit(account: Account, waiters: Iterable<Waiter>): void {
    for (const waiter of waiters) {
      if (!this.#hasRoom(account)) return;
      this.#remove(account, waiter);
      this.pool.add(account, waiter.bytes);
      waiter.admit();
    }
  }

  #hasRoom(account: Account): boolean {
    const ownMax = this.#scheduler.hasRival(account)
      ? limits.contendedWriteBytesMax
      : this.pool.max / 2;
    return this.pool.used < this.pool.max && this.pool.heldBy(account) < ownMax;
  }

  #remove(account: Account, waiter: Waiter): void {
    const own = this.#waiting.get(account);
    own?.delete(waiter);
    if (own?.size === 0) this.#waiting.delete(account);
  }
}
