/** Counts for limits and metrics. Threads share one by passing the same memory to its constructor. */

import { assert } from "./assert.ts";
import { latin1Bytes } from "./bytes.ts";
import { halfSipHash } from "./half_sip_hash.ts";
import type { Random, SharedAddresses } from "./ports.ts";

export class Count {
  readonly #shared: BigInt64Array | undefined;
  #own = 0;

  constructor(shared?: BigInt64Array) {
    this.#shared = shared;
  }

  static sharedMemory(): BigInt64Array {
    return new BigInt64Array(new SharedArrayBuffer(8));
  }

  get value(): number {
    return this.add(0);
  }

  /** Returns the new value. */
  add(amount: number): number {
    if (this.#shared === undefined) return this.#own += amount;
    return Number(Atomics.add(this.#shared, 0, BigInt(amount))) + amount;
  }
}

const HASHES = 65_536;

export type AddressLimitOptions = {
  readonly max: number;
  readonly perAddressMax: number;
  readonly shared?: SharedAddresses | undefined;
};

/** Limits connections in total and from each address, so that one client cannot use all. */
export class AddressLimit {
  readonly #options: AddressLimitOptions;
  readonly #total: Count;
  readonly #own = new Map<string, number>();

  constructor(options: AddressLimitOptions) {
    this.#options = options;
    this.#total = new Count(options.shared?.total);
  }

  static sharedMemory(random: Random): SharedAddresses {
    return {
      total: Count.sharedMemory(),
      byHash: new Int32Array(new SharedArrayBuffer(4 * HASHES)),
      key: { low: random.below(2 ** 32), high: random.below(2 ** 32) },
    };
  }

  /** Counts a connection and returns null, or returns which limit is reached. */
  enter(host: string): "total" | "address" | null {
    const { max, perAddressMax } = this.#options;
    // Counts before it compares, because another thread may take the last place at the same time.
    const [total, here] = [this.#total.add(1), this.#add(host, 1)];
    if (total <= max && here <= perAddressMax) return null;
    this.leave(host);
    return total > max ? "total" : "address";
  }

  leave(host: string): void {
    assert(this.#add(host, -1) >= 0, "a connection leaves once, after it entered");
    this.#total.add(-1);
  }

  #add(host: string, amount: number): number {
    const { shared } = this.#options;
    if (shared !== undefined) {
      const at = halfSipHash(shared.key, latin1Bytes(host)) % HASHES;
      return Atomics.add(shared.byHash, at, amount) + amount;
    }
    const count = (this.#own.get(host) ?? 0) + amount;
    if (count > 0) this.#own.set(host, count);
    else this.#own.delete(host);
    return count;
  }
}
