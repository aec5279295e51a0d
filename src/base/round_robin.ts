/** Lets a few waiters go on in each turn of the event loop, taking them from each account in turn. */

import type { Account } from "./pool.ts";
import type { Clock } from "./ports.ts";

export class RoundRobin {
  readonly #clock: Pick<Clock, "yield">;
  readonly #countPerTurn: number;
  /** The waiters of each account, beginning with the account that is next. */
  readonly #waiters = new Map<Account, Set<() => void>>();
  #isRunning = false;

  constructor(clock: Pick<Clock, "yield">, countPerTurn: number) {
    this.#clock = clock;
    this.#countPerTurn = countPerTurn;
  }

  add(account: Account, resume: () => void): void {
    this.#waiters.set(account, (this.#waiters.get(account) ?? new Set<() => void>()).add(resume));
    if (!this.#isRunning) void this.#run();
  }

  delete(account: Account, resume: () => void): void {
    const own = this.#waiters.get(account);
    if (own?.delete(resume) && own.size === 0) this.#waiters.delete(account);
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#waiters.size > 0) {
      await this.#clock.yield();
      for (let left = this.#countPerTurn; left > 0; left--) this.#resumeNext();
    }
    this.#isRunning = false;
  }

  #resumeNext(): void {
    const [next] = this.#waiters;
    if (next === undefined) return;
    const [account, own] = next;
    const resume = own.values().next().value as () => void;
    own.delete(resume);
    this.#waiters.delete(account);
    if (own.size > 0) this.#waiters.set(account, own);
    resume();
  }
}
