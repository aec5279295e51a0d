/** Time limits of calls and of their attempts. */

/** A timer with a longer delay would fire at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/** A time limit. Its signal aborts after `timeoutMs`, or with the outer signal or deadline. */
export class Deadline {
  readonly timeoutMs: number;
  readonly #endsAtMs: number;
  readonly #parent: Deadline | undefined;
  #timedOut = false;
  readonly #controller = new AbortController();
  readonly #outer: AbortSignal | undefined;
  readonly abort = (): void => {
    this.lift();
    this.#controller.abort();
  };
  readonly #timer: ReturnType<typeof setTimeout>;

  constructor(timeoutMs: number, outer: AbortSignal | Deadline | undefined) {
    this.timeoutMs = timeoutMs = Math.min(timeoutMs, TIMER_MS_MAX);
    this.#endsAtMs = performance.now() + timeoutMs;
    this.#parent = outer instanceof Deadline ? outer : undefined;
    this.#outer = outer instanceof Deadline ? outer.signal : outer;
    this.#timer = setTimeout(() => {
      this.#timedOut = true;
      this.abort();
    }, timeoutMs);
    this.#outer?.addEventListener("abort", this.abort);
    if (this.#outer?.aborted) this.abort();
  }

  /** The limit for a message. That of an attempt also names the one that the user has set. */
  get text(): string {
    const own = `${this.timeoutMs} ms`;
    return this.#parent ? `${own}, its share of ${this.#parent.timeoutMs} ms` : own;
  }

  /** Whether a timeout, and not the caller, has aborted the signal. */
  get timedOut(): boolean {
    return this.#timedOut || this.#parent?.timedOut === true;
  }

  /**
   * The remaining time, rounded up to a hundredth of `timeoutMs`, so that the first attempts of
   * equal calls send the same `timeout` parameter.
   */
  get leftMs(): number {
    const leftMs = this.#endsAtMs - performance.now();
    return leftMs <= 0 ? 0 : Math.ceil(leftMs * 100 / this.timeoutMs) * this.timeoutMs / 100;
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Removes the time limit. The outer signal still aborts. */
  lift(): void {
    clearTimeout(this.#timer);
  }

  clear(): void {
    this.lift();
    this.#outer?.removeEventListener("abort", this.abort);
  }
}

/** Resolves after `ms`, or as soon as `signal` aborts. */
export function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", done);
      resolve();
    };
    const timer = setTimeout(done, ms);
    signal?.addEventListener("abort", done);
    if (signal?.aborted) done();
  });
}
