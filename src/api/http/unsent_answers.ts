/** Limits the memory for answers that wait for their clients, over all connections and protocols. */

import { type Account, type Clock, limits, Pool, Renewal } from "../../base/mod.ts";

/** An HTTP/2 stream or an HTTP/1.1 connection that has something to send. */
export interface UnsentAnswer {
  readonly account: Account;
  /** Gives the answer up. It must count 0 bytes afterwards. */
  drop(): void;
}

/** `readAt` is when the client last took a part of the answer, or when the answer began to wait. */
type Counted = { readonly answer: UnsentAnswer; account: Account; bytes: number; readAt: number };

/** With more of the pool in use, the long answers that are being built might not fit. */
const NEARLY_FULL = 3 / 4;

export class UnsentAnswers {
  readonly pool: Pool;
  readonly #clock: Pick<Clock, "now">;
  readonly #share: () => number;
  #counted = new Map<UnsentAnswer, Counted>();
  readonly #renewal = new Renewal();
  /** The answers of each account, beginning with the one that has been unread for the longest time. */
  readonly #byAccount = new Map<Account, Set<Counted>>();

  /** `share` tells how much of `bytesMax` may be used at present. */
  constructor(bytesMax: number, clock: Pick<Clock, "now">, share = () => 1) {
    this.pool = new Pool("answers", bytesMax);
    this.#clock = clock;
    this.#share = share;
  }

  /**
   * Sets the bytes that an answer holds. Above the limit, the largest account loses the answers that
   * have been unread for the longest time.
   */
  count(answer: UnsentAnswer, bytes: number): void {
    const { pool } = this;
    const counted = this.#counted.get(answer) ?? (bytes === 0 ? null : this.#add(answer));
    if (counted === null) return;
    const more = bytes - counted.bytes;
    counted.bytes = bytes;
    pool.add(counted.account, more);
    if (bytes === 0) this.#remove(counted);
    while (more > 0 && pool.used > pool.max * this.#share()) {
      pool.countRefusal();
      this.#longestUnread(pool.largest() as Account).answer.drop();
    }
  }

  /** Notes that the client has taken a part of the answer. */
  noteProgress(answer: UnsentAnswer): void {
    const counted = this.#counted.get(answer);
    if (counted === undefined) return;
    counted.readAt = this.#clock.now();
    const own = this.#byAccount.get(counted.account) as Set<Counted>;
    own.delete(counted);
    own.add(counted);
  }

  /**
   * Whether the account is among the largest users of a nearly full pool, and its clients still
   * read. Another long answer would then break one of theirs off, so it should wait.
   */
  isBacklogOf(account: Account): boolean {
    const { pool } = this;
    if (pool.used <= NEARLY_FULL * pool.max * this.#share()) return false;
    const held = pool.heldBy(account);
    if (held === 0 || pool.holdings.values().some((other) => other > 2 * held)) return false;
    return this.#clock.now() - this.#longestUnread(account).readAt < limits.unsentStallMs;
  }

  #add(answer: UnsentAnswer): Counted {
    const { account } = answer;
    const counted = { answer, account, bytes: 0, readAt: this.#clock.now() };
    if (this.#renewal.isDue(this.#counted)) this.#counted = new Map(this.#counted);
    this.#counted.set(answer, counted);
    this.#byAccount.set(account, (this.#byAccount.get(account) ?? new Set<Counted>()).add(counted));
    return counted;
  }

  #remove(counted: Counted): void {
    const own = this.#byAccount.get(counted.account) as Set<Counted>;
    this.#counted.delete(counted.answer);
    if (own.delete(counted) && own.size === 0) this.#byAccount.delete(counted.account);
  }

  #longestUnread(account: Account): Counted {
    return this.#byAccount.get(account)?.values().next().value as Counted;
  }
}
