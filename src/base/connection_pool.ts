/** Limits connections in total and from each address, and finds those that must make room. */

import { type Account, addressAccount, addressOfAccount, Pool, type PoolName } from "./pool.ts";

export type ConnectionLimits = { readonly max: number; readonly perAddressMax: number };

type Entry = { readonly host: string; account: Account };

export class ConnectionPool<T> {
  readonly pool: Pool;
  readonly #perAddressMax: number;
  /** The connections, oldest first. */
  readonly #entries = new Map<T, Entry>();
  readonly #byHost = new Map<string, Set<T>>();

  constructor(name: PoolName, { max, perAddressMax }: ConnectionLimits) {
    this.pool = new Pool(name, max);
    this.#perAddressMax = perAddressMax;
  }

  get connections(): Iterable<T> {
    return this.#entries.keys();
  }

  /** The limit that one more connection from `host` would exceed, or null. */
  limitFor(host: string): "total" | "address" | null {
    if ((this.#byHost.get(host)?.size ?? 0) >= this.#perAddressMax) return "address";
    return this.#entries.size >= this.pool.max ? "total" : null;
  }

  /** Counts a connection for its address, until `assign` names its caller. */
  add(connection: T, host: string): void {
    const account = addressAccount(host);
    this.#entries.set(connection, { host, account });
    this.#byHost.set(host, (this.#byHost.get(host) ?? new Set<T>()).add(connection));
    this.pool.add(account, 1);
  }

  assign(connection: T, account: Account): void {
    const entry = this.#entries.get(connection);
    if (entry === undefined) return;
    this.pool.add(entry.account, -1);
    this.pool.add(entry.account = account, 1);
  }

  /** Returns false if the connection was not counted. */
  remove(connection: T): boolean {
    const entry = this.#entries.get(connection);
    if (entry === undefined) return false;
    const others = this.#byHost.get(entry.host) as Set<T>;
    if (others.delete(connection) && others.size === 0) this.#byHost.delete(entry.host);
    this.pool.add(entry.account, -1);
    return this.#entries.delete(connection);
  }

  /**
   * The connections of the largest accounts, oldest first, of which one could make room for a new
   * one from `host`. `excess` is how many more such an account has than `account`.
   */
  rivalsOf(host: string, account: Account): { readonly rivals: T[]; readonly excess: number } {
    const scope = this.limitFor(host) === "address" ? this.#byHost.get(host) : this.#entries.keys();
    const all = [...scope ?? []].map((one) =>
      [one, (this.#entries.get(one) as Entry).account] as const
    );
    const shares = new Pool(this.pool.name, this.pool.max);
    for (const [, owner] of all) shares.add(owner, 1);
    const largest = shares.largest();
    if (largest === undefined) return { rivals: [], excess: 0 };
    const isStranger = (one: Account) => addressOfAccount(one) !== null;
    const held = shares.heldBy(largest);
    const rivals = all
      .filter(([, owner]) =>
        shares.heldBy(owner) === held && isStranger(owner) === isStranger(largest)
      )
      .map(([one]) => one);
    // Strangers are the largest only as a group, so a known caller always goes before one of them.
    const isOutranked = isStranger(largest) && !isStranger(account);
    return { rivals, excess: isOutranked ? Infinity : held - shares.heldBy(account) };
  }
}
