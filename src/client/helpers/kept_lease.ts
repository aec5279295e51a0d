/**
 * Renews a lease in the background, and says when it can no longer be relied on.
 *
 * Invariant: the cluster does not let the lease expire before `remainingMs` has passed. The cluster
 * counts from when it executes a renewal, so the client, to be safe, counts from when the renewal
 * was sent.
 */

import { notify } from "../callbacks.ts";
import { pause } from "../deadline.ts";
import { KevaError } from "../error.ts";
import type { CallOptions, KeepOptions, KeptLease, Lease } from "../types.ts";

/** The share of the TTL that is relied on, because clocks run at slightly different speeds. */
const SAFE_SHARE = 0.99;
/** Renewals per TTL: enough that three in a row may fail, or one may wait for an election. */
const RENEWALS_PER_LIFETIME = 4;
const RETRY_MS = 100;
/** The longest timer. Timers stand still while a machine sleeps, so the time is checked often. */
const TIMER_MS_MAX = 1_000;
const RENEWAL_TIMEOUT_MS_MAX = 10_000;

/** Measures elapsed time by both clocks: monotonic time stops in suspend, wall time can go back. */
export class Stopwatch {
  readonly #monotonicMs = performance.now();
  readonly #wallMs = Date.now();

  get elapsedMs(): number {
    return Math.max(performance.now() - this.#monotonicMs, Date.now() - this.#wallMs);
  }
}

export type LeaseRenewer = { renewLease(id: string, options: CallOptions): Promise<Lease> };

type KeeperOptions = KeepOptions & {
  readonly lease: Lease;
  /** Started before the request that returned `lease` was sent. */
  readonly sinceSent: Stopwatch;
};

export class LeaseKeeper implements KeptLease {
  readonly id: string;
  /** The time between renewals. */
  readonly intervalMs: number;
  readonly #ttlMs: number;
  readonly #noticeMs: number;
  readonly #ending = new AbortController();
  readonly #work: Promise<unknown>;
  #sinceSent: Stopwatch;
  /** Why the last renewal failed. Undefined if it succeeded. */
  #failure: KevaError | undefined;

  constructor(client: LeaseRenewer, { lease, sinceSent, noticeMs, onRenewed }: KeeperOptions) {
    this.id = lease.id;
    this.#ttlMs = lease.ttlMs;
    this.#noticeMs = noticeMs ?? lease.ttlMs / 10;
    this.#sinceSent = sinceSent;
    this.intervalMs = (lease.ttlMs - this.#noticeMs) / RENEWALS_PER_LIFETIME;
    this.#work = Promise.all([this.#renewAlways(client, onRenewed), this.#watchTime()]);
  }

  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  get remainingMs(): number {
    return Math.max(0, SAFE_SHARE * this.#ttlMs - this.#sinceSent.elapsedMs);
  }

  /** Whether the lease is held, and its last renewal has succeeded. */
  get isRenewing(): boolean {
    return this.isHeld() && this.#failure === undefined;
  }

  isHeld(): boolean {
    if (!this.signal.aborted && this.remainingMs <= this.#noticeMs) {
      const why = this.#failure === undefined ? "" : ` (${this.#failure.message})`;
      this.end(leaseLostError(`the lease ${this.id} was not renewed in time${why}`, this.#failure));
    }
    return !this.signal.aborted;
  }

  /** Stops renewing. Only the first reason counts. */
  end(reason: KevaError): void {
    this.#ending.abort(reason);
  }

  async stop(): Promise<void> {
    const message = `the lease ${this.id} is no longer renewed`;
    this.end(new KevaError({ code: "aborted", effect: "none", message, next: "" }));
    await this.#work;
  }

  async #watchTime(): Promise<void> {
    while (this.isHeld()) {
      await pause(Math.min(this.remainingMs - this.#noticeMs, TIMER_MS_MAX), this.signal);
    }
  }

  /**
   * A renewal without an answer does not hold up the next one, because a load balancer may have
   * passed it to a node that hangs. It is not given up either, because the cluster may be slow.
   */
  async #renewAlways(client: LeaseRenewer, onRenewed: KeepOptions["onRenewed"]): Promise<void> {
    const renewals = new Set<Promise<unknown>>();
    while (this.isHeld()) {
      const dueInMs = this.intervalMs - this.#sinceSent.elapsedMs;
      if (dueInMs > 0) {
        await pause(Math.min(dueInMs, TIMER_MS_MAX), this.signal);
        continue;
      }
      const ended = new AbortController();
      const renewal: Promise<void> = this.#renew(client)
        .then((isRenewed) =>
          isRenewed ? void notify(() => onRenewed?.()) : pause(RETRY_MS, this.signal)
        )
        .finally(() => {
          renewals.delete(renewal);
          ended.abort();
        });
      renewals.add(renewal);
      await pause(Math.min(this.intervalMs, RENEWAL_TIMEOUT_MS_MAX), ended.signal);
      // An unexpected error has to end this loop.
      if (ended.signal.aborted) await renewal;
    }
    await Promise.all(renewals);
  }

  async #renew(client: LeaseRenewer): Promise<boolean> {
    const sinceSent = new Stopwatch();
    const timeoutMs = Math.min(
      Math.ceil(this.remainingMs - this.#noticeMs),
      RENEWAL_TIMEOUT_MS_MAX,
    );
    try {
      await client.renewLease(this.id, { timeoutMs, signal: this.signal });
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      this.#failure = error;
      if (error.code === "leaseMissing") {
        this.end(leaseLostError(`the lease ${this.id} has expired or was revoked`, error));
      }
      return false;
    }
    // If this process was frozen past the deadline, a late renewal must not revive the lease.
    if (!this.isHeld()) return false;
    // Renewals can overlap, so the answer to an older one may arrive last.
    if (sinceSent.elapsedMs < this.#sinceSent.elapsedMs) this.#sinceSent = sinceSent;
    this.#failure = undefined;
    return true;
  }
}

export function leaseLostError(message: string, cause?: KevaError): KevaError {
  const next = "Stop the work that depends on it.";
  return new KevaError({ code: "leaseLost", effect: "none", message, next, cause });
}
