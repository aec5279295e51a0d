/**
 * Sends SIGTERM to the processes that a program has started, at most once to each. A server may need
 * its workers to shut down, so they get it only after the program and their own parent have ended.
 * A parent may also wait for a child that it never signals, so after the grace period all get it.
 */

import { tryOrUndefined } from "../calls.ts";
import { nameOf, parentOf, pause, type ProcessTree } from "./process_family.ts";

type Options = {
  readonly tree: ProcessTree;
  readonly graceMs: number;
  readonly onLateSignal: (name: string) => void;
};

/** The grace period begins when this is created. */
export class ProgramChildren {
  readonly #program: number;
  readonly #options: Options;
  readonly #signalled: Set<number>;
  readonly #timer: ReturnType<typeof setTimeout>;
  /** When all get SIGTERM. That happens only once, so that a later cleanup is left alone. */
  #allDueAtMs: number;

  constructor(program: number, options: Options) {
    this.#program = program;
    this.#options = options;
    this.#signalled = new Set([program]);
    this.#allDueAtMs = performance.now() + options.graceMs;
    this.#timer = setTimeout(() => void this.#signalDue(this.#allDueAtMs), options.graceMs);
  }

  /** Resolves when nothing runs, or a grace period after the last SIGTERM, but within two. */
  async untilEndedOrOverdue(): Promise<void> {
    clearTimeout(this.#timer);
    const [{ graceMs }, startMs] = [this.#options, performance.now()];
    for (let lastSentMs = startMs;; await pause()) {
      const nowMs = performance.now();
      const { isRunning, hasSent } = await this.#signalDue(nowMs);
      // Without the limit, a program that keeps starting processes would never be killed.
      if (hasSent) lastSentMs = Math.min(nowMs, startMs + graceMs);
      if (!isRunning || nowMs >= lastSentMs + graceMs) return;
    }
  }

  async #signalDue(nowMs: number): Promise<{ isRunning: boolean; hasSent: boolean }> {
    const isLate = nowMs >= this.#allDueAtMs;
    if (isLate) this.#allDueAtMs = Infinity;
    const { receivedBy, refusedBy } = await this.#options.tree.signal(0);
    const running = new Set([...receivedBy, ...refusedBy]);
    const isOrphan = (pid: number) => !running.has(this.#program) && !running.has(parentOf(pid));
    const due = receivedBy.filter((pid) => !this.#signalled.has(pid) && (isLate || isOrphan(pid)));
    for (const pid of due) {
      this.#signalled.add(pid);
      if (isLate) this.#options.onLateSignal(nameOf(pid));
      tryOrUndefined(() => Deno.kill(pid, "SIGTERM"));
    }
    return { isRunning: running.size > 0, hasSent: due.length > 0 };
  }
}
