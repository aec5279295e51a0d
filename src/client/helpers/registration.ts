/** Holds a key on a lease, and stores it again whenever it has been lost. */

import { printedKey } from "../../base/mod.ts";
import { notify, warnOnConsole } from "../callbacks.ts";
import { pause } from "../deadline.ts";
import { invalidArgument, isLockedOut, KevaError } from "../error.ts";
import { LeaseKeeper, type LeaseRenewer, Stopwatch } from "./kept_lease.ts";
import { CALL, checked } from "../options.ts";
import type {
  Bytes,
  CallOptions,
  KeyCalls,
  Lease,
  RegisterOptions,
  Registration,
} from "../types.ts";
import { bodyOf } from "../encoding/values.ts";

type Client = KeyCalls & LeaseRenewer & {
  grantLease(ttlMs: number, options: CallOptions): Promise<Lease>;
  revokeLease(id: string): Promise<boolean>;
};

type Options = RegisterOptions & {
  readonly key: Uint8Array;
  readonly value: Bytes;
  readonly onClose: () => void;
};

const TTL_MS = 15_000;
const TTL_MS_MIN = 1_000;
/** How often the key is read, to notice that it is gone. */
const CHECKS_PER_TTL = 4;
/** However long the lease lasts, a deleted key is noticed within this time. */
const INTERVAL_MS_MAX = 5_000;

export class KeptKey implements Registration {
  readonly #client: Client;
  readonly #options: Options;
  readonly #ttlMs: number;
  readonly #ended = new AbortController();
  readonly #lockedOut = new AbortController();
  #value: Bytes;
  #isTakenOver = false;
  #refusals = 0;
  #keeper: LeaseKeeper | undefined;
  /** The write of `setValue` that is under way. */
  #running = Promise.resolve();
  /** The next write, which all waiting calls share. It runs `#newest`. */
  #waiting: Promise<void> | undefined;
  #newest = () => Promise.resolve();
  #keeping: Promise<void> | undefined;
  #closing: Promise<void> | undefined;

  constructor(client: Client, options: Options) {
    this.#client = client;
    this.#options = options;
    this.#value = options.value;
    this.#ttlMs = options.ttlMs ?? TTL_MS;
    if (!(this.#ttlMs >= TTL_MS_MIN)) {
      throw invalidArgument(`ttlMs must be at least ${TTL_MS_MIN}`, "Give it in milliseconds.");
    }
  }

  get lockedOut(): AbortSignal {
    return this.#lockedOut.signal;
  }

  start(): Promise<void> {
    const stored = this.#store();
    this.#keeping = stored.then(() => this.#keep(), () => {});
    return stored;
  }

  async setValue(value: Bytes | object, call: CallOptions = {}): Promise<void> {
    call = checked(call, CALL);
    // A value that cannot be sent must fail here, and not at each renewal.
    bodyOf(value as Bytes);
    // An aborted call fails by itself, and must not replace the value of a waiting one.
    if (call.signal?.aborted) return await this.#replace(call);
    // Only one write runs, because each would make the conditions of the others fail.
    this.#newest = () => this.#change(value as Bytes, call);
    await (this.#waiting ??= this.#running.catch(() => {}).then(() => {
      this.#waiting = undefined;
      return this.#running = this.#newest();
    }));
  }

  async #change(value: Bytes, call: CallOptions): Promise<void> {
    const before = this.#value;
    this.#value = value;
    await this.#replace(call).catch((error: KevaError) => {
      if (error.effect !== "unknown") this.#value = before;
      throw error;
    });
  }

  async #replace(call: CallOptions): Promise<void> {
    const [client, { key }] = [this.#client, this.#options];
    while (!this.#ended.signal.aborted) {
      const [item, lease] = [await client.get(key, call), this.#keeper?.id as string];
      if (item !== null && item.lease !== lease) return;
      try {
        return void await client.put(key, this.#value, {
          ...call,
          lease,
          ifRevision: item?.revision ?? 0,
        });
      } catch (error) {
        const code = error instanceof KevaError && error.code;
        if (code === "leaseMissing") return;
        if (code !== "conditionFailed") throw error;
      }
    }
  }

  close(): Promise<void> {
    return this.#closing ??= this.#remove().finally(this.#options.onClose);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #store(): Promise<void> {
    const [client, { key, value, signal, timeoutMs }] = [this.#client, this.#options];
    const call = { ...signal && { signal }, ...timeoutMs && { timeoutMs } };
    const item = await client.get(key, call);
    if (item !== null && item.lease === undefined) {
      throw this.#taken("exists without a lease, so it is other data");
    }
    // A restart must not have to wait until the lease of a crashed predecessor expires.
    if (item !== null) this.#report(this.#taken("is taken over from another lease"));
    await client.put(key, value, { lease: await this.#keepLease(call), ...call });
  }

  /** Keeps the former lease if that has outlasted an outage, and otherwise a new one. */
  async #keepLease(call: CallOptions): Promise<string> {
    const [client, former, sinceSent] = [this.#client, this.#keeper, new Stopwatch()];
    const renewed = former && await client.renewLease(former.id, call).catch((error) => {
      // A new token may be refused the lease of the former one.
      if (!["leaseMissing", "forbidden"].includes(error.code)) throw error;
    });
    const lease = renewed ?? await client.grantLease(this.#ttlMs, call);
    this.#keeper = new LeaseKeeper(client, { lease, sinceSent });
    await former?.stop();
    return lease.id;
  }

  async #remove(): Promise<void> {
    this.#ended.abort();
    await this.#keeping;
    await this.#keeper?.stop();
    if (this.#keeper === undefined || (this.lockedOut.aborted && this.#refusals > 0)) return;
    await this.#client.revokeLease(this.#keeper.id).catch((error) =>
      this.#report(error, "the key stays until its lease expires: ")
    );
  }

  async #keep(): Promise<void> {
    const { signal } = this.#ended;
    const intervalMs = Math.min(this.#ttlMs / CHECKS_PER_TTL, INTERVAL_MS_MAX);
    for (let failure: KevaError | undefined, renewedAtMs = performance.now();;) {
      await pause(intervalMs, signal);
      try {
        await this.#check({ signal, timeoutMs: Math.ceil(2 * intervalMs) });
        if (failure) this.#restored("is renewed again");
        [failure, renewedAtMs, this.#refusals] = [undefined, performance.now(), 0];
      } catch (error) {
        if (signal.aborted) return;
        // A single TLS failure at the end of an outage says nothing about the certificates.
        this.#refusals = isLockedOut(error) ? this.#refusals + 1 : 0;
        if (this.#refusals > 1 && performance.now() >= renewedAtMs + this.#ttlMs) {
          this.#lockedOut.abort(error);
        }
        // An outage is reported once, but must not hide a refusal that follows it.
        const { isTemporary, code } = error as KevaError;
        if (failure && (isTemporary || code === failure.code)) continue;
        failure = error as KevaError;
        this.#report(failure, `${printedKey(this.#options.key)} may expire: `);
      }
    }
  }

  async #check(call: CallOptions): Promise<void> {
    const [client, { key }, keeper] = [this.#client, this.#options, this.#keeper];
    const item = await client.get(key, call);
    const lease = item !== null && keeper?.isRenewing ? keeper.id : await this.#keepLease(call);
    // A key that a successor has taken over is left to it, or the two would take turns for ever.
    const wasTakenOver = this.#isTakenOver;
    this.#isTakenOver = item !== null && item.lease !== keeper?.id;
    if (this.#isTakenOver && !wasTakenOver) {
      this.#report(
        this.#taken(
          item?.lease === undefined
            ? "was overwritten without a lease, so it stays until it is deleted"
            : "was taken over; waiting until it is free",
        ),
      );
    }
    if (item !== null) return;
    await client.put(key, this.#value, { lease, ifRevision: 0, ...call });
    this.#restored("was gone, and is registered again");
  }

  #taken(what: string): KevaError {
    const message = `${printedKey(this.#options.key)} ${what}`;
    return new KevaError({
      code: "keyTaken",
      effect: "none",
      message,
      next: "Register another key, or delete this one if nobody needs it.",
    });
  }

  #report(cause: KevaError, context = ""): void {
    const { onError = warnOnConsole } = this.#options;
    void notify(() =>
      onError(new KevaError({ ...cause, message: context + cause.message, cause }))
    );
  }

  #restored(what: string): void {
    const { key, onRestored } = this.#options;
    void notify(() => onRestored?.(`${printedKey(key)} ${what}`));
  }
}
