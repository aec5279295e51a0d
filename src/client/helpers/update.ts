/** Changes a value by compare-and-swap, and tries again if another writer was faster. */

import { latin1Text, printedKey, unlessAborted } from "../../base/mod.ts";
import { awaitProgram } from "../callbacks.ts";
import { Deadline, pause } from "../deadline.ts";
import { KevaError } from "../error.ts";
import type { Bytes, CallOptions, KeyCalls, PutOptions, UpdateOptions } from "../types.ts";
import { type Change, updatedValue } from "./updated_value.ts";
import { randomKey } from "../transport/idempotency_key.ts";

const TIMEOUT_MS = 60_000;
/** An update that takes longer lets the next one begin, so a callback that hangs stops no other. */
const TURN_MS = 1_000;
/** The pause after a conflict is random up to a bound, which doubles within these limits. */
const PAUSE_MS = { min: 10, max: 1_000 };

export class Updater {
  readonly #client: KeyCalls;
  /** For each key, when the turn of its last update ends. Updates that take turns have no conflicts. */
  readonly #turns = new Map<string, Promise<void>>();

  constructor(client: KeyCalls) {
    this.#client = client;
  }

  async update<T>(key: Uint8Array, change: Change<T>, options: UpdateOptions): Promise<T> {
    const [name, ended] = [latin1Text(key), new AbortController()];
    const before = this.#turns.get(name) ?? Promise.resolve();
    const turn = before.then(() => pause(TURN_MS, ended.signal)).then(() => {
      if (this.#turns.get(name) === turn) this.#turns.delete(name);
    });
    this.#turns.set(name, turn);
    const deadline = new Deadline(options.timeoutMs ?? TIMEOUT_MS, options.signal);
    const { signal } = deadline;
    try {
      await unlessAborted(before, signal);
      for (let boundMs = PAUSE_MS.min;; boundMs = Math.min(2 * boundMs, PAUSE_MS.max)) {
        const done = await this.#attempt(key, change, { ...options, signal });
        if (done) return done.value;
        const [random = 0] = crypto.getRandomValues(new Uint8Array(1));
        await pause(boundMs * random / 255, signal);
      }
    } catch (error) {
      const isAborted = error instanceof KevaError
        ? error.code === "aborted"
        : error === signal.reason;
      throw signal.aborted && isAborted ? unfinished(key, deadline, error) : error;
    } finally {
      deadline.clear();
      ended.abort();
    }
  }

  /** Null after a conflict. */
  async #attempt<T>(
    key: Uint8Array,
    change: Change<T>,
    { timeoutMs: _, ...options }: UpdateOptions & Required<Pick<CallOptions, "signal">>,
  ): Promise<{ value: T } | null> {
    const { signal } = options;
    const item = await this.#client.get(key, { signal });
    const { value, body, contentType } = await awaitProgram(
      updatedValue(key, item, change),
      signal,
    );
    const { lease, expiresMs, revision: ifRevision = 0 } = item ?? {};
    const hasOwnEnd = options.ttlMs !== undefined;
    const lifetime = !hasOwnEnd &&
      (lease !== undefined ? { lease } : expiresMs !== undefined && { expiresMs });
    try {
      await this.#put(key, body, {
        ...options,
        ...lifetime,
        contentType,
        ifRevision,
      });
      return { value };
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      const isGone = error.code === "leaseMissing" && error.effect === "none" && !hasOwnEnd;
      if (isGone || error.code === "conditionFailed") return null;
      if (error.effect === "none") throw error;
      throw new KevaError({
        ...error,
        message: error.message,
        next: MAY_HAVE_HAPPENED,
        cause: error,
      });
    }
  }

  /** Repeats a write whose result is open, until it succeeds or the update's time is over. */
  async #put(key: Uint8Array, body: Bytes, options: PutOptions): Promise<void> {
    const idempotencyKey = randomKey();
    for (let open: KevaError | undefined;; await pause(PAUSE_MS.max, options.signal)) {
      try {
        return void await this.#client.put(key, body, { ...options, idempotencyKey });
      } catch (error) {
        if (!(error instanceof KevaError)) throw error;
        if (error.effect === "unknown") open ??= error;
        // A late conflict leaves the result open, because a busy cluster may have forgotten the first attempt.
        if (!open || !error.isTemporary) throw open ?? error;
      }
    }
  }
}

const MAY_HAVE_HAPPENED = "The update may have happened, so read the key before you repeat it.";

function unfinished(key: Uint8Array, { timedOut, text }: Deadline, cause: unknown): KevaError {
  const effect = cause instanceof KevaError ? cause.effect : "none";
  return new KevaError({
    code: timedOut ? "timeout" : "aborted",
    effect,
    message: `the update of ${printedKey(key)} ${
      timedOut ? `did not finish within ${text}` : "was aborted"
    }`,
    next: effect === "none" ? "Nothing was stored; try again." : MAY_HAVE_HAPPENED,
    cause,
  });
}
