/** Limits connections in total and from each address, so that one client cannot use all. */

import { assert } from "./assert.ts";

export type ConnectionLimiterOptions = { readonly max: number; readonly perAddressMax: number };

export class ConnectionLimiter {
  readonly #options: ConnectionLimiterOptions;
  readonly #perAddress = new Map<string, number>();
  #total = 0;

  constructor(options: ConnectionLimiterOptions) {
    this.#options = options;
  }

  /** Counts a connection and returns null, or returns which limit is reached. */
  enter(host: string): "total" | "address" | null {
    const count = this.#perAddress.get(host) ?? 0;
    if (this.#total >= this.#options.max) return "total";
    if (count >= this.#options.perAddressMax) return "address";
    this.#total++;
    this.#perAddress.set(host, count + 1);
    return null;
  }

  leave(host: string): void {
    const count = this.#perAddress.get(host) ?? 0;
    assert(count > 0, "a connection leaves once, after it entered");
    this.#total--;
    if (count > 1) this.#perAddress.set(host, count - 1);
    else this.#perAddress.delete(host);
  }
}
