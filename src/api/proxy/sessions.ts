/** Logins to `keva ui`: a short-lived, single-use code is exchanged for a session token. */

import { type Clock, type Hash, limits, type Random, utf8 } from "../../base/mod.ts";

const SECRET_BYTES = 24;

type Ports = { readonly clock: Clock; readonly hash: Hash; readonly random: Random };

export class Sessions {
  readonly #ports: Ports;
  /** When each login code expires. Codes and tokens are kept as hashes, against timing attacks. */
  readonly #codes = new Map<string, number>();
  readonly #tokens = new Set<string>();

  constructor(ports: Ports) {
    this.#ports = ports;
  }

  newCode(): string {
    const code = this.#newSecret();
    this.#codes.set(this.#hashOf(code), this.#ports.clock.wallTime() + limits.pageCodeMs);
    dropOldest(this.#codes);
    return code;
  }

  /** Exchanges a code for a new token. Returns null if the code is unknown, used or expired. */
  redeem(code: string): string | null {
    const hashed = this.#hashOf(code);
    // This uses the wall clock, because the monotonic one stands still while a laptop sleeps.
    const isValid = this.#ports.clock.wallTime() < (this.#codes.get(hashed) ?? -Infinity);
    this.#codes.delete(hashed);
    if (!isValid) return null;
    const token = this.#newSecret();
    this.#tokens.add(this.#hashOf(`Bearer ${token}`));
    dropOldest(this.#tokens);
    return token;
  }

  accepts(authorization: string | null): boolean {
    return authorization !== null && this.#tokens.has(this.#hashOf(authorization));
  }

  #newSecret(): string {
    return this.#ports.random.bytes(SECRET_BYTES).toHex();
  }

  #hashOf(secret: string): string {
    return this.#ports.hash.sha256(utf8(secret)).toHex();
  }
}

function dropOldest(all: Map<string, number> | Set<string>): void {
  if (all.size > limits.pageSessionsMax) all.delete(all.keys().next().value as string);
}
