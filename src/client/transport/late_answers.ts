/**
 * Keeps the attempts of a call open after their share of its time, while other nodes are tried.
 *
 * The delay may come from the network or from this process. The next attempt would then be just as
 * slow, and has even less time.
 */

import { unlessAborted } from "../../base/mod.ts";
import type { Deadline } from "../deadline.ts";
import { KevaError } from "../error.ts";

/** Every node would give these errors. Others may come from a node that was frozen and lags. */
const RESULTS: readonly KevaError["code"][] = [
  "conditionFailed",
  "stepFailed",
  "typeMismatch",
  "leaseMissing",
];

export class LateAnswers<T> {
  /** The first late answer that decides the call. Its arrival aborts the deadline of the call. */
  result: T | KevaError | undefined;
  readonly #call: Deadline;
  readonly #isStream: boolean;
  /** What ends each attempt that may still be running, and its answer once that has come. */
  readonly #open = new Map<AbortController, T | KevaError | undefined>();

  /** With `isStream`, an attempt goes on after its answer, because the caller reads the body. */
  constructor(call: Deadline, { isStream = false } = {}) {
    this.#call = call;
    this.#isStream = isStream;
  }

  /** Rejects at the end of `attempt`, but lets `exchange` go on until `close`. */
  async run(
    exchange: (signal: AbortSignal) => Promise<T | KevaError>,
    attempt: Deadline,
  ): Promise<T | KevaError> {
    const endsWithCall = attempt === this.#call && !this.#isStream;
    if (endsWithCall || attempt.signal.aborted) return await exchange(attempt.signal);
    const ending = new AbortController();
    const pending = exchange(ending.signal);
    try {
      const answer = await unlessAborted(pending, attempt.signal);
      if (this.#isStream && !(answer instanceof KevaError)) this.#open.set(ending, answer);
      return answer;
    } catch (error) {
      this.#open.set(ending, undefined);
      pending.then((late) => {
        this.#open.set(ending, late);
        this.#accept(late);
      }, () => {});
      throw error;
    }
  }

  /** Ends all attempts. The one that gave the stream `kept` ends only with `signal`. */
  close(kept?: T, signal?: AbortSignal): void {
    for (const [ending, answer] of this.#open) {
      if (kept === undefined || answer !== kept || signal?.aborted) ending.abort();
      else signal?.addEventListener("abort", () => ending.abort(), { once: true });
    }
  }

  #accept(answer: T | KevaError): void {
    if (answer instanceof KevaError && !RESULTS.includes(answer.code)) return;
    this.result ??= answer;
    this.#call.abort();
  }
}
