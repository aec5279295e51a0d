/**
 * Locks and elections, with the keys that etcd's clients use for them, so that Keva's and etcd's
 * clients exclude each other. Each contender stores `NAME/LEASE` with its lease. The keys under
 * `NAME/` are a queue in the order of their creation, and the first one holds the lock. Other data
 * there would hold it forever, so a contender that finds some ahead of it fails.
 *
 * Invariant: only a linearizable list decides who is first. No key can be created before an
 * existing one, so the first stays first until its key is deleted.
 */

import { bytesEqual, concat, latin1Text, printedKey, utf8 } from "../../base/mod.ts";
import { isLockKey, isRunRecord } from "../../model/mod.ts";
import { Deadline, pause, TIMER_MS_MAX } from "../deadline.ts";
import { invalidArgument, KevaError, refusePartial } from "../error.ts";
import { Interruption } from "../requests/interruption.ts";
import { LeaseKeeper, leaseLostError, type LeaseRenewer, Stopwatch } from "./kept_lease.ts";
import { CALL, checked } from "../options.ts";
import type {
  Bytes,
  CallOptions,
  GetOptions,
  Holder,
  InterruptionOptions,
  Item,
  Lease,
  Listed,
  ListOptions,
  Lock,
  LockOptions,
  PutAnswer,
  PutOptions,
} from "../types.ts";
import { bodyOf } from "../encoding/values.ts";
import {
  ignoreTransientError,
  isTransient,
  ticksOnChangeOrInterval,
  type WatchClient,
} from "./wake_ups.ts";

/** The methods of `KevaClient` that locks use. */
export type LockClient = LeaseRenewer & WatchClient & {
  get(key: Bytes, options: GetOptions): Promise<Item | null>;
  put(key: Bytes, value: Bytes, options: PutOptions): Promise<PutAnswer>;
  list(options: ListOptions): AsyncIterable<Listed>;
  grantLease(ttlMs: number, options: CallOptions): Promise<Lease>;
  revokeLease(id: string, options: CallOptions): Promise<boolean>;
};

const TTL_MS = 15_000;
/** `ttlMs` must exceed `noticeMs` by at least this much, to leave time for a renewal request. */
const USABLE_MS_MIN = 100;
const RETRY_MS = 250;
/** How often a key is read if no watch reports a change. */
const READ_INTERVAL_MS_MAX = 5_000;

/** Waits for the lock. A waiter whose lease or key is lost goes to the end of the queue. */
export async function acquireLock(
  client: LockClient,
  name: Uint8Array,
  given: LockOptions,
): Promise<Lock> {
  const options = { ...given, ttlMs: given.ttlMs ?? TTL_MS };
  const prefix = prefixOf(name);
  if (!(options.ttlMs - (options.noticeMs ?? 0) >= USABLE_MS_MIN)) {
    const message = `ttlMs must be at least ${USABLE_MS_MIN} ms more than noticeMs`;
    throw invalidArgument(message, "Raise it.");
  }
  const { signal, waitMs = Infinity } = options;
  const deadline = new Deadline(waitMs, signal);
  if (waitMs > TIMER_MS_MAX) deadline.lift();
  const interruption = new Interruption(options);
  try {
    for (let hasJoined = false;; await pause(RETRY_MS, deadline.signal)) {
      let place: Contender | undefined;
      try {
        const sinceSent = new Stopwatch();
        const lease = await client.grantLease(options.ttlMs, callOptions(options));
        place = new Contender(
          client,
          prefix,
          new LeaseKeeper(client, { ...options, lease, sinceSent }),
        );
        await place.join(options);
        hasJoined = true;
        interruption.end();
        await place.untilFirst(options, deadline);
        return place;
      } catch (error) {
        await place?.release().catch(() => {}); // otherwise its lease expires
        if (!(error instanceof KevaError)) throw error;
        const isLost = error.code === "leaseLost" || error.code === "leaseMissing";
        if (deadline.signal.aborted || !(isLost || hasJoined && isTransient(error))) throw error;
        if (error.isTemporary || error.code === "tlsFailed") interruption.note(error);
      }
    }
  } finally {
    deadline.clear();
  }
}

/** A contender's place in the queue of a lock. It is returned as the `Lock` once it is first. */
class Contender implements Lock {
  readonly key: Uint8Array;
  fencingToken = 0;
  readonly #client: LockClient;
  readonly #prefix: Uint8Array;
  readonly #keeper: LeaseKeeper;
  #keyWatch: Promise<void> | undefined;

  constructor(client: LockClient, prefix: Uint8Array, keeper: LeaseKeeper) {
    this.#client = client;
    this.#prefix = prefix;
    this.#keeper = keeper;
    this.key = concat([prefix, utf8(keeper.id)]);
  }

  get lease(): string {
    return this.#keeper.id;
  }

  get signal(): AbortSignal {
    return this.#keeper.signal;
  }

  get remainingMs(): number {
    return this.#keeper.remainingMs;
  }

  isHeld(): boolean {
    return this.#keeper.isHeld();
  }

  async setValue(value: Bytes, options: CallOptions = {}): Promise<void> {
    options = checked(options, CALL);
    bodyOf(value);
    const item = await this.#client.get(this.key, { ...options, versions: true });
    if (!this.#isOwn(item)) this.#keyLost();
    if (item === null || !this.isHeld()) throw this.signal.reason;
    const { lease } = this;
    await this.#client.put(this.key, value, { ...options, lease, ifRevision: item.revision });
  }

  async release(options: CallOptions = {}): Promise<void> {
    options = checked(options, CALL);
    await Promise.all([this.#keeper.stop(), this.#keyWatch]);
    await this.#client.revokeLease(this.lease, options);
  }

  async join(options: LockOptions): Promise<void> {
    const put = { ...callOptions(options), lease: this.lease, ifRevision: 0 };
    this.fencingToken = (await this.#client.put(this.key, options.value ?? "", put)).revision;
  }

  async untilFirst(options: LockOptions, deadline: Deadline): Promise<void> {
    const waiting = new AbortController();
    const end = (): void => waiting.abort();
    const signals = [deadline.signal, this.signal];
    for (const signal of signals) signal.addEventListener("abort", end);
    try {
      while (true) {
        const isLastRead = deadline.signal.aborted || options.waitMs === 0;
        const read = this.#ahead(callOptions(options));
        const ahead = await (isLastRead ? read : ignoreTransientError(read));
        if (!this.isHeld()) throw this.signal.reason;
        if (ahead === null) break;
        if (ahead === undefined) await pause(RETRY_MS, waiting.signal);
        else if (isLastRead) throw lockBusy(ahead);
        else if (!deadline.signal.aborted) {
          options.onWait?.(ahead);
          const isThere = (item: Item | null) =>
            item !== null && createdAt(item) === createdAt(ahead) && item.lease === ahead.lease;
          await this.#readWhile(isThere, { key: ahead.key, signal: waiting.signal });
        }
      }
    } finally {
      for (const signal of signals) signal.removeEventListener("abort", end);
    }
    this.#keyWatch = this.#readWhile((item) => this.#isOwn(item), this).then(
      () => this.#keyLost(),
      (error) => this.#keyLost(error),
    );
  }

  /**
   * Finds the key directly ahead in the queue, or null. Each waiter watches only that key, so that
   * a release wakes one waiter.
   */
  async #ahead(options: CallOptions): Promise<Listed | null> {
    const queue = await readQueue(this.#client, this.#prefix, {
      ...options,
      until: this.fencingToken,
    });
    const at = queue.findIndex((item) => bytesEqual(item.key, this.key) && this.#isOwn(item));
    if (at === -1) this.#keyLost();
    const ahead = queue.slice(0, Math.max(at, 0));
    const data = ahead.find(isDataIn(queue));
    if (data !== undefined) throw dataInQueue(data, this.#prefix);
    return ahead.at(-1) ?? null;
  }

  async #readWhile(
    holds: (item: Item | null) => boolean,
    { key, signal }: { readonly key: Uint8Array; readonly signal: AbortSignal },
  ): Promise<void> {
    const intervalMs = Math.min(this.#keeper.intervalMs, READ_INTERVAL_MS_MAX);
    for await (
      const _ of ticksOnChangeOrInterval(this.#client, { prefix: key, intervalMs, signal })
    ) {
      const item = await ignoreTransientError(this.#client.get(key, { versions: true, signal }));
      if (item !== undefined && !holds(item)) return;
    }
  }

  #isOwn(item: Item | Listed | null): boolean {
    return item?.createdRevision === this.fencingToken && item.lease === this.lease;
  }

  #keyLost(refusal?: KevaError): void {
    const what = refusal ? `cannot be read (${refusal.message})` : "was deleted or replaced";
    this.#keeper.end(leaseLostError(`the key ${printedKey(this.key)} ${what}`, refusal));
  }
}

export async function holder(
  client: LockClient,
  name: Uint8Array,
  options: CallOptions,
): Promise<Holder | null> {
  const queue = await readQueue(client, prefixOf(name), { ...options, values: true });
  const [first] = queue;
  if (first === undefined || isDataIn(queue)(first)) return null;
  return { key: first.key, value: first.value as Uint8Array, fencingToken: createdAt(first) };
}

export async function* watchHolder(
  client: LockClient,
  name: Uint8Array,
  options: CallOptions & InterruptionOptions,
): AsyncGenerator<Holder | null, void, void> {
  let last = await holder(client, name, options);
  yield last;
  const { signal } = options;
  const queue = { prefix: prefixOf(name), intervalMs: READ_INTERVAL_MS_MAX, signal };
  const interruption = new Interruption(options);
  for await (const _ of ticksOnChangeOrInterval(client, queue)) {
    try {
      const now = await holder(client, name, options);
      interruption.end();
      if (!isSame(now, last)) yield last = now;
    } catch (error) {
      if (!(error instanceof KevaError)) throw error;
      if (!signal?.aborted && error.code !== "revisionCompacted") interruption.note(error);
    }
  }
}

/**
 * The keys under a lock's prefix, the oldest first. Those without a lease may be millions, so the
 * result has only the oldest, and the read fails at one that was created before `until`.
 */
async function readQueue(
  client: LockClient,
  prefix: Uint8Array,
  { until = 0, ...options }: ListOptions & { readonly until?: number },
): Promise<Listed[]> {
  const [queue, onPartial] = [[] as Listed[], refusePartial(prefix)];
  let data: Listed | undefined;
  for await (const item of client.list({ ...options, prefix, onPartial, versions: true })) {
    if (isRunRecord(item.key)) continue;
    if (item.lease !== undefined || isContender(item)) queue.push(item);
    else if (createdAt(item) < until) throw dataInQueue(item, prefix);
    else if (data === undefined || createdAt(item) < createdAt(data)) data = item;
  }
  return queue.concat(data ?? []).sort((a, b) => createdAt(a) - createdAt(b));
}

/** Tells the keys that do not go with any contender, because they are not on the lease of one. */
function isDataIn(queue: readonly Listed[]): (item: Listed) => boolean {
  const leases = new Set(queue.filter(isContender).map(({ lease }) => lease));
  return (item) => !isContender(item) && (item.lease === undefined || !leases.has(item.lease));
}

/**
 * The elections of the npm package etcd3 write the id of the lease in decimal. The copy of a
 * contender from an export has an expiry time in place of its lease.
 */
function isContender({ key, lease, expiresMs }: Listed): boolean {
  if (lease === undefined) {
    return expiresMs !== undefined && /\/[\da-f]{12,}$/.test(latin1Text(key));
  }
  return isLockKey(key, lease) || latin1Text(key).endsWith(`/${BigInt(`0x${lease}`)}`);
}

function isSame(a: Holder | null, b: Holder | null): boolean {
  if (a === null || b === null) return a === b;
  return a.fencingToken === b.fencingToken && bytesEqual(a.value, b.value);
}

function prefixOf(name: Uint8Array): Uint8Array {
  if (name.length > 0) return concat([name, utf8("/")]);
  const message = "the name of the lock is empty";
  throw new KevaError({ code: "keyEmpty", effect: "none", message, next: "Give it a name." });
}

function createdAt({ createdRevision, revision }: Item | Listed): number {
  return createdRevision ?? revision;
}

function callOptions({ timeoutMs, signal }: CallOptions): CallOptions {
  return { ...timeoutMs !== undefined && { timeoutMs }, ...signal && { signal } };
}

function lockBusy({ key }: Listed): KevaError {
  const message = `the lock is taken: ${printedKey(key)} came first`;
  return new KevaError({ code: "lockBusy", effect: "none", message, next: "Try again later." });
}

function dataInQueue({ key }: Listed, prefix: Uint8Array): KevaError {
  const name = printedKey(prefix.subarray(0, -1));
  const message = `${name} cannot be locked, because ${printedKey(key)} is other data in its queue`;
  const next = "Give the lock a name that has no keys under it.";
  return new KevaError({ code: "keyTaken", effect: "none", message, next });
}
