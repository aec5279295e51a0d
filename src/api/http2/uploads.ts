/**
 * Decides which streams of a connection may send a long request body, by opening their flow-control
 * windows.
 *
 * Bodies that arrive side by side all take memory before any of them can be answered. So only some
 * streams get a window, and the others wait. But a proxy such as HAProxy forwards frames in order,
 * so a stream without a window also blocks the bodies behind it.
 *
 * Invariant: no stream waits for bodies that have stalled. After a stall all streams get their
 * windows, and as with HTTP/1.1, a body that does not fit into `BodyMemoryBudget` is refused.
 */

import { limits } from "../../base/mod.ts";
import type { ServerContext } from "../http/context.ts";

type Upload = {
  /** When bytes of the body last arrived, or Infinity if no more are expected. */
  readonly silentSince: number;
  allowLongBody(): void;
};

export class UploadScheduler {
  readonly #active = new Set<Upload>();
  readonly #waiting = new Set<Upload>();
  readonly #context: ServerContext;
  readonly #longBodiesMax: number;
  /** Whether active uploads have stalled. Until none is left, new ones start without waiting. */
  #hasStalled = false;

  constructor(context: ServerContext) {
    const { bodyBytesInFlightMax, bodyBytesMax } = context.limits;
    this.#context = context;
    const fitting = limits.longBodiesShare * bodyBytesInFlightMax / bodyBytesMax;
    this.#longBodiesMax = Math.max(1, Math.floor(fitting));
  }

  /** Requests a window for a long body. May be called repeatedly. */
  enter(one: Upload): void {
    if (this.#active.has(one)) return;
    this.#waiting.add(one);
    this.#admit();
  }

  isWaiting(one: Upload): boolean {
    return this.#waiting.has(one);
  }

  /** Ends an upload, so that a waiting one can start. Call it once its body's memory is freed. */
  leave(one: Upload): void {
    if (!this.#active.delete(one)) return void this.#waiting.delete(one);
    this.#context.longBodies--;
    if (this.#active.size === 0) this.#hasStalled = false;
    this.#admit();
  }

  /** Detects a stall: at least half of the active bodies are silent. Call it regularly. */
  review(nowMs: number): void {
    if (this.#waiting.size === 0) return;
    const silent = [...this.#active].filter((one) => nowMs - one.silentSince >= limits.bodyStallMs);
    this.#hasStalled ||= 2 * silent.length >= this.#active.size;
    this.#admit();
  }

  /** Empties the queue, so that the waiting streams get no window. */
  close(): void {
    this.#waiting.clear();
  }

  #admit(): void {
    for (const one of this.#waiting) {
      const ownMin = Math.min(limits.longBodiesPerConnectionMin, this.#longBodiesMax);
      const hasRoom = this.#active.size < ownMin ||
        this.#context.longBodies < this.#longBodiesMax;
      if (!hasRoom && !this.#hasStalled) return;
      this.#waiting.delete(one);
      this.#active.add(one);
      this.#context.longBodies++;
      one.allowLongBody();
    }
  }
}
