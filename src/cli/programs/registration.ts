/** Holds a key on a lease, and puts it back whenever it has been lost. */

import { CommandError, printedKey, sleep, unlessAborted } from "../../base/mod.ts";
import { type KevaClient, KevaError } from "../../client/mod.ts";
import { isLockedOut } from "../connect/lasting.ts";
import type { Context } from "../context.ts";
import { printNotice, warn } from "../io/messages.ts";

/** Enough renewals that three in a row may fail. */
const RENEWALS_PER_TTL = 4;
/** However long the lease lasts, a deleted key is noticed within this time. */
const INTERVAL_MS_MAX = 5_000;

export type RegistrationOptions = {
  readonly client: KevaClient;
  readonly key: Uint8Array;
  readonly value: string;
  readonly ttlMs: number;
};

export class Registration {
  readonly #context: Context;
  readonly #options: RegistrationOptions;
  readonly #ended = new AbortController();
  readonly #lockedOut = new AbortController();
  #isTakenOver = false;
  #lease: string | undefined;
  #keeping: Promise<void> | undefined;

  constructor(context: Context, options: RegistrationOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** Aborts, with the error as its reason, once the key has expired and may not be stored again. */
  get lockedOut(): AbortSignal {
    return this.#lockedOut.signal;
  }

  /** Stores the key, and keeps it until `end`, which must be called even if this throws. */
  async begin(signal: AbortSignal): Promise<void> {
    const { client, key, value, ttlMs } = this.#options;
    const item = await client.get(key, { signal });
    if (item !== null && item.lease === undefined) {
      throw new CommandError(
        `${printedKey(key)} exists without a lease, so it is other data; register another key`,
      );
    }
    // A restart must not have to wait until the lease of a crashed predecessor expires.
    if (item !== null) warn(this.#context, `${printedKey(key)} is taken over from another lease`);
    const lease = this.#lease = (await client.grantLease(ttlMs, { signal })).id;
    await client.put(key, value, { lease, signal });
    this.#keeping = this.#keep();
  }

  /** Removes the key. A failure only warns, because the lease then expires. */
  async end(): Promise<void> {
    this.#ended.abort();
    await this.#keeping;
    if (this.lockedOut.aborted) return;
    try {
      if (this.#lease !== undefined) await this.#options.client.revokeLease(this.#lease);
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      warn(this.#context, `the key stays until its lease expires: ${error.message}`);
    }
  }

  async #keep(): Promise<void> {
    const [{ signal }, { key, ttlMs }] = [this.#ended, this.#options];
    const intervalMs = Math.min(ttlMs / RENEWALS_PER_TTL, INTERVAL_MS_MAX);
    const { clock } = this.#context.ports;
    let [renewedAtMs, refusals] = [clock.now(), 0];
    for (let hasFailed = false; !signal.aborted;) {
      try {
        await unlessAborted(sleep(clock, intervalMs), signal);
        await this.#renew({ signal, timeoutMs: Math.ceil(2 * intervalMs) });
        if (hasFailed) printNotice(this.#context, `${printedKey(key)} is renewed again`);
        [hasFailed, renewedAtMs, refusals] = [false, clock.now(), 0];
      } catch (error) {
        if (signal.aborted) return;
        if (!(error instanceof KevaError)) throw error;
        // A single TLS failure at the end of an outage says nothing about the certificates.
        refusals = isLockedOut(error) ? refusals + 1 : 0;
        if (refusals > 1 && clock.now() >= renewedAtMs + ttlMs) return this.#lockedOut.abort(error);
        if (!hasFailed) warn(this.#context, `${printedKey(key)} may expire: ${error.message}`);
        hasFailed = true;
      }
    }
  }

  async #renew(call: { readonly signal: AbortSignal; readonly timeoutMs: number }): Promise<void> {
    const { client, key, value, ttlMs } = this.#options;
    const { id: lease } = await client.renewLease(this.#lease as string, call).catch((error) => {
      // Older nodes refuse a new token the lease of the former one once that has lost its key.
      const isLost = error instanceof KevaError &&
        ["leaseMissing", "forbidden"].includes(error.code);
      if (!isLost) throw error;
      return client.grantLease(ttlMs, call);
    });
    this.#lease = lease;
    // A key that a successor has taken over is left to it, or the two would take turns for ever.
    const item = await client.get(key, call);
    const wasTakenOver = this.#isTakenOver;
    this.#isTakenOver = item !== null && item.lease !== lease;
    if (this.#isTakenOver && !wasTakenOver) {
      warn(this.#context, `${printedKey(key)} was taken over; waiting until it is free`);
    }
    if (item !== null) return;
    await client.put(key, value, { lease, ifRevision: 0, ...call });
    printNotice(this.#context, `${printedKey(key)} was gone, and is registered again`);
  }
}
