/**
 * Reads and writes. Each request is validated and authorised, gets a deadline, and is passed to the
 * replica.
 */

import {
  assert,
  type ChangeNotifier,
  type Clock,
  err,
  limits,
  type MemoryBudget,
  ok,
  pollUntil,
  Pool,
  type Result,
  sleep,
  unusedByKeys,
} from "../../base/mod.ts";
import { hasFeature, healthProblemOf, type StrictKind } from "../../model/mod.ts";
import type { Replica } from "../../node/mod.ts";
import {
  type Check,
  type Item,
  type KeyMutation,
  type KeyValue,
  type PutRequest,
  type Revision,
  withValue,
} from "../../state/kv/mod.ts";
import {
  type Access,
  accountOf,
  type Caller,
  checkIdentity,
  type Credentials,
  nobody,
  openAccess,
  PermissionCheck,
} from "./access.ts";
import { type AdminDependencies, AdminGate, type AdminGateOptions } from "./admin_gate.ts";
import {
  Administration,
  type AdministrationOptions,
  coalescedClusterViewFetcher,
} from "./admin/administration.ts";
import { AuthorityService, type AuthorityServiceOptions } from "./auth/authority.ts";
import { Logins } from "./auth/logins.ts";
import { Passwords } from "./auth/passwords.ts";
import { Users } from "./auth/users.ts";
import { Policies, type PoliciesOptions } from "./auth/policies.ts";
import { Tokens, type TokensOptions } from "./auth/tokens.ts";
import { callerScopedIdempotencyKey, Commands, isOfFormerHolder } from "./commands.ts";
import {
  type Answer,
  conditionFailed,
  readFailure,
  refusal,
  REFUSALS,
  type ServiceError,
} from "./errors.ts";
import { HistoryService } from "./history/history_service.ts";
import { KeyWatch } from "./watch/key_watch.ts";
import { LeaseService } from "./kv/leases.ts";
import { LockService } from "./locks/lock_service.ts";
import { linearize } from "./linearize.ts";
import { prefixRange } from "./key_ranges.ts";
import { typeMismatch } from "./put_types.ts";
import { visiblePart } from "./visibility.ts";
import {
  findPage,
  type FolderListRequest,
  isItem,
  type ListAnswer,
  type ListEntry,
  type ListRequest,
  rangeOfPage,
  readPage,
} from "./kv/list.ts";
import { MemberService } from "./admin/members.ts";
import { QuotaService } from "./admin/quotas.ts";
import type { Scheduler, Turns } from "./sharing/scheduler.ts";
import { storedBytesIn } from "./sharing/stored_bytes.ts";
import { poolStatus } from "./sharing/usage.ts";
import type { PoolStatus } from "../../model/wire/mod.ts";
import { ActionService } from "./kv/actions.ts";
import { RangeWatches } from "./watch/range_watches.ts";
import { ReadinessWatch } from "./watch/readiness_watch.ts";
import { type ItemStream, streamOf } from "./kv/item_stream.ts";
import { RangeReader, valueBytesOf } from "./kv/range_reader.ts";
import {
  checkTransaction,
  formerAppendLimit,
  revealsValues,
  stepFailedError,
  type TransactAnswer,
  transactionOf,
  type TransactRequest,
} from "./kv/transaction.ts";
import type {
  CommandOptions,
  DeleteAnswer,
  IdempotentRequestStatus,
  PutAnswer,
  ReadAnswer,
  ReadOptions,
  RequestOptions,
  RevisionReadOptions,
  WriteConditions,
  WriteOptions,
} from "./types.ts";
import { Waker } from "./watch/waker.ts";
import { Watch, type WatchOptions, type WatchRequest } from "./watch/watch.ts";
import {
  checkContentType,
  checkIdempotencyKey,
  checkKey,
  checkLifetime,
  checkValue,
  firstError,
} from "./validation.ts";

export type ServiceOptions =
  & Omit<AdministrationOptions, "access" | "deadline" | "clusterView" | "gate" | "commands">
  & Pick<AdminGateOptions, "log">
  & Pick<AuthorityServiceOptions, "authority">
  & {
    /** The default is that of `auth`. */
    readonly hash?: TokensOptions["hash"];
    readonly valueBytesMax?: number;
    /** The most compares in a transaction of etcd's API, and operations in each branch. */
    readonly transactionOperationsMax?: number | undefined;
    /** The timeout of requests that have none of their own. */
    readonly requestTimeoutMs?: number;
    /** The access control. Without it, everybody may do everything. */
    readonly access?: Access | undefined;
    /** The parts needed to manage tokens and the policy. `Service.auth` requires them. */
    readonly auth?: Omit<TokensOptions & PoliciesOptions, keyof AdminDependencies>;
  };

type AuthServices = {
  readonly tokens: Tokens;
  readonly logins: Logins;
  readonly policies: Policies;
  readonly passwords: Passwords;
  readonly users: Users;
};

/**
 * How long a request waits for a leader before it is refused. etcd's Go client tries 100 times, so
 * its attempts together outlast an election.
 */
const LEADER_WAIT_MS = 250;
const LEADER_POLL_MS = 20;
const BACKLOG_READ_MS = 200;
const WAIT_POLL_MS = 100;
const CUT_OFF = refusal("noLeader", "This node reaches no leader; use another one.");

export class Service {
  readonly valueBytesMax: number;
  readonly transactionOperationsMax: number;
  readonly requestTimeoutMsMax: number;
  readonly admin: Administration;
  readonly members: MemberService;
  readonly authority: AuthorityService;
  readonly leases: LeaseService;
  readonly history: HistoryService;
  readonly quotas: QuotaService;
  readonly scheduler: Scheduler;
  readonly requestTimeoutMs: number;
  readonly actions: ActionService;
  readonly rangeWatches: RangeWatches;
  readonly locks: LockService;
  readonly #replica: Replica;
  readonly #clock: Clock;
  readonly #commands: Commands;
  readonly #access: Access;
  readonly #auth: AuthServices | undefined;
  readonly #watchParts: Pick<WatchOptions, "replica" | "clock" | "waker">;
  #outageChangedAt = -Infinity;
  #readiness: Answer<void> | null = null;
  readonly #watches: Pool;
  readonly #readinessWatches = new Pool("health_watches", limits.readinessWatchesMax);

  constructor(options: ServiceOptions) {
    this.#replica = options.replica;
    this.#watches = new Pool("watches", this.budget.watchesMax);
    this.#clock = options.clock;
    this.#access = options.access ?? openAccess;
    const commands = this.#commands = new Commands(options);
    this.valueBytesMax = options.valueBytesMax ?? limits.valueBytesMax;
    this.transactionOperationsMax = options.transactionOperationsMax ??
      limits.transactionOperationsMax;
    this.requestTimeoutMs = commands.timeoutMs;
    this.requestTimeoutMsMax = commands.timeoutMsMax;
    this.scheduler = commands.scheduler;
    const parts = {
      ...options,
      commands,
      valueBytesMax: this.valueBytesMax,
      access: this.#access,
      clusterView: coalescedClusterViewFetcher(options.replica),
      deadline: (options = {}) => commands.deadline(options),
    };
    const gate = new AdminGate(parts);
    this.admin = new Administration({ ...parts, gate });
    this.members = new MemberService({ ...parts, gate });
    this.authority = new AuthorityService({ ...parts, ...options.auth, gate });
    const auth = options.auth && { ...parts, ...options.auth, gate };
    this.#auth = auth && authServices(auth);
    const { replica, clock } = options;
    replica.outages.listen(() => this.#outageChangedAt = clock.now());
    const waker = new Waker({ replica, rules: this.#access.changes });
    this.#watchParts = { replica, clock, waker };
    this.leases = new LeaseService({ ...parts, gate });
    this.history = new HistoryService({ ...parts, leases: this.leases });
    this.quotas = new QuotaService({ ...parts, gate });
    this.actions = new ActionService({ ...parts, leases: this.leases });
    this.rangeWatches = new RangeWatches({
      ...parts,
      waker,
      pool: this.#watches,
      hash: options.hash ?? auth?.hash,
    });
    this.locks = new LockService({
      ...parts,
      actions: this.actions,
      rangeWatches: this.rangeWatches,
      watchKeys: (caller, keys) => this.watchKeys(caller, keys),
    });
  }

  get auth(): AuthServices {
    assert(this.#auth !== undefined, "the service was started with tokens and a policy");
    return this.#auth;
  }

  /**
   * Whether this node runs but serves no clients: it is joining, leaving or drained, or has wrong
   * data. `outages` notifies its listeners when this changes.
   */
  get isOut(): boolean {
    return this.#replica.outage !== null;
  }

  /** Set during an outage in which requests still work. The protocols decide whom to send away. */
  get departure(): Replica["departure"] {
    return this.#replica.departure;
  }

  /** How long the present kind of outage has lasted, if there is one. */
  get outageMs(): number {
    return this.#clock.now() - this.#outageChangedAt;
  }

  /** Waits until `holds` returns true, for at most `timeoutMs`. */
  async waitFor(holds: () => boolean, timeoutMs: number): Promise<void> {
    const polling = { pollMs: WAIT_POLL_MS, deadlineAt: this.#clock.now() + timeoutMs };
    await pollUntil(this.#clock, holds, polling);
  }

  /**
   * Null, unless the process has just been frozen. Then it resolves when the node has had time to read
   * what has piled up in its sockets.
   */
  afterBacklog(): Promise<void> | null {
    return this.#replica.hasHung ? sleep(this.#clock, BACKLOG_READ_MS) : null;
  }

  get #inability(): ServiceError | null {
    const { inability } = this.#replica;
    return inability && readFailure(inability);
  }

  get isVoter(): boolean {
    return this.#replica.status().role !== "learner";
  }

  /** The revision before which clients of etcd's API cannot read, or 0. */
  get compacted(): Revision {
    return this.#replica.state.compacted;
  }

  get reachesLeader(): boolean {
    return this.#replica.reachesLeader;
  }

  /** Waits briefly to reach the leader. Returns why the caller should go elsewhere, or null. */
  async awaitLeader(): Promise<ServiceError | null> {
    const polling = { pollMs: LEADER_POLL_MS, deadlineAt: this.#clock.now() + LEADER_WAIT_MS };
    const isDecided = () => this.#inability !== null || this.reachesLeader;
    return await pollUntil(this.#clock, isDecided, polling) ? this.#inability : CUT_OFF;
  }

  get outages(): ChangeNotifier {
    return this.#replica.outages;
  }

  /** Long computations for the caller take these turns, so that others are served in between. */
  turnsOf(caller: Caller): Turns {
    return this.#commands.turnsOf(caller);
  }

  /** Who uses the pools of the service and of the replicated state. */
  get pools(): PoolStatus[] {
    const { scheduler, writes } = this.#commands;
    return [
      poolStatus(scheduler.requests, scheduler.waiting),
      poolStatus(writes.pool, writes.waiting),
      ...[this.#watches, this.#readinessWatches, ...this.#replica.state.pools]
        .map((pool) => poolStatus(pool)),
    ];
  }

  get budget(): MemoryBudget {
    return this.#replica.budget;
  }

  /** The memory that connections may use beyond their share. */
  get spareBytes(): number {
    return unusedByKeys(this.budget, this.#replica.state.usedKeyBytes);
  }

  /** Increases whenever a credential may have ended. */
  get accessVersion(): number {
    return this.#access.version;
  }

  /** Whether the token of a caller was revoked or has expired since it was identified. */
  hasEnded(caller: Caller): boolean {
    const readable = this.#access.readable(caller, "read");
    return caller.token !== undefined && !readable.ok && readable.error.code === "unauthenticated";
  }

  identify(credentials: Credentials): Result<Caller, ServiceError> {
    return this.#access.identify(credentials);
  }

  /** Whether access is controlled. If not, protocols need not call `identify`. */
  get guarded(): boolean {
    return this.#access.guarded;
  }

  /** Whether requests without credentials are refused. */
  get needsCredentials(): boolean {
    return !this.#access.readable(nobody, "read").ok;
  }

  /** The fields for the header of each response of etcd's API. They reveal nothing about keys. */
  get position(): Pick<Replica, "id" | "origin" | "term"> & { readonly revision: Revision } {
    const { id, origin, term } = this.#replica;
    return { id, origin, term, revision: this.#commands.known };
  }

  async read(caller: Caller, key: Uint8Array, options: RevisionReadOptions): Answer<ReadAnswer> {
    const check = () => this.#access.check(caller, "read", key);
    const permission = new PermissionCheck(this.#access, caller, check);
    const refused = checkKey(key) ?? permission.check() ?? await this.#catchUp(options) ??
      permission.recheck();
    if (refused !== null) return err(refused);
    const { consistency, revision } = options;
    const { state } = this.#replica;
    const present = revision === undefined ? state.find(key) : null;
    if (present === undefined) return ok({ item: null, consistency });
    const isShort = present !== null && present.length < limits.longReadBytes;
    const value = isShort ? state.values.readNow(present) : undefined;
    if (isShort && value !== undefined) return ok({ item: withValue(present, value), consistency });
    const { moments } = this.history;
    const past = revision === undefined
      ? ok(undefined)
      : await moments.resolveForKey(revision, { caller, key });
    const item = past.ok ? await this.#readWaiting(permission, key, past.value) : past;
    const denied = permission.recheck();
    if (denied !== null) return err(denied);
    return item.ok ? ok({ item: item.value, consistency }) : item;
  }

  /** Reads an item that is long, of an earlier revision, or only on the disk. */
  async #readWaiting(
    permission: PermissionCheck,
    key: Uint8Array,
    revision?: Revision,
  ): Answer<Item | null> {
    const { caller } = permission;
    for (let hasTurn = false;; hasTurn = true) {
      const opened = this.#readerAt(revision ?? this.#replica.state.applied, caller);
      if (!opened.ok) return opened;
      const reader = opened.value;
      const stored = await reader.find(key);
      if (stored === undefined) return ok(null);
      if (stored === null || hasTurn || stored.length < limits.longReadBytes) {
        const [loaded] = (stored && await reader.load([stored])) ?? [];
        return loaded === undefined ? err(reader.failure) : ok(loaded.item);
      }
      await this.turnsOf(caller).beginLongRead();
      const denied = permission.recheck();
      if (denied !== null) return err(denied);
    }
  }

  /** A page of items. What the caller may not read is left out, and makes no folder either. */
  list(
    caller: Caller,
    request: ListRequest & { readonly delimiter?: undefined },
    options: RevisionReadOptions,
  ): Answer<ListAnswer>;
  list(
    caller: Caller,
    request: FolderListRequest,
    options: RevisionReadOptions,
  ): Answer<ListAnswer<ListEntry>>;
  async list(
    caller: Caller,
    request: FolderListRequest,
    options: RevisionReadOptions,
  ): Answer<ListAnswer<ListEntry>> {
    assert(request.limit > 0 && request.limit <= limits.listItemsMax, "a limit that is allowed");
    const failed = await this.#catchUp(options);
    if (failed !== null) return err(failed);
    const { moments } = this.history;
    const past = options.revision === undefined
      ? ok(undefined)
      : await moments.resolve(options.revision);
    if (!past.ok) return past;
    // The first keys of the range do not tell what follows a folder, or what an earlier revision had.
    await (options.revision === undefined && request.delimiter === undefined
      ? this.#awaitTurnIfLong(caller, [request])
      : this.turnsOf(caller).beginLongRead());
    const range = prefixRange(request.prefix, request.start, request.end);
    const visible = visiblePart(this.#access, caller, { range });
    if (!visible.ok) return visible;
    const { ranges, isPartial } = visible.value;
    const [{ state }, turns] = [this.#replica, this.#commands.turnsOf(caller, options)];
    const revision = past.value ?? state.applied;
    const reader = new RangeReader(state, revision, turns);
    if (past.value !== undefined) reader.readsSince = this.#access.readsSince(caller);
    const page = await readPage(reader, request, { visible: ranges });
    if (page === null) return err(await moments.explain(reader.failure));
    if (page.next !== null) reader.hold();
    return ok({ ...page, revision, consistency: options.consistency, isPartial });
  }

  /**
   * The items of several ranges at one revision, however long they are. Those that the caller may
   * not read are left out, and a range in which it may read no key is refused. If the values are
   * long, they are read only while they are sent.
   */
  async readRanges(
    caller: Caller,
    requests: readonly ListRequest[],
  ): Answer<(KeyValue[] | ItemStream)[]> {
    const failed = await linearize(this.#replica, this.#commands.deadline());
    if (failed !== null) return err(failed);
    await this.#awaitTurnIfLong(caller, requests);
    const readable = this.#access.readable(caller, "read");
    if (!readable.ok) return readable;
    const visible = readable.value.ranges();
    for (const request of requests) {
      const part = visiblePart(this.#access, caller, { range: rangeOfPage(request) });
      if (!part.ok) return part;
    }
    const { state } = this.#replica;
    const reader = new RangeReader(state, state.applied, this.turnsOf(caller));
    const pages = await Promise.all(
      requests.map((request) => findPage(reader, request, { visible, bytesMax: Infinity })),
    );
    const ranges = pages.map((page) => {
      assert(page !== null, "the newest revision is read at once");
      return page.items.filter(isItem);
    });
    const all = ranges.flat();
    if (valueBytesOf(all) > limits.keptBytesMax) {
      return ok(ranges.map((items) => streamOf(items, reader)));
    }
    const loaded = await reader.load(all);
    if (loaded === null) return err(reader.failure);
    return ok(ranges.map(({ length }) => loaded.splice(0, length)));
  }

  async put(caller: Caller, request: PutRequest, options: WriteOptions = {}): Answer<PutAnswer> {
    const { key, value, valueRoomBytes, contentType, keepsType, lifetime } = request;
    const refused = checkKey(key) ?? this.#access.check(caller, "write", key) ??
      checkValue(value, this.valueBytesMax) ?? checkContentType(contentType) ??
      checkLifetime(lifetime) ??
      (lifetime && "lease" in lifetime ? this.leases.checkItems(caller, lifetime.lease) : null);
    if (refused !== null) return err(refused);
    const put = { kind: "put", key, value, valueRoomBytes, contentType, keepsType } as const;
    const written = await this.#write(caller, lifetime ? { ...put, lifetime } : put, options);
    if (!written.ok) return written;
    const { revision, existed, replayed } = written.value;
    return ok({ revision, created: !existed, ...replayed && { replayed } });
  }

  async delete(caller: Caller, key: Uint8Array, options: WriteOptions = {}): Answer<DeleteAnswer> {
    const refused = checkKey(key) ?? this.#access.check(caller, "write", key);
    if (refused !== null) return err(refused);
    return await this.#write(caller, { kind: "delete", key }, options);
  }

  /** The result of the write that `caller` sent with `idempotencyKey`. */
  async request(
    caller: Caller,
    idempotencyKey: string,
    options: RequestOptions = {},
  ): Answer<IdempotentRequestStatus> {
    const refused = checkIdempotencyKey(idempotencyKey) ??
      await linearize(this.#replica, this.#commands.deadline(options));
    if (refused !== null) return err(refused);
    const { state } = this.#replica;
    const name = callerScopedIdempotencyKey(caller, idempotencyKey);
    const found = state.request(name);
    if (found === undefined || isOfFormerHolder(found.outcome, caller)) {
      return ok({ state: "notSeen", forgottenMs: state.requestsForgottenMs(name) });
    }
    const { outcome, timeMs: atMs } = found;
    const isDone = outcome.kind === "writeApplied" || outcome.kind === "transactionApplied" ||
      outcome.kind === "actionApplied" || outcome.kind === "resultErased";
    return ok(
      isDone ? { state: "done", atMs, revision: outcome.revision } : { state: "refused", atMs },
    );
  }

  /** Executes a transaction: all steps of one branch are applied as one revision, or none is. */
  async transact(
    caller: Caller,
    request: TransactRequest,
    options: CommandOptions = {},
  ): Answer<TransactAnswer> {
    const { valueBytesMax } = this;
    const context = { caller, access: this.#access, leases: this.leases, valueBytesMax };
    const check = () => checkTransaction(request, context);
    const permission = new PermissionCheck(this.#access, caller, check);
    const commands = this.#commands;
    const deadlineAt = commands.deadline(options);
    // If the answer reveals values, permission is checked against up-to-date access rules.
    // Anonymous callers skip this, as no rule applies to them.
    const isGuarded = caller.name !== null && revealsValues(request);
    const invalid = check();
    if (invalid !== null) return err(invalid);
    const transaction = transactionOf(request, valueBytesMax);
    const { checks, steps, elseSteps } = transaction;
    const isLarge =
      checks.length + steps.length + elseSteps.length > limits.operationsPerLargeCommandMax;
    const mayBeEarly = isLarge && !hasFeature(this.#replica.state, "largeTransactions");
    const refused =
      (mayBeEarly
        ? await commands.checkFeature("largeTransactions", deadlineAt) ?? check()
        : null) ??
        (isGuarded ? await linearize(this.#replica, deadlineAt) ?? permission.recheck() : null);
    if (refused !== null) return err(refused);
    if (this.#hasNoKeys(caller, request)) {
      // An empty transaction passes every permission check, but such a caller must not write to
      // the log. It is therefore answered like a read.
      const failed = await linearize(this.#replica, deadlineAt) ??
        checkIdentity(this.#access, caller);
      const revision = this.#replica.state.applied;
      return failed === null ? ok({ revision, failedCheck: null, results: [] }) : err(failed);
    }
    const execute = (bytesMax: number) =>
      commands.execute(
        permission,
        bytesMax === valueBytesMax ? transaction : transactionOf(request, bytesMax),
        commands.until(deadlineAt, options),
      );
    let executed = await execute(valueBytesMax);
    if (!executed.ok && executed.error.code === "idempotencyKeyReused") {
      const formerBytesMax = formerAppendLimit(request, valueBytesMax);
      if (formerBytesMax) executed = await execute(formerBytesMax);
    }
    if (!executed.ok) return executed;
    const denied = isGuarded ? permission.recheck() : null;
    if (denied !== null) return err({ ...denied, effect: "unknown" });
    const { outcome, replayed } = executed.value;
    if (outcome.kind === "transactionApplied") return ok({ ...outcome, ...replayed });
    assert(outcome.kind === "stepFailed", "a transaction is done or cannot be");
    return err({ ...stepFailedError(outcome, request, valueBytesMax), ...replayed });
  }

  /**
   * Starts a watch of a prefix. Without `request.after`, a linearizable watch begins after all
   * writes that were acknowledged before the call.
   */
  async watch(caller: Caller, request: WatchRequest, options: RequestOptions = {}): Answer<Watch> {
    const { prefix, consistency = "linearizable" } = request;
    const refused = (prefix.length === 0 ? null : checkKey(prefix)) ??
      await this.#catchUp({ ...options, consistency });
    if (refused !== null) return err(refused);
    const since = request.since && await this.history.moments.resolve(request.since);
    if (since && !since.ok) return since;
    if (since) request = { ...request, after: { revision: since.value, position: Infinity } };
    const { revision } = this.#replica.state.now;
    const { after, resumes = false } = request;
    if (after !== undefined && after.revision > revision && !resumes) {
      const detail = `The watch begins after ${after.revision}, but ${revision} is the newest.`;
      return err(refusal("parameterInvalid", detail));
    }
    const counted = this.#countWatch(this.#watches, caller);
    if (!counted.ok) return counted;
    const parts = { ...this.#watchParts, turns: this.turnsOf(caller), onEnd: counted.value };
    const begun = Watch.begin({ ...parts, access: this.#access, caller, request });
    if (!begun.ok) counted.value();
    return begun;
  }

  /**
   * Starts a watch of single keys. Its first result has all writes acknowledged before the call.
   */
  async watchKeys(caller: Caller, keys: readonly Uint8Array[]): Answer<KeyWatch> {
    const [replica, access] = [this.#replica, this.#access];
    const confirm = () => linearize(replica, this.#commands.deadline());
    const check = () =>
      firstError(
        keys,
        (key) => access.check(caller, "watch", key) ?? access.check(caller, "read", key),
      );
    const permission = new PermissionCheck(access, caller, check);
    const refused = permission.check() ?? await confirm() ?? permission.recheck();
    if (refused !== null) return err(refused);
    const isAllowed = () => permission.check() === null;
    const isCurrent = async () => await confirm() === null;
    const counted = this.#countWatch(this.#watches, caller);
    if (!counted.ok) return counted;
    const parts = { ...this.#watchParts, turns: this.turnsOf(caller), onEnd: counted.value };
    return ok(new KeyWatch({ ...parts, keys, isAllowed, isCurrent }));
  }

  watchReadiness(caller: Caller = nobody): Result<ReadinessWatch, ServiceError> {
    const counted = this.#countWatch(this.#readinessWatches, caller);
    if (!counted.ok) return counted;
    const probe = async () => (await this.ready()).ok;
    return ok(new ReadinessWatch({ clock: this.#clock, probe, onEnd: counted.value }));
  }

  /**
   * Whether this node can serve linearizable reads, and its disk answers. Probes that arrive
   * meanwhile get the same answer, so that frequent probes cause no load.
   */
  ready(): Answer<void> {
    return this.#readiness ??= this.#probe().finally(() => this.#readiness = null);
  }

  /** Why this node serves no clients at present, or null. */
  get outage(): ServiceError | null {
    const { outage } = this.#replica;
    return outage && readFailure(outage);
  }

  /** Waits until the state is as current as a read needs it. Returns why that failed, or null. */
  #catchUp(options: ReadOptions): ServiceError | null | Promise<ServiceError | null> {
    const outage = this.#inability;
    if (outage !== null || options.consistency === "stale") return outage;
    return linearize(this.#replica, this.#commands.deadline(options));
  }

  /** Whether the transaction is empty, and its caller may neither read nor write any key. */
  #hasNoKeys(caller: Caller, { checks, steps, elseSteps }: TransactRequest): boolean {
    return checks.length + steps.length + elseSteps.length === 0 &&
      (["read", "write"] as const).every((action) => {
        const allowed = this.#access.readable(caller, action);
        return !allowed.ok || allowed.value.ranges().length === 0;
      });
  }

  #awaitTurnIfLong(caller: Caller, pages: readonly ListRequest[]): Promise<void> | null {
    const { state } = this.#replica;
    const bytes = pages.reduce(
      (sum, page) => sum + storedBytesIn(rangeOfPage(page), state, page),
      0,
    );
    return bytes < limits.longReadBytes ? null : this.turnsOf(caller).beginLongRead();
  }

  /** Counts a watch in the pool. Returns a function that releases it, and is safe to call twice. */
  #countWatch(pool: Pool, caller: Caller): Result<() => void, ServiceError> {
    const account = accountOf(caller);
    if (!pool.take(account, 1)) return err(refusal("overloaded", pool.shortageFor(account)));
    let isCounted = true;
    return ok(() => {
      if (isCounted) pool.add(account, -1);
      isCounted = false;
    });
  }

  #readerAt(revision: Revision, caller: Caller): Result<RangeReader, ServiceError> {
    const { state } = this.#replica;
    if (revision > state.applied) return err(REFUSALS.futureRevision);
    const reader = new RangeReader(state, revision, this.turnsOf(caller));
    if (revision < state.applied) reader.readsSince = this.#access.readsSince(caller);
    return ok(reader);
  }

  #checkWrite(
    caller: Caller,
    { key, lifetime }: Pick<PutRequest, "key" | "lifetime">,
  ): ServiceError | null {
    return this.#access.check(caller, "write", key) ??
      (lifetime && "lease" in lifetime ? this.leases.checkItems(caller, lifetime.lease) : null);
  }

  async #probe(): Answer<void> {
    const failed = this.outage ??
      await linearize(this.#replica, this.#clock.now() + limits.readyTimeoutMs);
    if (failed !== null) return err(failed);
    const status = await this.#replica.checkedStatus();
    const { id, trouble, leader } = status;
    // A cluster that is still being bootstrapped serves requests, but stops if any node fails, so
    // it does not count as ready.
    if (trouble !== undefined) {
      return err(readFailure({ code: "noLeader", effect: "none", reason: trouble, leader }));
    }
    // The linearizable read above has reached the leader, so only a stalled disk matters here.
    const problem = healthProblemOf({ id, status }, undefined);
    if (problem?.kind === "diskStalled") {
      return err(refusal("timeout", `This node ${problem.text}.`));
    }
    const outage = this.outage ?? this.authority.notReady;
    return outage === null ? ok() : err(outage);
  }

  async #write(caller: Caller, mutation: KeyMutation, options: WriteOptions): Answer<DeleteAnswer> {
    const { conditions } = options;
    const checks = conditions === undefined ? [] : checksOf(mutation.key, conditions);
    const command = { checks, mutations: [mutation] };
    const check = () => this.#checkWrite(caller, mutation);
    const permission = new PermissionCheck(this.#access, caller, check);
    const executed = await this.#commands.execute(permission, command, options);
    if (!executed.ok) return executed;
    const { outcome, replayed } = executed.value;
    if (outcome.kind === "writeApplied") {
      const { revision, existed } = outcome;
      return ok({ revision, existed: existed[0] === true, ...replayed });
    }
    if (outcome.kind === "stepFailed") {
      return err({ ...typeMismatch(mutation.key, outcome.reason as StrictKind), ...replayed });
    }
    assert(outcome.kind === "checkFailed", "a write of a key adds no record");
    return err({ ...conditionFailed(outcome.revision), ...replayed });
  }
}

function authServices(options: TokensOptions & PoliciesOptions): AuthServices {
  const parts = { tokens: new Tokens(options), passwords: new Passwords(options) };
  const users = new Users({ ...options, ...parts });
  return { ...parts, users, logins: new Logins(options), policies: new Policies(options) };
}

function checksOf(key: Uint8Array, conditions: WriteConditions): Check[] {
  const checks: Check[] = [];
  const { revision, exists } = conditions;
  if (revision !== undefined) checks.push({ kind: "revision", key, revision });
  if (exists === true) checks.push({ kind: "exists", key });
  if (exists === false) checks.push({ kind: "revision", key, revision: 0 });
  return checks;
}
