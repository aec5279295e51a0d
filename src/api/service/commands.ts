/** Sends commands to the replica with deadlines and idempotency keys, and converts errors. */

import {
  type Account,
  assert,
  type Clock,
  err,
  limits,
  NO_ACCOUNT,
  ok,
  sleep,
} from "../../base/mod.ts";
import { type Feature, hasFeature } from "../../model/mod.ts";
import {
  type Action,
  actionKindOf,
  type ActionResult,
  type Command,
  commandBytes,
  type CommandRefusalReason,
  joinAuthor,
  leasesNamedBy,
  type OriginalOutcome,
  type Outcome,
  parseJob,
  type Revision,
  type Sender,
} from "../../state/kv/mod.ts";
import type { Replica } from "../../node/mod.ts";
import {
  type Access,
  accountOf,
  ALL_KEYS,
  type Caller,
  openAccess,
  type PermissionCheck,
} from "./access.ts";
import { clusterQuotaRefusal, prefixQuotaRefusal } from "./sharing/prefix_quotas.ts";
import { Scheduler, type Turns } from "./sharing/scheduler.ts";
import { storedBytesOf } from "./sharing/stored_bytes.ts";
import { WriteQueue } from "./sharing/write_queue.ts";
import {
  type Answer,
  refusal,
  REFUSALS,
  type ServiceError,
  UPGRADE_INCOMPLETE,
  writeFailure,
} from "./errors.ts";
import { linearize } from "./linearize.ts";
import { otherForms, withLocalTypes } from "./put_types.ts";
import type { CommandOptions, RequestOptions, WriteAnswer } from "./types.ts";
import { checkIdempotencyKey } from "./validation.ts";

export type CommandsOptions = {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly access?: Access | undefined;
  /** The timeout of requests that specify none. */
  readonly requestTimeoutMs?: number;
  readonly valueBytesMax?: number;
};

export type ExecutedCommand = {
  readonly outcome: Exclude<OriginalOutcome, { kind: "refused" | "resultErased" }>;
  readonly replayed: { readonly replayed?: true };
};

const REPLAYED = { replayed: true } as const;
const NOT_REPLAYED = {};
const RETRY_MS = 20;
const AUTHOR_LENGTH_MAX = 256;
/** How long to retry after `diskFull`, while the leader hands over to a node that has space. */
const HAND_OVER_MS = 500;

/** Smaller writes skip the write queue, because the limit on running requests bounds them. */
const QUEUED_BYTES_MIN = 2 * 1024;

export class Commands {
  readonly timeoutMs: number;
  readonly timeoutMsMax: number;
  readonly scheduler: Scheduler;
  readonly writes: WriteQueue;
  readonly #access: Access;
  readonly #replica: Replica;
  readonly #clock: Clock;
  #acknowledged: Revision = 0;
  #hasCaughtUp = false;

  constructor(options: CommandsOptions) {
    const { replica, clock, access = openAccess, requestTimeoutMs = limits.requestTimeoutMs } =
      options;
    this.scheduler = new Scheduler(clock, replica.budget.unsentBytesMax, options.valueBytesMax);
    this.writes = new WriteQueue(clock, this.scheduler, replica.budget.writeBytesMax);
    this.#access = access;
    this.#replica = replica;
    this.#clock = clock;
    this.timeoutMs = requestTimeoutMs;
    this.timeoutMsMax = Math.max(requestTimeoutMs, limits.requestTimeoutMsMax);
  }

  /**
   * The highest revision that this node has applied or acknowledged. A follower may acknowledge a
   * write before applying it, and clients of etcd expect a node to know their writes.
   */
  get known(): Revision {
    return Math.max(this.#acknowledged, this.#replica.state.applied);
  }

  /** When a request that begins now times out, on the scale of `Clock.now()`. */
  deadline(options: RequestOptions = {}): number {
    return this.#clock.now() + Math.min(options.timeoutMs ?? this.timeoutMs, this.timeoutMsMax);
  }

  /** Copies `options`, with the timeout set to the time that is left until `deadlineAt`. */
  until<T extends RequestOptions>(deadlineAt: number, options: T): T {
    return { ...options, timeoutMs: deadlineAt - this.#clock.now() };
  }

  /** Searches of the history end when `call` is cancelled, or without one after the timeout. */
  turnsOf(caller: Caller, { call, timeoutMs }: RequestOptions = {}): Turns {
    const turns = this.scheduler.turnsOf(accountOf(caller));
    if (call) return { ...turns, isCallerGone: () => call.isCancelled === true };
    if (timeoutMs === undefined) return turns;
    const goneAt = this.#clock.now() + timeoutMs;
    return { ...turns, isCallerGone: () => this.#clock.now() > goneAt };
  }

  /** Catches up with the cluster, and returns an error if its format level lacks `feature`. */
  async checkFeature(feature: Feature, deadlineAt: number): Promise<ServiceError | null> {
    const failed = await linearize(this.#replica, deadlineAt);
    return failed ?? (hasFeature(this.#replica.state, feature) ? null : UPGRADE_INCOMPLETE);
  }

  /**
   * Executes a command. With an idempotency key it is applied once, however often it is sent.
   *
   * A node starts with the tokens and rules that it had when it stopped, and the leader does not
   * check permissions. So the first commands of known callers wait until this node has caught up.
   */
  async execute(
    permission: PermissionCheck,
    command: Command,
    options: CommandOptions,
  ): Answer<ExecutedCommand> {
    const { caller } = permission;
    const deadlineAt = this.deadline(options);
    let named = command;
    const { idempotencyKey } = options;
    if (idempotencyKey !== undefined) {
      const refused = checkIdempotencyKey(idempotencyKey);
      if (refused !== null) return err(refused);
      named = { ...command, request: callerScopedIdempotencyKey(caller, idempotencyKey) };
    }
    if (options.asJob !== undefined) {
      const job = parseJob(options.asJob);
      if (job === undefined) {
        return err(refusal("parameterInvalid", "A job is eight hexadecimal digits."));
      }
      named = { ...named, author: joinAuthor(this.#authorOf(caller, command), job) };
    }
    // Authentication may have been switched on while this node was down.
    if (!this.#hasCaughtUp && (caller.name !== null || this.#access.guarded)) {
      const failed = await linearize(this.#replica, deadlineAt);
      if (failed === null) this.#hasCaughtUp = true;
      // What follows may reveal the type of a key, or wait in the queue, before `#submit` decides.
      const refused = failed ?? permission.recheck();
      if (refused !== null) return err(refused);
    }
    const { state } = this.#replica;
    const first = state.keepsTypes ? ok(named) : withLocalTypes(named, state);
    if (!first.ok) return first;
    let executed = await this.#submitInTurn(permission, first.value, deadlineAt);
    for (const form of otherForms(named, { executed, state })) {
      executed = await this.#submitInTurn(permission, form, deadlineAt);
      if (!executed.ok || executed.value.kind !== "requestReused") break;
    }
    if (!executed.ok) return executed;
    const { value } = executed;
    if (value.kind === "requestReused") {
      return err(refusal("idempotencyKeyReused", "Another request was sent with this key."));
    }
    const outcome = value.kind === "repeated" ? value.first : value;
    const replayed = value.kind === "repeated" ? REPLAYED : NOT_REPLAYED;
    if (outcome.kind === "resultErased") {
      const detail = `The request was applied at revision ${outcome.revision}, and its result ` +
        "was erased with the history.";
      // The effect "none" would tell clients that they may send it again with another key.
      return err({ code: "resultErased", effect: "unknown", detail, ...replayed });
    }
    if (value.kind === "repeated" && isOfFormerHolder(outcome, caller)) {
      const detail = "A former holder of this name has sent a request with this key.";
      return err({ code: "idempotencyKeyReused", effect: "unknown", detail });
    }
    if (outcome.kind !== "refused") return ok({ outcome, replayed });
    return err({ ...this.#explain(outcome.reason, caller, command), ...replayed });
  }

  /** Submits a command. A large one first waits until the caller's earlier ones are done. */
  #submitInTurn(
    permission: PermissionCheck,
    command: Command,
    deadlineAt: number,
  ): Answer<Outcome> {
    const storedBytes = storedBytesOf(command, this.#replica.state);
    const bytes = commandBytes(command) + storedBytes;
    if (bytes < QUEUED_BYTES_MIN) return this.#submit(permission, command, deadlineAt);
    const account = accountOf(permission.caller);
    return (async () => {
      // A client that has given up must not have newer items deleted.
      if (storedBytes > limits.turnBytesMax && !await this.#getsTurn(account, deadlineAt)) {
        return err(refusal("overloaded", "The write waited too long behind its caller's reads."));
      }
      const refused = await this.writes.enter(account, bytes, deadlineAt);
      if (refused !== null) return err(refused);
      try {
        return await this.#submit(permission, command, deadlineAt);
      } finally {
        this.writes.leave(account, bytes);
      }
    })();
  }

  /** Waits like a long read, but not beyond the deadline. Returns whether the turn came in time. */
  #getsTurn(account: Account, deadlineAt: number): Promise<boolean> {
    const clock = this.#clock;
    return new Promise((resolve) => {
      const turns = this.scheduler.turnsOf(account);
      const resume = (): void => {
        timer.cancel();
        resolve(clock.now() <= deadlineAt);
      };
      const timer = clock.after(Math.max(0, deadlineAt - clock.now()), () => {
        turns.forget(resume);
        resolve(false);
      });
      turns.beginLongWrite(resume);
    });
  }

  /**
   * Hands a command to the node if the present rules allow it, whatever it has waited for. It does so
   * again if the command names a lease that this node did not know yet.
   */
  async #submit(
    permission: PermissionCheck,
    command: Command,
    deadlineAt: number,
  ): Answer<Outcome> {
    const { caller } = permission;
    while (true) {
      const sender = this.#senderOf(caller, command);
      // Leases change without the rules, and the check must see the very state that `asOf` names.
      const denied = sender ? permission.check() : permission.recheck();
      if (denied) return err(denied);
      const author = command.author ?? this.#authorOf(caller, command);
      const signed = author === null ? command : { ...command, author };
      const executed = await this.#replica.execute(
        sender ? { ...signed, sender } : signed,
        deadlineAt,
      );
      if (!executed.ok) return err(writeFailure(executed.error));
      const { value } = executed;
      const isUnchecked = value.kind === "refused" && value.reason === "leaseUnchecked";
      if (!isUnchecked || this.#clock.now() >= deadlineAt) return executed;
      const failed = await linearize(this.#replica, deadlineAt);
      if (failed !== null) return err(failed);
    }
  }

  /** The name that the history keeps. Renewals are frequent and change no item, so they have none. */
  #authorOf({ name, shortName }: Caller, command: Command): string | null {
    if (name === null || actionKindOf(command) === "renew") return null;
    return name.length > AUTHOR_LENGTH_MAX ? shortName ?? name.slice(0, AUTHOR_LENGTH_MAX) : name;
  }

  /** The sender of a grant, or of a command about leases by a caller that may not use them all. */
  #senderOf(caller: Caller, command: Command): Sender | null {
    const isGrant = actionKindOf(command) === "grant";
    if (!isGrant && (caller.name === null || leasesNamedBy(command).length === 0)) return null;
    const account = accountOf(caller);
    if (account === NO_ACCOUNT) return null;
    const access = this.#access;
    if (!isGrant && access.checkRange(caller, "write", ALL_KEYS) === null) return null;
    const isAdmin = isGrant && caller.name !== null && access.check(caller, "admin") === null;
    return { account, isAdmin, asOf: this.#replica.state.applied };
  }

  /** The error for a refused command. If a pool or quota is full, it says who uses how much. */
  #explain(reason: CommandRefusalReason, caller: Caller, command: Command): ServiceError {
    const { state } = this.#replica;
    if (reason === "quotaExceeded") return clusterQuotaRefusal(command, state);
    if (reason === "prefixQuotaExceeded") return prefixQuotaRefusal(command, state);
    return reason === "leasesFull"
      ? refusal("leaseLimit", state.leases.pool.shortageFor(accountOf(caller)))
      : REFUSALS[reason];
  }

  /**
   * Executes an action (a command for etcd's API or leases). After a change of leader it retries if
   * that is safe, because etcd's clients do not retry.
   */
  async act(
    permission: PermissionCheck,
    action: Action,
    options: CommandOptions,
  ): Answer<WriteAnswer & { readonly result: ActionResult }> {
    const deadlineAt = this.deadline(options);
    let mayHaveHappened = false;
    let fullSince: number | undefined;
    while (true) {
      const executed = await this.execute(permission, { action }, this.until(deadlineAt, options));
      if (executed.ok) {
        const { outcome, replayed } = executed.value;
        assert(outcome.kind === "actionApplied", "an action is applied or refused");
        this.#acknowledged = Math.max(this.#acknowledged, outcome.revision);
        return ok({ revision: outcome.revision, result: outcome.result, ...replayed });
      }
      const { code, effect } = executed.error;
      const now = this.#clock.now();
      const mayRetry = code === "diskFull"
        ? effect === "none" && now < (fullSince ??= now) + HAND_OVER_MS
        : code === "leaderChanged" && (effect === "none" || action.kind === "renew");
      mayHaveHappened ||= effect === "unknown";
      if (!mayRetry || now + RETRY_MS >= deadlineAt) {
        return mayHaveHappened ? err({ ...executed.error, effect: "unknown" }) : executed;
      }
      await sleep(this.#clock, RETRY_MS);
    }
  }
}

/**
 * The name under which a request's outcome is stored. It includes the caller, so that no caller can
 * read the outcome of another. The line break is a safe separator, because no caller's name has
 * one.
 */
export function callerScopedIdempotencyKey(
  { name, shortName }: Caller,
  idempotencyKey: string,
): string {
  return `${shortName ?? name ?? ""}\n${idempotencyKey}`;
}

/** Whether a remembered request was applied before the name of `caller` existed. */
export function isOfFormerHolder(outcome: Outcome, { since = 0 }: Caller): boolean {
  const isApplied = outcome.kind === "writeApplied" || outcome.kind === "transactionApplied" ||
    outcome.kind === "actionApplied";
  return isApplied && outcome.revision < since;
}
