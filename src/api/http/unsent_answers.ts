/**
 * Counts the answers that wait for their clients, over all connections and protocols. Long answers
 * wait for room before they are built (`Scheduler`), so a client that reads is not cut off.
 */

import {
  type Account,
  ANSWERS_MULTIPLE_MAX,
  type Clock,
  limits,
  type Pool,
  Renewal,
} from "../../base/mod.ts";
import { NEARLY_FULL } from "../service/mod.ts";

/** An HTTP/2 stream or an HTTP/1.1 connection that has something to send. */
export interface UnsentAnswer {
  readonly account: Account;
  /** Gives the answer up. It must count 0 bytes afterwards. */
  drop(): void;
}

/** `readAt` is when the client last took a part of the answer, or when the answer began to wait. */
type Counted = { readonly answer: UnsentAnswer; account: Account; bytes: number; readAt: number };

export class UnsentAnswers {
  readonly pool: Pool;
  readonly #clock: Pick<Clock, "now">;
  #counted = new Map<UnsentAnswer, Counted>();
  #longest: Counted | undefined;
  readonly #renewal = new Renewal();
  /** The answers of each account, beginning with the one that has been unread for the longest time. */
  readonly #byAccount = new Map<Account, Set<Counted>>();

  constructor(pool: Pool, clock: Pick<Clock, "now">) {
    this.pool = pool;
    this.#clock = clock;
  }

  /**
   * Sets the bytes that an answer holds. Short answers wait for no room, so a flood of them can take
   * the whole share. The largest account then loses those that have been unread for the longest time.
   * The longest answer does not count for this, because it may exceed the share on its own.
   */
  count(answer: UnsentAnswer, bytes: number): void {
    const { pool } = this;
    const counted = this.#counted.get(answer) ?? (bytes === 0 ? null : this.#add(answer));
    if (counted === null) return;
    const more = bytes - counted.bytes;
    counted.bytes = bytes;
    pool.add(counted.account, more);
    if (bytes === 0) this.#remove(counted);
    else if (bytes > (this.#longest?.bytes ?? 0)) this.#longest = counted;
    const shareBytes = ANSWERS_MULTIPLE_MAX * pool.max;
    while (more > 0 && pool.used - Math.min(this.#longest?.bytes ?? 0, shareBytes) > shareBytes) {
      const oldest = this.#longestUnread(pool.largest() as Account);
      if (oldest === undefined) return; // All answers of that account wait for the disk.
      this.#drop(oldest.answer);
    }
  }

  /** While others may wait for room, the largest account loses the answers that it does not read. */
  dropStalled(nowMs: number): void {
    const { pool } = this;
    while (pool.used > NEARLY_FULL * pool.max) {
      const oldest = this.#longestUnread(pool.largest() as Account);
      if (oldest === undefined || nowMs - oldest.readAt < limits.unsentStallMs) return;
      this.#drop(oldest.answer);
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

  #drop(answer: UnsentAnswer): void {
    this.pool.countRefusal();
    answer.drop();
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
    if (counted === this.#longest) this.#longest = undefined;
    if (own.delete(counted) && own.size === 0) this.#byAccount.delete(counted.account);
  }

  #longestUnread(account: Account): Counted | undefined {
    return this.#byAccount.get(account)?.values().next().value;
  }
}
