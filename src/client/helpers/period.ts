/** Decides, under the lock of a job, whether the job has run in this period. */

import { concat, printedKey, utf8 } from "../../base/mod.ts";
import { isRunRecord } from "../../model/mod.ts";
import { pause } from "../deadline.ts";
import { invalidArgument, KevaError } from "../error.ts";
import { Stopwatch } from "./kept_lease.ts";
import type { LockClient } from "./lock.ts";
import type { Lock } from "../types.ts";
import { isTransient } from "./wake_ups.ts";

const HOUR_MS = 3_600_000;
const PERIOD_MS_MAX = 10 * 365 * 24 * HOUR_MS;
/** Schedulers start a job a little early or late, so the next run may be this much early. */
const EARLY_SHARE = 0.25;
/** When summer time begins, a period of two hours or more may be an hour shorter. */
const SUMMER_TIME = { periodMsMin: 2 * HOUR_MS, earlyMs: HOUR_MS + 600_000 };
/** A record outlasts even a very long run by this, so that those who have waited find it. */
const WAITERS_MS = 60_000;
const RETRY_MS = 250;

/**
 * Create it before waiting for the lock. Runs are compared by when they were asked for, in cluster
 * time, so that neither the wait nor the length of a run moves the next one.
 */
export class Period {
  readonly #client: LockClient;
  readonly #name: Uint8Array;
  readonly #prefix: Uint8Array;
  /** Calls that are less than this apart mean the same run. */
  readonly #spanMs: number;
  readonly #sinceCall = new Stopwatch();
  #calledMs = 0;

  constructor(client: LockClient, name: Uint8Array, periodMs: number) {
    if (typeof periodMs !== "number" || !(periodMs >= 1_000 && periodMs <= PERIOD_MS_MAX)) {
      const message = "the period must be from a second to ten years";
      throw invalidArgument(message, "Give it in milliseconds.");
    }
    this.#client = client;
    this.#name = name;
    this.#prefix = concat([name, utf8("/.done/")]);
    const earlyMs = periodMs >= SUMMER_TIME.periodMsMin ? SUMMER_TIME.earlyMs : 0;
    this.#spanMs = periodMs - Math.max(periodMs * EARLY_SHARE, earlyMs);
  }

  hasRun(lock: Lock): Promise<boolean> {
    return whileHeld(lock, async () => {
      // A renewal tells the cluster's time.
      const { expiresMs, ttlMs } = await this.#client.renewLease(lock.lease, {});
      this.#calledMs = expiresMs - ttlMs - this.#sinceCall.elapsedMs;
      for await (const item of this.#client.list({ prefix: this.#prefix, values: true })) {
        const ranMs = Date.parse(new TextDecoder().decode(item.value));
        if (isRunRecord(item.key) && this.#calledMs < ranMs + this.#spanMs) return true;
      }
      return false;
    });
  }

  /** Call it after `hasRun` and before the release. The work is done, so a failure only warns. */
  async record(lock: Lock, warn: (message: string) => void): Promise<void> {
    await whileHeld(lock, async () => {
      const leftMs = this.#spanMs - this.#sinceCall.elapsedMs;
      const ttlMs = Math.max(leftMs, lock.remainingMs + WAITERS_MS);
      const { id: lease } = await this.#client.grantLease(ttlMs, {});
      const key = concat([this.#prefix, utf8(lease)]);
      await this.#client.put(key, new Date(this.#calledMs).toISOString(), { lease });
    }).catch((error) => {
      if (!(error instanceof KevaError)) throw error;
      const name = printedKey(this.#name);
      warn(`${name} may run again in this period, as its run is not recorded: ${error.message}`);
    });
  }
}

async function whileHeld<T>(lock: Lock, attempt: () => Promise<T>): Promise<T> {
  for (;; await pause(RETRY_MS, lock.signal)) {
    try {
      return await attempt();
    } catch (error) {
      if (!isTransient(error) || !lock.isHeld()) throw error;
    }
  }
}
