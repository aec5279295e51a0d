/**
 * A bounded resource that clients share, with the amount that each of them holds. `docs/sharing.md`
 * lists all pools.
 *
 * Up to its limit, a pool serves whoever comes first, so a lone caller can use all of it. Beyond
 * that, a pool either refuses the largest account while the others draw on a reserve (`fits`), or
 * its owner takes something away from the largest account (`largest`).
 */

import { assert } from "./assert.ts";

/** Who a use is counted for: the name of a caller, or else its address (`addressAccount`). */
export type Account = string;

/** Stands for callers without a name where their address is not known. */
export const NO_ACCOUNT: Account = "";

/** What each pool holds, as a refusal names it. */
export const POOLS = {
  connections: "connections",
  handshakes: "unfinished handshakes",
  streams: "HTTP/2 streams",
  bodies: "bytes for request bodies",
  public_bodies: "bytes for request bodies of public routes",
  answers: "bytes for unsent answers",
  requests: "running requests",
  writes: "bytes for running writes",
  watches: "watches",
  health_watches: "watches of the node's health",
  leases: "leases",
  idempotency_keys: "remembered requests",
  idempotency_bytes: "bytes for remembered requests",
} as const;

export type PoolName = keyof typeof POOLS;

/** No name of a caller begins like this. */
const ADDRESS_PREFIX = "keva:";
/** The size of the reserve, which comes on top of the limit. */
const RESERVE_SHARE = 1 / 4;
/** The end of the reserve is only for administrators. */
const ADMIN_SHARE_OF_RESERVE = 1 / 16;
/** This much of it is only for callers with a name, as enough addresses would use up any share. */
const NAMED_SHARE_OF_RESERVE = 1 / 4;
/**
 * Addresses are cheap to come by, so they count together, and this many times as much as a caller
 * with credentials. Thousands of strangers then cannot push out a known caller.
 */
const STRANGERS_WEIGHT = 16;

export function addressAccount(host: string): Account {
  return ADDRESS_PREFIX + host;
}

/** The address of an account, or null if it is not that of a caller without a name. */
export function addressOfAccount(account: Account): string | null {
  return account.startsWith(ADDRESS_PREFIX) ? account.slice(ADDRESS_PREFIX.length) : null;
}

/** The most that a pool with this limit can hold. */
export function withReserve(max: number): number {
  return max + Math.ceil(max * RESERVE_SHARE);
}

export class Pool {
  readonly name: PoolName;
  max: number;
  readonly #held = new Map<Account, number>();
  #used = 0;
  #refusals = 0;

  constructor(name: PoolName, max: number) {
    this.name = name;
    this.max = max;
  }

  get used(): number {
    return this.#used;
  }

  /** How often something was refused or taken away because the pool was short. */
  get refusals(): number {
    return this.#refusals;
  }

  /** The accounts that hold something, with their amounts. */
  get holdings(): ReadonlyMap<Account, number> {
    return this.#held;
  }

  heldBy(account: Account): number {
    return this.#held.get(account) ?? 0;
  }

  /** Counts `amount` for the account without asking for room. A negative one gives some back. */
  add(account: Account, amount: number): void {
    const held = this.heldBy(account) + amount;
    assert(held >= 0, "an account gives back only what it holds");
    if (held === 0) this.#held.delete(account);
    else this.#held.set(account, held);
    this.#used += amount;
  }

  /**
   * Whether the account may have `amount` more. All but the largest account may use the first half
   * of the reserve. After that, none may hold more than is left, so each greedy account leaves half
   * for the next one.
   */
  fits(account: Account, amount: number, { isAdmin = false } = {}): boolean {
    if (this.#used + amount <= this.max) return true;
    const reserve = withReserve(this.max) - this.max;
    const left = this.max + reserve - this.#used - amount;
    const held = this.heldBy(account);
    const isStranger = account.startsWith(ADDRESS_PREFIX);
    const keptShare = isStranger ? NAMED_SHARE_OF_RESERVE : ADMIN_SHARE_OF_RESERVE;
    const kept = isAdmin ? 0 : Math.floor(reserve * keptShare);
    if (held + amount <= left - kept) return true;
    return left > reserve / 2 && this.#held.values().some((other) => other > held + amount);
  }

  /** Adds `amount` if it fits, and otherwise counts a refusal. */
  take(account: Account, amount: number): boolean {
    const fits = this.fits(account, amount);
    if (fits) this.add(account, amount);
    else this.#refusals++;
    return fits;
  }

  countRefusal(): void {
    this.#refusals++;
  }

  /**
   * The account that loses first; undefined if the pool is empty. Equal amounts are decided by
   * name, because all nodes must choose alike in the pools of the replicated state.
   */
  largest(): Account | undefined {
    const caller = { account: undefined as Account | undefined, held: 0 };
    const stranger = { ...caller };
    let heldByStrangers = 0;
    for (const [account, held] of this.#held) {
      const best = account.startsWith(ADDRESS_PREFIX) ? stranger : caller;
      if (best === stranger) heldByStrangers += held;
      if (held < best.held || (held === best.held && account > (best.account as Account))) continue;
      [best.account, best.held] = [account, held];
    }
    return (STRANGERS_WEIGHT * heldByStrangers > caller.held ? stranger : caller).account;
  }

  /** The sentence for a refusal, which names the pool and the account's share of it. */
  shortageFor(account: Account): string {
    const address = addressOfAccount(account);
    const who = address ? `the address ${address}` : address === null && account || "this caller";
    return `The pool "${this.name}" is short: ${who} has ${this.heldBy(account)} of its ` +
      `${this.max} ${POOLS[this.name]}.`;
  }
}
