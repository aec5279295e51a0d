/** What each command does to the replicated data, within the limits that the records set. */

import {
  assert,
  bytesEqual,
  ByteWriter,
  compareBytes,
  EMPTY,
  err,
  ok,
  type Result,
} from "../../base/mod.ts";
import { FORMER_BYTES_MAX, hasFeature } from "../../model/mod.ts";
import { isStep } from "./commands/action_codec.ts";
import {
  decodeOriginalOutcome,
  type IdempotentRequest,
  type TimestampedCommand,
  writeOutcome,
} from "./commands/command.ts";
import { leasesNamedBy } from "./commands/footprint.ts";
import type { ReplicatedData } from "./data.ts";
import { type PlannedEntry, type StateBefore, TransactionDraft } from "./commands/draft.ts";
import type { NeededValues } from "./commands/needed_values.ts";
import { withKeptType } from "./commands/put_types.ts";
import { applyErasure, ERASURE } from "./erasure.ts";
import { expiryTimeMs } from "./items/expiries.ts";
import { leaseIdOfLifetime } from "./items/leases.ts";
import { planActionStep } from "./commands/action.ts";
import {
  exceedsKeyQuota,
  exceedsQuota,
  itemQuotaBytes,
  leasesMaxFor,
  type MemberQuotas,
  memberQuotas,
  putBytesMax,
  requestsBytesMaxFor,
} from "./quota.ts";
import type { StoredRequest } from "./request_queue.ts";
import { PrefixQuotas } from "./prefix_quotas.ts";
import {
  applyTimeCorrection,
  recentClockJumpsTotalMs,
  shiftItemExpiryTimes,
  storedTimeCorrectionState,
  type TimeCorrectionState,
} from "./time_setting.ts";
import { planSteps } from "./commands/transaction.ts";
import type {
  Action,
  ActionResult,
  ActionStep,
  Attribution,
  Check,
  Command,
  CommandRefusalReason,
  KeyRange,
  Lease,
  LeaseId,
  Mutation,
  OriginalOutcome,
  Outcome,
  RecordSource,
  Sender,
  Transaction,
  Write,
} from "./types.ts";
import { ETCD_API_FORMAT_LEVEL, SHARING_FORMAT_LEVEL } from "./old_levels.ts";

/** Carries out a command that was planned. */
export type Plan = () => OriginalOutcome;

/** In `KvState.work`, reading or writing this many bytes counts like accessing one item. */
const BYTES_PER_WORK = 4096;
const UNCHECKED = { kind: "refused", reason: "leaseUnchecked" } as const;
const NO_LEASES = ok({ kind: "leases", leases: [] } as const);

type State = StateBefore & RecordSource & { readonly level: number };

export class Executor {
  readonly prefixQuotas: PrefixQuotas;
  work = 0;
  writtenBytes = 0;
  quotas: MemberQuotas = new Map();
  quotaBytes = Infinity;
  keyQuotaBytes = Infinity;
  /** Whether the format level has owners of leases, and room for locks beyond the quota. */
  hasOwners = false;
  keepsTypes = false;
  timeSetting: TimeCorrectionState;
  /** Set while items are deleted that no client has asked to delete. */
  cause: Attribution["cause"];
  readonly #data: ReplicatedData;
  readonly #state: State;
  /** A buffer that is reused to encode outcomes, which are copied from it immediately. */
  readonly #outcomeWriter = new ByteWriter();

  constructor(data: ReplicatedData, state: State) {
    this.#data = data;
    this.#state = state;
    data.isCounting = state.level >= ETCD_API_FORMAT_LEVEL;
    this.prefixQuotas = new PrefixQuotas(data);
    this.#followLevel();
    this.#followQuota();
    this.timeSetting = storedTimeCorrectionState(state);
  }

  execute(command: TimestampedCommand, plan: Plan): Outcome {
    if (command.named !== undefined) return this.#executeOnce(command, command.named, plan);
    return this.#namesUncheckedLease(command) ? UNCHECKED : plan();
  }

  /** Executes a command with an idempotency key. A repetition only gets the first outcome. */
  #executeOnce(
    command: TimestampedCommand,
    { name, plain }: IdempotentRequest,
    execute: Plan,
  ): Outcome {
    const { requests } = this.#data;
    requests.forgetUntil(this.requestTimeMs(this.#data.timeMs));
    const proof = requests.proofOf(plain);
    const kept = requests.get(name);
    if (kept !== undefined) {
      return kept.proof === proof
        ? { kind: "repeated", first: outcomeOf(kept) }
        : { kind: "requestReused" };
    }
    // This refusal is not remembered, because the node checks the lease and sends the command again.
    if (this.#namesUncheckedLease(command)) return UNCHECKED;
    const result = execute();
    const outcome = writeOutcome(this.#outcomeWriter.reset(), result).view();
    requests.add(name, { proof, outcome, timeMs: this.#data.timeMs });
    return result;
  }

  /** The time by which requests are forgotten. A jump of the clock does not make them older. */
  requestTimeMs(timeMs: number): number {
    return timeMs - recentClockJumpsTotalMs(this.timeSetting, timeMs);
  }

  /** Whether the command names another caller's lease that the sender's node had not seen. */
  #namesUncheckedLease(command: Command): boolean {
    const { sender } = command;
    return sender !== undefined && leasesNamedBy(command).some((id) => {
      const owner = this.#data.leases.get(id)?.owner;
      return owner !== undefined && owner.account !== sender.account &&
        owner.revision > sender.asOf;
    });
  }

  /** Does all that reads stored values, and changes nothing (invariants S3 and S18). */
  plan(command: Command, entry: PlannedEntry): Plan {
    if ("mutations" in command) {
      const check = this.#firstFailed(command.checks, entry.values);
      const typed = check >= 0 ? ok(command) : this.#withKeptTypes(command, entry.values);
      return () => typed.ok ? this.#write(typed.value, check) : typed.error;
    }
    if (!("action" in command)) return this.#planTransaction(command, entry);
    if (!this.#data.isCounting) return () => ({ kind: "refused", reason: "levelTooLow" });
    const { action, sender } = command;
    const act = isStep(action) ? this.#planStep(action, entry) : () => this.#act(action, sender);
    return () => {
      const result = act();
      return result.ok
        ? { kind: "actionApplied", revision: this.#data.applied, result: result.value }
        : { kind: "refused", reason: result.error };
    };
  }

  #withKeptTypes(write: Write, values: NeededValues): Result<Write, OriginalOutcome> {
    let { mutations } = write;
    for (const [step, put] of write.mutations.entries()) {
      if (put.kind !== "put" || put.keepsType === undefined) continue;
      const typed = withKeptType(
        put,
        this.#data.find(put.key),
        (item) => values.get(item, FORMER_BYTES_MAX),
      );
      if (!typed.ok) return err({ kind: "stepFailed", isElse: false, step, reason: typed.error });
      if (typed.value !== put) mutations = mutations.with(step, typed.value);
    }
    return ok(mutations === write.mutations ? write : { checks: write.checks, mutations });
  }

  /** `check` is the position of the first check that has failed, or -1. */
  #write({ checks, mutations }: Write, check: number): OriginalOutcome {
    if (check >= 0) {
      return { kind: "checkFailed", check, revision: this.#revisionOf(checks[check] as Check) };
    }
    if (!this.#data.records.hasRoomFor(mutations)) return { kind: "recordsFull" };
    const reason = this.#checkLimits(mutations);
    if (reason !== null) return { kind: "refused", reason };
    const existed = mutations.map((one) => this.#mutate(one));
    if (this.#data.records.version === this.#data.applied) {
      this.#followLevel();
      this.#followQuota();
      this.timeSetting = applyTimeCorrection(this.#data, storedTimeCorrectionState(this.#state));
      if (ERASURE.revision(this.#state) === this.#data.applied) applyErasure(this.#data);
    }
    return { kind: "writeApplied", revision: this.#data.applied, existed };
  }

  #planTransaction({ checks, steps, elseSteps }: Transaction, entry: PlannedEntry): Plan {
    const check = this.#firstFailed(checks, entry.values);
    const isElse = check >= 0;
    const draft = new TransactionDraft(this.#state, entry);
    const results = planSteps(isElse ? elseSteps : steps, draft);
    this.#countPlanning(draft);
    return () => {
      if (!results.ok) return { kind: "stepFailed", isElse, ...results.error };
      const reason = this.#commit(draft);
      if (reason !== null) return { kind: "refused", reason };
      const [revision, failedCheck] = [this.#data.applied, isElse ? check : null];
      return { kind: "transactionApplied", revision, failedCheck, results: results.value };
    };
  }

  #planStep(
    step: ActionStep,
    entry: PlannedEntry,
  ): () => Result<ActionResult, CommandRefusalReason> {
    const draft = new TransactionDraft(this.#state, entry);
    const result = planActionStep(step, draft);
    this.#countPlanning(draft);
    return () => {
      const reason = result.ok ? this.#commit(draft) : null;
      return reason === null ? result : err(reason);
    };
  }

  #countPlanning({ cost }: TransactionDraft): void {
    this.work += cost.items + cost.bytes / BYTES_PER_WORK;
  }

  /** Applies a draft's mutations, or none if they break a lease's limits or the quota. */
  #commit({ mutations, cleared }: TransactionDraft): CommandRefusalReason | null {
    const counted = cleared
      ? [...this.#deletesToOffset(mutations, cleared), ...mutations]
      : mutations;
    const reason = this.#checkLimits(counted);
    if (reason !== null) return reason;
    if (cleared !== null) this.work += this.#data.deleteRange(cleared);
    for (const mutation of mutations) this.#mutate(mutation);
    return null;
  }

  /**
   * As many deletes in `cleared` as free the room for the puts, in the cluster and under each prefix
   * with a quota. All of them could be too many to list.
   */
  *#deletesToOffset(mutations: readonly Mutation[], cleared: KeyRange): Iterable<Mutation> {
    const needed = new Map<Uint8Array, number>();
    let keyBytes = 0;
    for (const put of mutations) {
      if (put.kind !== "put") continue;
      keyBytes += putBytesMax([put]) - put.value.length;
      for (
        const prefix of [
          EMPTY,
          ...this.prefixQuotas.covering(put.key).map((one) => one.prefix),
        ]
      ) {
        needed.set(prefix, (needed.get(prefix) ?? 0) + putBytesMax([put]));
      }
    }
    for (let [prefix, bytes] of needed) {
      const start = compareBytes(prefix, cleared.start) > 0 ? prefix : cleared.start;
      for (const item of this.#data.items.range({ start, end: cleared.end }, false)) {
        const isOffset = bytes <= 0 && (prefix !== EMPTY || keyBytes <= 0);
        if (isOffset || !bytesEqual(item.key.subarray(0, prefix.length), prefix)) break;
        bytes -= itemQuotaBytes(item);
        keyBytes -= itemQuotaBytes(item) - item.length;
        yield { kind: "delete", key: item.key };
      }
    }
  }

  #checkLimits(mutations: readonly Mutation[]): CommandRefusalReason | null {
    const { leases } = this.#data;
    const quota = { quotaBytes: this.quotaBytes, leases: this.hasOwners ? leases : null };
    const keyQuota = { quotaBytes: this.keyQuotaBytes, leases };
    return leases.checkPuts(mutations) ??
      (this.prefixQuotas.areExceededBy(mutations) ? "prefixQuotaExceeded" : null) ??
      (exceedsQuota(this.#data, mutations, quota) ? "quotaExceeded" : null) ??
      (exceedsKeyQuota(this.#data, mutations, keyQuota) ? "keyQuotaExceeded" : null);
  }

  #act(
    action: Exclude<Action, ActionStep>,
    sender?: Sender,
  ): Result<ActionResult, CommandRefusalReason> {
    const { leases } = this.#data;
    this.work += "ids" in action ? action.ids.length : 1;
    switch (action.kind) {
      case "grant": {
        if (leases.get(action.id) !== undefined) return err("leaseExists");
        const fits = sender
          ? leases.pool.fits(sender.account, 1, sender)
          : leases.size < leases.pool.max;
        if (!fits) {
          leases.pool.countRefusal();
          return err("leasesFull");
        }
        const id = action.id || leases.unusedId(this.#data.applied);
        const owned = sender &&
          { owner: { account: sender.account, revision: this.#data.applied } };
        const lease = this.#startLease({ id, ttlMs: action.ttlMs, ...owned });
        return ok({ kind: "leases", leases: [lease] });
      }
      case "renew": {
        const found = action.ids.flatMap((id) => leases.get(id) ?? []);
        return ok({ kind: "leases", leases: found.map((lease) => this.#startLease(lease)) });
      }
      case "revoke": {
        if (leases.get(action.id) === undefined) return err("leaseMissing");
        const isNewer = (key: Uint8Array) => (this.#data.find(key)?.revision ?? 0) > action.asOf;
        const isChecked = action.asOf < this.#data.applied;
        if (isChecked && leases.keys(action.id).some(isNewer)) return err("leaseChanged");
        this.#endLease(action.id);
        return NO_LEASES;
      }
      case "expireLeases":
        for (const id of action.ids) {
          if ((leases.get(id)?.expiresMs ?? Infinity) <= this.#data.timeMs) this.#endLease(id);
        }
        return NO_LEASES;
      case "revokeLeases":
        for (const id of action.ids) {
          if ((leases.get(id)?.owner?.revision ?? Infinity) <= action.asOf) this.#endLease(id);
        }
        return NO_LEASES;
      case "compact":
        if (action.revision <= this.#data.compacted) return err("compacted");
        if (action.revision >= this.#data.applied) return err("futureRevision");
        this.#data.compacted = action.revision;
        return NO_LEASES;
    }
  }

  /** Starts the time to live of a lease. The result has no owner, as outcomes do not encode one. */
  #startLease({ id, ttlMs, owner }: Omit<Lease, "expiresMs">): Lease {
    const lease = { id, ttlMs, expiresMs: expiryTimeMs({ afterMs: ttlMs }, this.#data.timeMs) };
    this.#data.leases.set(owner ? { ...lease, owner } : lease);
    return lease;
  }

  #endLease(id: LeaseId): void {
    this.cause = "leaseEnd";
    for (const key of this.#data.leases.keys(id).toArray()) this.#mutate({ kind: "delete", key });
    this.cause = undefined;
    this.#data.leases.delete(id);
  }

  /**
   * Starts to count the versions of items once the format level allows it. Earlier revisions would
   * show wrong versions, so they are marked as compacted, unless the cluster is still empty.
   */
  #followLevel(): void {
    const isCounting = this.#state.level >= ETCD_API_FORMAT_LEVEL;
    if (isCounting && !this.#data.isCounting && this.#data.size > 0) {
      this.#data.compacted = this.#data.applied;
    }
    this.#data.isCounting = isCounting;
    this.hasOwners = this.#state.level >= SHARING_FORMAT_LEVEL;
    this.keepsTypes = hasFeature(this.#state, "keptTypes");
    if (this.hasOwners) this.#data.requests.separateCallers();
  }

  #followQuota(): void {
    this.quotas = memberQuotas(this.#state);
    const all = [...this.quotas.values()];
    this.quotaBytes = Math.min(...all.map(({ bytes }) => bytes));
    this.keyQuotaBytes = Math.min(...all.map(({ keyBytes = Infinity }) => keyBytes));
    this.prefixQuotas.follow(this.#state);
    const keyBytes = hasFeature(this.#state, "memoryBudget") ? this.keyQuotaBytes : Infinity;
    this.#data.leases.pool.max = leasesMaxFor(keyBytes);
    this.#data.requests.setBytesMax(requestsBytesMaxFor(keyBytes));
  }

  /** The position of the first check that fails, or -1. */
  #firstFailed(checks: readonly Check[], values: NeededValues): number {
    return checks.findIndex((check) => !this.#holds(check, values));
  }

  #holds(check: Check, values: NeededValues): boolean {
    this.work++;
    if (check.kind === "value") {
      const stored = this.#data.find(check.key);
      return stored?.length === check.value.length &&
        (bytesEqual(values.get(stored), check.value) || values.isLacking);
    }
    const revision = this.#revisionOf(check);
    return check.kind === "exists" ? revision > 0 : revision === check.revision;
  }

  #revisionOf(check: Check): number {
    const found = check.kind === "record"
      ? this.#data.records.get(check.of, check.name)
      : this.#data.find(check.key);
    return found?.revision ?? 0;
  }

  /** Applies a mutation. Returns whether its target existed, or whether any item expired. */
  #mutate(mutation: Mutation): boolean {
    const { records } = this.#data;
    switch (mutation.kind) {
      case "put": {
        const { key, value, contentType, lifetime } = mutation;
        this.work += 1 + value.length / BYTES_PER_WORK;
        this.writtenBytes += value.length;
        const expiresMs = expiryTimeMs(lifetime, this.#data.timeMs);
        const [revision, lease] = [this.#data.applied, leaseIdOfLifetime(lifetime)];
        return this.#data.put(key, { value, contentType, revision, expiresMs, lease });
      }
      case "delete":
        this.work++;
        return this.#data.delete(mutation.key);
      case "expire": {
        if (this.timeSetting.move !== null) {
          this.work += mutation.countMax;
          this.timeSetting = shiftItemExpiryTimes(
            this.#data,
            this.timeSetting,
            mutation.countMax,
          );
          return false;
        }
        const keys = this.#data.expiries.due(this.#data.timeMs, mutation.countMax);
        this.work += keys.length;
        this.cause = "expiry";
        for (const key of keys) this.#data.delete(key);
        this.cause = undefined;
        return keys.length > 0;
      }
      case "setRecord": {
        const { of: kind, name, body } = mutation;
        records.version = this.#data.applied;
        return records.set({ kind, name, body: body.slice(), revision: this.#data.applied });
      }
      case "deleteRecord":
        return records.delete(mutation.of, mutation.name, this.#data.applied);
    }
  }
}

export function outcomeOf({ outcome }: StoredRequest): OriginalOutcome {
  const decoded = decodeOriginalOutcome(outcome);
  assert(decoded.ok, "a remembered request has a valid outcome");
  return decoded.value;
}
