/** `KevaClient`, with the methods for data: keys, watches, leases and locks. */

import { utf8 } from "../base/mod.ts";
import { warnOnConsole } from "./callbacks.ts";
import type { Credentials } from "./transport/credentials.ts";
import { pause } from "./deadline.ts";
import { urlOf } from "./transport/endpoint.ts";
import { invalidArgument, KevaError } from "./error.ts";
import { json } from "./transport/json_answer.ts";
import { diff, history } from "./requests/history.ts";
import { Interruption } from "./requests/interruption.ts";
import { bytesFromJsonField } from "./encoding/json_fields.ts";
import { LeaseKeeper, Stopwatch } from "./helpers/kept_lease.ts";
import {
  bytesOf,
  bytesParameter,
  isBinary,
  keyTarget,
  withParameters,
} from "./encoding/key_target.ts";
import { list, type ListPageFetcher, queryParametersForRead, revisionAt } from "./requests/list.ts";
import { acquireLock, holder, watchHolder } from "./helpers/lock.ts";
import { Period } from "./helpers/period.ts";
import { revert } from "./helpers/revert.ts";
import {
  type Answer,
  AsOfRevisionHeader,
  type Fetch,
  type Request,
} from "./transport/transport.ts";
import type {
  Bytes,
  CallOptions,
  DeleteAnswer,
  DiffOptions,
  FolderListOptions,
  GetOptions,
  GrantOptions,
  HeldLock,
  HistoryOptions,
  HistoryRoom,
  Holder,
  InterruptionOptions,
  Item,
  JsonItem,
  KeepOptions,
  KeptLease,
  KeySelection,
  Lease,
  LeaseOptions,
  LeaseView,
  Listed,
  ListEntry,
  ListOptions,
  Live,
  LiveOptions,
  Lock,
  LockOptions,
  Moment,
  OnceResult,
  PastChange,
  PutAnswer,
  PutOptions,
  ReadableDifference,
  ReadableListEntry,
  ReadableWatchEvent,
  Readers,
  ReadyOptions,
  RegisterOptions,
  Registration,
  RevertAnswer,
  RevertOptions,
  RevisionOptions,
  Schema,
  Transaction,
  TransactionAnswer,
  TransactionOptions,
  UpdateOptions,
  ValueReader,
  WatchOptions,
  WriteOptions,
} from "./types.ts";
import { parseTransactionAnswer, transactionToJson, TXN_ROUTE } from "./requests/txn.ts";
import { watch } from "./requests/watch.ts";
import { checkFunction, checkPrefixGiven, encodedName, withKeys, withPrefix } from "./arguments.ts";
import * as known from "./options.ts";
import { checked, undefinedOption } from "./options.ts";
import { LiveValue } from "./helpers/live.ts";
import { KeptKey } from "./helpers/registration.ts";
import { Updater } from "./helpers/update.ts";
import { bodyOf, JSON_TYPE, jsonOf, jsonText, readable } from "./encoding/values.ts";
import { runLocked } from "./helpers/with_lock.ts";
import { randomKey } from "./transport/idempotency_key.ts";
import { Administration } from "./administration.ts";
import { Caller, type KevaClientOptions } from "./caller.ts";

export type { Fetch, KevaClientOptions };

const READY_PAUSE_MS = 500;
const LEASES = "/v1/leases";

/**
 * Reads and writes a Keva cluster. Every method throws {@link KevaError}, whose `effect` says
 * whether a failed write may have happened.
 */
export class KevaClient extends Administration {
  readonly #caller: Caller;
  readonly #updater = new Updater(this);
  /** The live objects and registrations, which end with the client. */
  readonly #tasks = new Set<Task>();

  constructor(options: KevaClientOptions) {
    const caller = new Caller(options);
    super(caller);
    this.#caller = caller;
  }

  /** The URLs of the given endpoints, and of the other members that the client has found. */
  get knownEndpoints(): string[] {
    return this.#caller.transport.endpoints.map(urlOf);
  }

  /** Wraps `send` for URLs under {@link knownEndpoints}, so that no other cluster serves them. */
  confine(send: Fetch): Fetch {
    return this.#caller.transport.cluster.confine(send);
  }

  /** @internal The credentials in use, for a proxy that sends requests of its own. */
  async currentCredentials(options: CallOptions = {}): Promise<Credentials> {
    const { signal = new AbortController().signal } = checked(options, known.CALL);
    const store = this.#caller.credentials;
    await store.reload(signal);
    // If a node refuses the former token here, the new one takes its place.
    if (store.token !== store.newestToken) await this.endpoints(options).catch(() => {});
    return store.candidates()[0] as Credentials;
  }

  /**
   * Waits until the cluster serves requests, and learns its members. Call it first in a program
   * that may start before the nodes do. Throws if they refuse the credentials.
   */
  async ready(options: ReadyOptions = {}): Promise<void> {
    options = checked(options, known.READY);
    const { signal, waitMs = Infinity } = options;
    const endsAtMs = performance.now() + waitMs;
    const interruption = new Interruption(options);
    for (;; await pause(READY_PAUSE_MS, signal)) {
      const leftMs = Math.max(Math.ceil(endsAtMs - performance.now()), READY_PAUSE_MS);
      const call = { ...options, timeoutMs: Math.min(leftMs, this.#caller.timeoutMs) };
      try {
        await this.#caller.send({ method: "GET", target: "/readyz", isPublic: true }, call);
        await this.endpoints(call);
        return await this.#caller.checks?.refresh();
      } catch (error) {
        if (!(error instanceof KevaError) || performance.now() >= endsAtMs) throw error;
        interruption.note(error);
      }
    }
  }

  /** The item, or null if the key does not exist. Linearizable unless `consistency` is `stale`. */
  async get(key: Bytes, options: GetOptions = {}): Promise<Item & ValueReader | null> {
    options = checked(options, known.GET);
    const target = withParameters(keyTarget(bytesOf(key)), queryParametersForRead(options));
    const request = { method: "GET", target, sendsTimeout: true } as const;
    const { response, body } = await this.#caller.send(request, options);
    if (response.status === 204) return null;
    const { headers } = response;
    const expires = headers.get("keva-expires");
    const lease = headers.get("keva-lease");
    return readable({
      value: body,
      contentType: headers.get("content-type") ?? "",
      ...expires !== null && { expiresMs: Number(expires) },
      ...lease !== null && { lease },
      revision: Number(headers.get("keva-revision")),
      ...options.versions === true && {
        createdRevision: Number(headers.get("keva-created-revision")),
        version: Number(headers.get("keva-version")),
      },
      consistency: headers.get("keva-consistency") === "stale" ? "stale" : "linearizable",
    });
  }

  put(key: Bytes, value: Bytes, options: PutOptions = {}): Promise<PutAnswer> {
    return this.#put({ key, value }, options);
  }

  /** @internal Fails with `parameterUnknown` at a node that would not keep the key's type. */
  putKeepingType(key: Bytes, value: Bytes, options: PutOptions = {}): Promise<PutAnswer> {
    return this.#put({ key, value, parameters: { keepType: "true" } }, options);
  }

  async #put(
    { key, value, parameters }: { key: Bytes; value: Bytes; parameters?: Record<string, string> },
    options: PutOptions,
  ): Promise<PutAnswer> {
    options = checked(options, known.PUT);
    const { body, contentType: usualType } = bodyOf(value);
    const contentType = options.contentType ?? usualType;
    const { ttlMs } = options;
    const namesType = options.contentType !== undefined ||
      (usualType === JSON_TYPE && typeof value === "object");
    const answer = await this.#write("PUT", key, {
      headers: {
        "content-type": contentType,
        "keva-keep-type": String(!namesType),
        ...expiry(options),
        ...conditions(options),
      },
      parameters: {
        ...ttlMs !== undefined && { ttl: seconds(ttlMs) },
        ...options.lease !== undefined && { lease: encodeURIComponent(options.lease) },
        ...parameters,
      },
      body,
      options,
    });
    return { revision: Number(json(answer)["revision"]) };
  }

  /** Like {@link get}, with the value parsed as JSON. */
  async getJson<T = unknown>(key: Bytes, options: GetOptions = {}): Promise<JsonItem<T> | null> {
    const item = await this.get(key, options);
    return item && { ...item, value: jsonOf({ ...item, key: bytesOf(key) }) as T };
  }

  /** Stores a value as JSON. */
  async putJson(
    key: Bytes,
    value: unknown,
    options: Omit<PutOptions, "contentType"> = {},
  ): Promise<PutAnswer> {
    options = checked(options, known.PUT_JSON);
    return await this.put(key, jsonText(value), { ...options, contentType: JSON_TYPE });
  }

  async delete(key: Bytes, options: WriteOptions = {}): Promise<DeleteAnswer> {
    options = checked(options, known.WRITE);
    const answer = await this.#write("DELETE", key, { headers: conditions(options), options });
    const { revision, existed } = json(answer);
    return { revision: Number(revision), existed: existed === true };
  }

  /** The items and folders at one level, in the order of their keys. */
  list(options: FolderListOptions): AsyncGenerator<ReadableListEntry, void, void>;
  list(prefix: Bytes, options: FolderListOptions): AsyncGenerator<ReadableListEntry, void, void>;
  /**
   * Items in the order of their keys. They are read page by page, all at one revision. If the first
   * argument is a prefix, they have their values by default.
   */
  list(
    options?: ListOptions | Bytes,
    more?: ListOptions,
  ): AsyncGenerator<Listed & Readers, void, void>;
  list(
    given: Partial<FolderListOptions> | Bytes = {},
    more?: ListOptions,
  ): AsyncGenerator<ListEntry, void, void> {
    if (arguments.length > 0 && arguments[0] === undefined) throw undefinedOption("prefix");
    const rest = typeof given === "string" || isBinary(given) ? { values: true, ...more } : more;
    const options = checked(withPrefix<Partial<FolderListOptions>>(given, rest), known.LIST);
    return list(this.#pageRequests(options), options);
  }

  /**
   * Returns the newest revision, or the one that was the newest `at` a moment. Pass it to several
   * reads to make them see the same state.
   */
  async revision(options: RevisionOptions = {}): Promise<number> {
    options = checked(options, known.REVISION);
    return await revisionAt(this.#pageRequests(options), options);
  }

  /**
   * The changes of a key or under a prefix with their times and authors, the newest first. At the
   * end of the history, the generator returns the revision after which the changes are complete.
   */
  history(options: HistoryOptions): AsyncGenerator<PastChange, number | undefined, void> {
    options = checked(withKeys(options, arguments[1]), known.HISTORY);
    return history(this.#historyRequests(options), options);
  }

  /** The keys whose items differ between two moments, in order. */
  diff(options: DiffOptions): AsyncGenerator<ReadableDifference, void, void> {
    options = checked(withKeys(options, arguments[1]), known.DIFF);
    return diff(this.#historyRequests(options), options);
  }

  /** Tells before a large write whether the history could keep it. */
  async historyRoom(
    options: CallOptions & { readonly prefix?: Bytes | undefined } = {},
  ): Promise<HistoryRoom> {
    options = checked(options, known.ROOM);
    const target = withParameters("/v1/history/room", bytesParameter("prefix", options.prefix));
    return await this.#caller.json({ method: "GET", target }, options);
  }

  /**
   * Undoes the differences that {@link diff} shows for the same moments. By default it fails with
   * `conditionFailed` if one of those keys has changed after `until`. The timeout is for each part.
   */
  async revert(options: RevertOptions): Promise<RevertAnswer> {
    options = checked(withKeys(options, arguments[1]), known.REVERT);
    checkPrefixGiven(options.key ?? options.prefix, options.all);
    if ((options.since ?? null) === null) throw undefinedOption("since");
    // It would undo all later writes too.
    if ("until" in options && (options.until ?? null) === null) throw undefinedOption("until");
    const resolve = async (at: Moment | undefined) =>
      typeof at === "number" ? at : await this.revision({ ...options, at });
    const [since, until] = [await resolve(options.since), await resolve(options.until)];
    // A second attempt to overwrite would also undo what others wrote after the first one.
    const isRepeatable = options.conflicts !== "overwrite";
    const send = this.#historyRequests(options, { isRepeatable });
    return await revert({ client: this, send }, { ...options, since, until });
  }

  /**
   * Runs the steps of `then` if all `checks` hold, and those of `else` otherwise. If a step fails,
   * none of them takes effect.
   */
  async txn(
    transaction: Transaction,
    options: TransactionOptions = {},
  ): Promise<TransactionAnswer> {
    options = checked(options, known.TRANSACTION);
    const { idempotencyKey = randomKey() } = options;
    const body = utf8(transactionToJson(transaction));
    const headers = { "content-type": JSON_TYPE };
    const about = { target: TXN_ROUTE, headers, body, sendsTimeout: true, idempotencyKey };
    return parseTransactionAnswer(await this.#caller.json({ method: "POST", ...about }, options));
  }

  /**
   * Changes as they happen, in order and each exactly once. The watch reconnects by itself, and
   * ends when the caller leaves the loop or aborts the signal. It throws only if no node answers at
   * the start, or if a node refuses the watch.
   */
  watch(
    given: WatchOptions | Bytes = {},
    more?: WatchOptions,
  ): AsyncGenerator<ReadableWatchEvent, void, void> {
    if (arguments.length > 0 && arguments[0] === undefined) throw undefinedOption("prefix");
    const options = checked(withKeys(given as WatchOptions | string, more), known.WATCH);
    const { key, transactions = false } = options;
    const {
      prefix = key ?? "",
      initial = false,
      from,
      timeoutMs = this.#caller.timeoutMs,
      signal,
    } = options;
    if (typeof from === "object") return this.#watchAfter(from, options);
    this.#caller.checks?.begin();
    const parameters = {
      ...bytesParameter("prefix", prefix.length === 0 ? undefined : prefix),
      ...initial && { initial: "true" },
      ...options.consistency === "stale" && { consistency: "stale" },
    };
    const target = withParameters("/v1/storage/watch", parameters);
    const { onInterrupted, onPartial } = options;
    const after = options.after ?? (from === undefined ? undefined : String(from - 1));
    const request = {
      target,
      prefix: bytesOf(prefix),
      isExact: prefix === key,
      transactions,
      initial,
      after,
      isStale: options.consistency === "stale",
    };
    return watch(this.#caller.transport, {
      ...request,
      timeoutMs,
      signal,
      onInterrupted,
      onPartial,
    });
  }

  /**
   * The keys under a prefix as a nested object, or the value of one key. It changes once for each
   * transaction, and keeps its last good value during an outage or an invalid change.
   */
  async live<T = Record<string, unknown>>(
    keys: Bytes | KeySelection,
    options: LiveOptions<T> = {},
  ): Promise<Live<T>> {
    const given = "~standard" in options ? { schema: options as Schema<T> } : options;
    const { key, prefix, ...more } = checked({ ...withPrefix(keys), ...given }, known.LIVE);
    const about = { ...more, name: bytesOf(key ?? prefix), isKey: key !== undefined };
    return await this.#start((onClose) => new LiveValue(this, { ...about, onClose }));
  }

  /**
   * Stores what `change` returns for the present value, and returns that. If another writer was
   * faster, `change` is called again, so it should have no other effects.
   */
  // deno-lint-ignore no-explicit-any -- With `unknown`, `(n = 0) => n + 1` would need an annotation.
  async update<T = any>(
    key: Bytes,
    change: (value: T | undefined) => T | PromiseLike<T>,
    options: UpdateOptions = {},
  ): Promise<T> {
    checkFunction(change, "update");
    options = checked(options, known.UPDATE);
    return await this.#updater.update(bytesOf(key), change, options);
  }

  /** Keeps a key stored until it is closed or this process dies. An object is stored as JSON. */
  async register(
    key: Bytes,
    value: Bytes | object,
    options: RegisterOptions = {},
  ): Promise<Registration> {
    options = checked(options, known.REGISTER);
    bodyOf(value); // fails before a lease is granted
    const about = { ...options, key: bytesOf(key), value: value as Bytes };
    return await this.#start((onClose) => new KeptKey(this, { ...about, onClose }));
  }

  /** Makes a lease. Unless it is renewed, it ends after `ttlMs` and its items are deleted. */
  async grantLease(ttlMs: number, options: GrantOptions = {}): Promise<Lease> {
    options = checked(options, known.GRANT);
    const { id, idempotencyKey = randomKey() } = options;
    const chosen: Record<string, string> = id === undefined ? {} : { id: encodeURIComponent(id) };
    const target = withParameters(LEASES, { ttl: seconds(ttlMs), ...chosen });
    const request = { method: "POST", target, sendsTimeout: true, idempotencyKey } as const;
    return leaseIn(await this.#caller.json(request, options));
  }

  /** Starts the time to live of a lease again. Fails with `leaseMissing` if it has ended. */
  async renewLease(id: string, options: CallOptions = {}): Promise<Lease> {
    return leaseIn(json(await this.#changeLease("POST", id, options)));
  }

  /** Renews a lease now, and then in the background until it is lost or `stop` is called. */
  async keepLease(id: string, options: CallOptions & KeepOptions = {}): Promise<KeptLease> {
    options = checked(options, known.KEEP);
    const sinceSent = new Stopwatch();
    const lease = await this.renewLease(id, options);
    return new LeaseKeeper(this, { ...options, lease, sinceSent });
  }

  /** Ends a lease and deletes its items. False if it had ended before. */
  async revokeLease(id: string, options: CallOptions = {}): Promise<boolean> {
    try {
      await this.#changeLease("DELETE", id, options);
      return true;
    } catch (error) {
      // An earlier attempt whose answer was lost may have revoked the lease, which counts as true.
      if (isLeaseMissing(error)) return error.effect === "unknown";
      throw error;
    }
  }

  /** The lease, or null if it has ended. */
  async lease(id: string, options: LeaseOptions = {}): Promise<LeaseView | null> {
    options = checked(options, known.LEASE);
    const target = withParameters(leaseTarget(id), options.keys === true ? { keys: "true" } : {});
    try {
      const fields = await this.#caller.json(
        { method: "GET", target, sendsTimeout: true },
        options,
      );
      const items = fields["items"] as readonly Record<string, unknown>[] | undefined;
      const keys = items?.map((item) => bytesFromJsonField(item, "key") as Uint8Array);
      return {
        ...leaseIn(fields),
        ...typeof fields["owner"] === "string" && { owner: fields["owner"] },
        remainingMs: Number(fields["remainingMs"]),
        ...keys && { keys },
        ...fields["partial"] === true && { partial: true },
      };
    } catch (error) {
      if (isLeaseMissing(error)) return null;
      throw error;
    }
  }

  /** All leases, in the order in which they expire. */
  async leases(
    options: CallOptions & { readonly owner?: string | undefined } = {},
  ): Promise<readonly Lease[]> {
    options = checked(options, known.LEASES);
    const target = withParameters(LEASES, bytesParameter("owner", options.owner));
    const answer = await this.#caller.send({ method: "GET", target, sendsTimeout: true }, options);
    return json(answer)["leases"] as readonly Lease[];
  }

  /** Ends all leases of a caller, deletes their items, and returns their number. Needs `admin`. */
  async revokeLeasesOf(owner: string, options: CallOptions = {}): Promise<number> {
    const target = withParameters(LEASES, { owner: encodedName(owner) });
    // All requests have one stamp, so that leases which are granted meanwhile do not prolong this.
    const about = {
      target,
      asOf: new AsOfRevisionHeader(),
      isRepeatable: true,
      sendsTimeout: true,
    };
    for (let count = 0;;) {
      const { revoked, left } = json(
        await this.#caller.send({ method: "DELETE", ...about }, options),
      );
      count += Number(revoked);
      if (left === 0) return count;
    }
  }

  /**
   * Waits until this caller alone holds the lock `name`. Callers get it in the order in which they
   * came, also those that use etcd's API. Stop the work when the lock's `signal` aborts.
   */
  async lock(name: Bytes, options: LockOptions = {}): Promise<Lock> {
    if (typeof options === "function") {
      throw invalidArgument("lock takes no function", "Use withLock.");
    }
    options = checked(options, known.LOCK);
    if (options.value !== undefined) bodyOf(options.value); // fails before a lease is granted
    return await acquireLock(this, bytesOf(name), options);
  }

  /** Runs `work` under a {@link lock}, and returns its result. Throws `leaseLost` if that is lost. */
  async withLock<T>(
    name: Bytes,
    work: (held: HeldLock) => T | PromiseLike<T>,
    options: LockOptions = {},
  ): Promise<T> {
    checkFunction(work, "withLock");
    return await runLocked(await this.lock(name, options), work, options.signal);
  }

  /**
   * Like {@link withLock} for a job that several machines start every `periodMs`. It skips `work` if
   * a run has succeeded in this period. A run that throws, or is told to stop, does not count.
   */
  async oncePerPeriod<T>(
    name: Bytes,
    work: (held: HeldLock) => T | PromiseLike<T>,
    options: LockOptions & { readonly periodMs: number },
  ): Promise<OnceResult<T>> {
    checkFunction(work, "oncePerPeriod");
    const { periodMs, ...rest } = checked(options, known.ONCE);
    const period = new Period(this, bytesOf(name), periodMs);
    return await this.withLock(name, async (held) => {
      if (await period.hasRun(held.lock)) return { ran: false };
      const value = await work(held);
      if (!held.signal.aborted) {
        await period.record(held.lock, (message) => warnOnConsole({ message }));
      }
      return { ran: true, value };
    }, rest);
  }

  /** Waits until this caller leads. An election is a lock whose `value` says who holds it. */
  async elect(name: Bytes, value: Bytes, options: Omit<LockOptions, "value"> = {}): Promise<Lock> {
    options = checked(options, known.ELECT);
    bodyOf(value);
    return await this.lock(name, { ...options, value });
  }

  /** The leader of an election or the holder of a lock; null if there is none. */
  async holder(name: Bytes, options: CallOptions = {}): Promise<Holder | null> {
    options = checked(options, known.CALL);
    return await holder(this, bytesOf(name), options);
  }

  /** Yields the lock's holder, now and after each change. Short-lived holders may be skipped. */
  watchHolder(
    name: Bytes,
    options: CallOptions & InterruptionOptions = {},
  ): AsyncGenerator<Holder | null, void, void> {
    options = checked(options, known.FOLLOW);
    return watchHolder(this, bytesOf(name), options);
  }

  /** Ends live objects, registrations and the search for members. Calls still work afterwards. */
  async close(): Promise<void> {
    await Promise.all([...this.#tasks, this.#caller.checks].map((task) => task?.close()));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #start<T extends Task>(create: (onClose: () => void) => T): Promise<T> {
    const task: T = create(() => this.#tasks.delete(task));
    this.#tasks.add(task);
    await task.start().catch(async (error) => {
      await task.close();
      throw error;
    });
    return task;
  }

  #changeLease(method: "POST" | "DELETE", id: string, options: CallOptions): Promise<Answer> {
    const target = leaseTarget(id);
    return this.#caller.send({ method, target, sendsTimeout: true, isRepeatable: true }, options);
  }

  #pageRequests(options: CallOptions): ListPageFetcher {
    return (target) => this.#caller.json({ method: "GET", target, sendsTimeout: true }, options);
  }

  #write(method: "PUT" | "DELETE", key: Bytes, write: KeyWrite): Promise<Answer> {
    const { options, parameters = {}, ...more } = write;
    const target = withParameters(keyTarget(bytesOf(key)), parameters);
    const { idempotencyKey = randomKey() } = options;
    return this.#caller.send(
      { method, target, sendsTimeout: true, idempotencyKey, ...more },
      options,
    );
  }

  /** The time becomes a revision first, or an age would mean a later one after a reconnection. */
  async *#watchAfter(
    at: Moment,
    options: WatchOptions,
  ): AsyncGenerator<ReadableWatchEvent, void, void> {
    const revision = options.after === undefined ? await this.revision({ ...options, at }) : 0;
    yield* this.watch({ ...options, from: revision + 1 });
  }

  #historyRequests(
    options: CallOptions,
    { isRepeatable = true } = {},
  ): Parameters<typeof history>[0] {
    return (method, target) =>
      this.#caller.json({ method, target, sendsTimeout: true, isRepeatable }, options);
  }
}

type Task = { start(): Promise<void>; close(): Promise<void> };

type KeyWrite = Pick<Request, "headers" | "body"> & {
  readonly parameters?: Record<string, string>;
  readonly options: WriteOptions;
};

function seconds(ms: number): string {
  return String(Math.round(ms) / 1000);
}

function leaseTarget(id: string): string {
  return `${LEASES}/${encodedName(id)}`;
}

function leaseIn({ id, ttlMs, expiresMs }: Record<string, unknown>): Lease {
  return { id: String(id), ttlMs: Number(ttlMs), expiresMs: Number(expiresMs) };
}

function isLeaseMissing(error: unknown): error is KevaError {
  return error instanceof KevaError && error.code === "leaseMissing";
}

function expiry({ expiresMs }: PutOptions): Record<string, string> {
  return expiresMs === undefined ? {} : { "keva-expires": String(expiresMs) };
}

function conditions(options: WriteOptions): Record<string, string> {
  const { ifRevision } = options;
  if (ifRevision === undefined) return {};
  return ifRevision === 0 ? { "if-none-match": "*" } : { "if-match": `"${ifRevision}"` };
}
