/**
 * Keeps the attempts of a call open after their share of its time, while other nodes are tried.
 *
 * The delay may come from the network or from this process. The next attempt would then be just as
 * slow, and has even less time.
 */

import { unlessAborted } from "../base/mod.ts";
import type { Deadline } from "./deadline.ts";
import { KevaError } from "./error.ts";

/** Every node would give these errors. Others may come from a node that was frozen and lags. */
const RESULTS: readonly KevaError["code"][] = ["conditionFailed", "stepFailed", "leaseMissing"];

export class OverdueAttempts<T> {
  /** The first late answer that decides the call. Its arrival aborts the deadline of the call. */
  result: T | KevaError | undefined;
  readonly #call: Deadline;
  readonly #open: AbortController[] = [];

  constructor(call: Deadline) {
    this.#call = call;
  }

  /** Rejects at the end of `attempt`, but lets `exchange` go on until `close`. */
  async run(
    exchange: (signal: AbortSignal) => Promise<T | KevaError>,
    attempt: Deadline,
  ): Promise<T | KevaError> {
    if (attempt === this.#call || attempt.signal.aborted) return await exchange(attempt.signal);
    const ending = new AbortController();
    const answer = exchange(ending.signal);
    try {
      return await unlessAborted(answer, attempt.signal);
    } catch (error) {
      this.#open.push(ending);
      answer.then((late) => this.#accept(late), () => {});
      throw error;
    }
  }

  close(): void {
    for (const ending of this.#open) ending.abort();
  }

  #accept(answer: T | KevaError): void {
    if (answer instanceof KevaError && !RESULTS.includes(answer.code)) return;
    this.result ??= answer;
    this.#call.abort();
  }
}
