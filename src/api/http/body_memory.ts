/**
 * Limits the memory for request bodies over all connections. It counts the bytes that have arrived,
 * not those that Content-Length announces. Otherwise a few idle connections that announce large
 * bodies could shut out all other clients.
 */

import { type Account, limits, MEMORY_COSTS, Pool } from "../../base/mod.ts";
import { type HttpError, refusal } from "./errors.ts";
import type { Request } from "./request.ts";

/** Who sends a body. Anybody can send one to a public route, so those have a pool of their own. */
export type BodySender = { readonly account: Account; readonly isPublic: boolean };

/**
 * Counts the memory of a decoded body, which can be forty times its length. Returns an error if the
 * sender may not have that much more.
 */
export function reserveDecoded(request: Pick<Request, "reserve">, bytes: number): HttpError | null {
  const isCounted = bytes > MEMORY_COSTS.stream; // Less is part of the cost of each request.
  return isCounted && request.reserve?.(Math.ceil(bytes / MEMORY_COSTS.bodyByte)) || null;
}

export class BodyMemoryBudget {
  readonly pool: Pool;
  readonly publicPool = new Pool("public_bodies", limits.publicBodyBytesInFlightMax);

  constructor(bytesMax: number) {
    this.pool = new Pool("bodies", bytesMax);
  }

  get heldBytes(): number {
    return this.pool.used + this.publicPool.used;
  }

  /** Returns an error, and reserves nothing, if the sender may not have that much more. */
  reserve(sender: BodySender, bytes: number): HttpError | null {
    const pool = this.#poolOf(sender);
    return pool.take(sender.account, bytes)
      ? null
      : refusal("memoryLimit", pool.shortageFor(sender.account));
  }

  release(sender: BodySender, bytes: number): void {
    this.#poolOf(sender).add(sender.account, -bytes);
  }

  #poolOf({ isPublic }: BodySender): Pool {
    return isPublic ? this.publicPool : this.pool;
  }
}
