/** Limits the memory for answers that wait for their clients, over all connections and protocols. */

import { type Account, Pool } from "../../base/mod.ts";

/** An HTTP/2 stream or an HTTP/1.1 connection that has something to send. */
export interface UnsentAnswer {
  readonly account: Account;
  /** Gives the answer up. It must count 0 bytes afterwards. */
  drop(): void;
}

type Counted = { readonly account: Account; bytes: number };

export class UnsentAnswers {
  readonly pool: Pool;
  /** The answers in the order in which they began to wait. */
  readonly #answers = new Map<UnsentAnswer, Counted>();

  readonly #share: () => number;

  /** `share` tells how much of `bytesMax` may be used at present. */
  constructor(bytesMax: number, share = () => 1) {
    this.#share = share;
    this.pool = new Pool("answers", bytesMax);
  }

  /**
   * Sets the bytes that an answer holds. Above the limit, the largest account loses the answers that
   * have waited longest, which spares its clients that keep reading.
   */
  count(answer: UnsentAnswer, bytes: number): void {
    const { pool } = this;
    if (bytes === 0 && !this.#answers.has(answer)) return;
    const counted = this.#answers.get(answer) ?? { account: answer.account, bytes: 0 };
    const more = bytes - counted.bytes;
    if (more === 0) return;
    counted.bytes = bytes;
    pool.add(counted.account, more);
    if (bytes === 0) this.#answers.delete(answer);
    else this.#answers.set(answer, counted);
    while (more > 0 && pool.used > pool.max * this.#share()) {
      const largest = pool.largest();
      const [oldest] = this.#answers.entries().find(([, { account }]) => account === largest) ?? [];
      pool.countRefusal();
      oldest?.drop();
    }
  }

  /** Whether half of the pool is in use, and the account holds at least half of what is left. */
  isBacklogOf(account: Account): boolean {
    const { pool } = this;
    const max = pool.max * this.#share();
    return 2 * pool.used >= max && 2 * pool.heldBy(account) >= max - pool.used;
  }
}
