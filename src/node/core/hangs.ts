/** Detects that the process was frozen, for example by SIGSTOP, from a late timer tick. */

import { type Clock, limits } from "../../base/mod.ts";

/** For this long after a hang, incoming requests may be old ones that queued up in the sockets. */
const BACKLOG_MS = 1_000;

export class HangDetector {
  readonly #clock: Clock;
  readonly #tickMs: number;
  #tickedAt: number;
  #backlogUntil = 0;

  constructor(clock: Clock, tickMs: number) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.#tickedAt = clock.now();
  }

  /** Whether the process has just resumed from a pause, even if no tick has noticed that yet. */
  get isRecent(): boolean {
    return this.#isOverdue || this.#clock.now() < this.#backlogUntil;
  }

  tick(): void {
    if (this.#isOverdue) this.#backlogUntil = this.#clock.now() + BACKLOG_MS;
    this.#tickedAt = this.#clock.now();
  }

  get #isOverdue(): boolean {
    return this.#clock.now() > this.#tickedAt + this.#tickMs + limits.adminWaitMsMax;
  }
}
