/**
 * Decides which streams of a connection get the window for a long body.
 *
 * Bodies that arrive side by side all take memory, and none can be answered. So only some get their
 * window, and the others wait. But a proxy such as HAProxy passes frames on in their order: behind
 * one that has no window, it also holds back the bodies that have one.
 *
 * Invariant: no stream waits for bodies that have stopped arriving. All get their windows then, and
 * as with HTTP/1.1, a body that does not fit into `BodyMemory` is refused.
 */

import { limits } from "../../base/mod.ts";
import type { ServerContext } from "../http/context.ts";
import type { Http2Budget } from "../http/http2_budget.ts";

type Upload = {
  /** Since when nothing of its body has arrived, or Infinity if no more is expected. */
  readonly silentSince: number;
  allowLongBody(): void;
};

export class Uploads {
  readonly #active = new Set<Upload>();
  readonly #waiting = new Set<Upload>();
  readonly #budget: Http2Budget;
  readonly #longBodiesMax: number;
  /** Lasts until the connection has no long body left, because each further one would stall again. */
  #hasStalled = false;

  constructor({ http2, limits: { bodyBytesInFlightMax, bodyBytesMax } }: ServerContext) {
    this.#budget = http2;
    this.#longBodiesMax = Math.floor(limits.longBodiesShare * bodyBytesInFlightMax / bodyBytesMax);
  }

  /** May be called repeatedly. */
  enter(one: Upload): void {
    if (this.#active.has(one)) return;
    this.#waiting.add(one);
    this.#admit();
  }

  isWaiting(one: Upload): boolean {
    return this.#waiting.has(one);
  }

  /** Call it when the memory of the body is free. */
  leave(one: Upload): void {
    if (!this.#active.delete(one)) return void this.#waiting.delete(one);
    this.#budget.longBodies--;
    if (this.#active.size === 0) this.#hasStalled = false;
    this.#admit();
  }

  /** Call it regularly. A few slow bodies are no stall, because the others make room. */
  review(nowMs: number): void {
    if (this.#waiting.size === 0) return;
    const silent = [...this.#active].filter((one) => nowMs - one.silentSince >= limits.bodyStallMs);
    this.#hasStalled ||= 2 * silent.length >= this.#active.size;
    this.#admit();
  }

  /** The streams that still wait will get no window. */
  close(): void {
    this.#waiting.clear();
  }

  #admit(): void {
    for (const one of this.#waiting) {
      const hasRoom = this.#active.size < limits.longBodiesPerConnectionMin ||
        this.#budget.longBodies < this.#longBodiesMax;
      if (!hasRoom && !this.#hasStalled) return;
      this.#waiting.delete(one);
      this.#active.add(one);
      this.#budget.longBodies++;
      one.allowLongBody();
    }
  }
}
