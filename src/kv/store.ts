/**
 * The state machine: applies the commands in the log to the replicated data.
 *
 * Invariants:
 * - S1 the state after entry n depends only on the entries 1 to n.
 * - S2 `applied` increases by one per entry. The revision of an item is the index of the entry that
 *   wrote it.
 * - S3 a command is applied completely or not at all.
 * - S4 `timeMs` never decreases, even when the leaders' clocks differ, except by a correction.
 */

import {
  assert,
  bytesEqual,
  ByteWriter,
  compareBytes,
  EMPTY,
  err,
  type Hash,
  invariant,
  limits,
  ok,
  type Pool,
  type Result,
  utf8,
} from "../base/mod.ts";
import { isStep } from "./commands/action_codec.ts";
import {
  decodeCommand,
  decodeOriginalOutcome,
  type IdempotentRequest,
  type TimestampedCommand,
  WRITE_COMMAND_TAG,
  writeOutcome,
} from "./commands/command.ts";
import { ReplicatedData } from "./data.ts";
import { TransactionDraft } from "./commands/draft.ts";
import { expiryTimeMs } from "./items/expiries.ts";
import { type Cursor, History } from "./history/history.ts";
import type { SnapshotData } from "./snapshot_data.ts";
import { leaseIdOfLifetime, type Leases } from "./items/leases.ts";
import { ETCD_API_FORMAT_LEVEL, SHARING_FORMAT_LEVEL, storedFormatLevel } from "./level.ts";
import { planActionStep } from "./commands/action.ts";
import { type RevisionView, RevisionViews } from "./history/revision_view.ts";
import {
  exceedsQuota,
  itemQuotaBytes,
  type MemberQuotas,
  memberQuotas,
  putBytesMax,
  QUOTA_FORMAT_LEVEL,
} from "./quota.ts";
import type { StoredRequest } from "./request_queue.ts";
import { PrefixQuotas } from "./prefix_quotas.ts";
import { rangesDeletedBy } from "./commands/deleted_ranges.ts";
import { leasesNamedBy } from "./commands/named_leases.ts";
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
  Check,
  Command,
  CommandRefusalReason,
  Item,
  KeyMutation,
  KeyRange,
  KeyValue,
  Lease,
  LeaseId,
  Mutation,
  OriginalOutcome,
  Outcome,
  RecordKind,
  Revision,
  Sender,
  StateRecord,
  Transaction,
  Write,
} from "./types.ts";
import type { PointInTimeView } from "./items/views.ts";

/** In `KvState.work`, reading or writing this many bytes counts like accessing one item. */
const BYTES_PER_WORK = 4096;
const UNCHECKED = { kind: "refused", reason: "leaseUnchecked" } as const;
const NO_LEASES = ok({ kind: "leases", leases: [] } as const);

export class KvState {
  readonly history: History;
  readonly #data: ReplicatedData;
  /** A buffer that is reused to encode outcomes, which are copied from it immediately. */
  readonly #outcomeWriter = new ByteWriter();
  readonly #revisionViews: RevisionViews;
  readonly #prefixQuotas: PrefixQuotas;
  #work = 0;
  #quotas: MemberQuotas = new Map();
  #quotaBytes = Infinity;
  /** Whether the format level has owners of leases, and room for locks beyond the quota. */
  #hasOwners = false;
  #timeSetting: TimeCorrectionState;
  /** The number of changes in the history for the entry at `applied`. */
  #changesOfEntry = 0;

  /** Pass `data` to start from a loaded snapshot. By default the state is empty. */
  constructor(hash: Hash, data = new ReplicatedData(hash)) {
    this.#data = data;
    this.history = new History(data.applied);
    this.#revisionViews = new RevisionViews(data, this.history);
    data.isCounting = this.level >= ETCD_API_FORMAT_LEVEL;
    this.#prefixQuotas = new PrefixQuotas(data);
    this.#followLevel();
    this.#followQuota();
    this.#timeSetting = storedTimeCorrectionState(this);
    data.onChange = (item, previous) => {
      const at = { revision: data.applied, position: this.#changesOfEntry++ };
      this.#prefixQuotas.changed(item, previous);
      this.history.add(at, item, previous);
      this.#revisionViews.dropStaleIndex();
    };
  }

  // --- Reading ----------------------------------------------------------------------------------

  /** The index of the last applied entry. */
  get applied(): number {
    return this.#data.applied;
  }

  /** Cluster time, the replicated clock: the highest timestamp of a command, plus corrections. */
  get timeMs(): number {
    return this.#data.timeMs;
  }

  get timeSetting(): TimeCorrectionState {
    return this.#timeSetting;
  }

  /** The cluster's format level: the version of the format of its log, files and messages. */
  get level(): number {
    return storedFormatLevel(this.#data.records);
  }

  /** The number of items. */
  get size(): number {
    return this.#data.size;
  }

  /**
   * The work done for all entries so far: one unit per item accessed, and per 4 KiB read or
   * written. The length of an entry says nothing about its cost, so the applier uses this to decide
   * when to pause.
   */
  get work(): number {
    return this.#work;
  }

  /** The memory for the bytes of items, of which up to a fifth may be deleted data. */
  get sizeBytes(): number {
    return this.#data.items.sizeBytes;
  }

  /** The memory for old items that snapshots, backups and watches have yet to read. */
  get viewBytes(): number {
    return this.#data.views.keptBytes;
  }

  /** The part of `sizeBytes` that no present item takes. */
  get unusedBytes(): number {
    return this.#data.items.unusedBytes;
  }

  /** The bytes that the items count towards the quota. */
  get usedBytes(): number {
    return this.#data.usedBytes;
  }

  /** The quota in bytes, or Infinity. Commands that would exceed it are refused. */
  get quotaBytes(): number {
    return this.#quotaBytes;
  }

  /** The quota that each member has announced. `quotaBytes` is the smallest of them. */
  get quotas(): MemberQuotas {
    return this.#quotas;
  }

  get prefixQuotas(): Pick<PrefixQuotas, "all" | "covering"> {
    return this.#prefixQuotas;
  }

  /** The pools that are part of the replicated state. */
  get pools(): readonly Pool[] {
    const { leases, requests } = this.#data;
    return [leases.pool, requests.counts, requests.bytes];
  }

  /** The approximate memory of leases, records and requests, which the quota leaves out. */
  get uncountedBytes(): number {
    const { leases, records, requests } = this.#data;
    return leases.sizeBytes + records.sizeBytes + requests.sizeBytes;
  }

  /** Trims the history to its limit, which the newest entry may have exceeded. */
  tidyHistory(): void {
    this.history.tidy();
    this.#revisionViews.dropStaleIndex();
  }

  clearHistory(): void {
    this.history.clear();
    this.#revisionViews.dropStaleIndex();
  }

  /** The position in the history after all changes. */
  get now(): Cursor {
    return { revision: this.applied, position: Infinity };
  }

  get(key: Uint8Array): Item | undefined {
    return this.#data.get(key)?.itemAlone;
  }

  /** The items as of `revision`, unless the history has dropped it or is still indexing changes. */
  at(revision: Revision): RevisionView | "forgotten" | "indexing" {
    assert(revision <= this.applied, "a revision of the past");
    return this.#revisionViews.at(revision);
  }

  /** Clients of etcd's API cannot read or watch revisions before this one. */
  get compacted(): Revision {
    return this.#data.compacted;
  }

  get leases(): Pick<Leases, "size" | "get" | "keys" | "itemCount" | "due" | "frozen" | "pool"> {
    return this.#data.leases;
  }

  /** When the next item expires, in cluster time; Infinity when none does. */
  get nextExpiryMs(): number {
    return this.#data.expiries.nextMs;
  }

  record(kind: RecordKind, name: string): StateRecord | undefined {
    return this.#data.records.get(kind, name);
  }

  /** All records of one kind, ordered by name. */
  records(kind: RecordKind): StateRecord[] {
    return this.#data.records.of(kind);
  }

  /**
   * The index at which records last changed, or else that of the loaded snapshot. Callers compare
   * it to find out whether their caches of records are still valid.
   */
  get recordsVersion(): number {
    return this.#data.records.version;
  }

  /** An upper bound for the log index of the last deletion of a record. Nodes may differ in it. */
  get recordDeletedAt(): number {
    return this.#data.records.deletedAt;
  }

  /** The outcome of the request `name` (caller and idempotency key), if it is remembered. */
  request(
    name: string,
  ): { readonly outcome: OriginalOutcome; readonly timeMs: number } | undefined {
    const kept = this.#data.requests.get(utf8(name));
    return kept && { outcome: outcomeOf(kept), timeMs: kept.timeMs };
  }

  /** Up to which time the requests of the caller in `name` may be forgotten; 0 if none was. */
  requestsForgottenMs(name: string): number {
    return this.#data.requests.forgottenMsOf(utf8(name));
  }

  /** A checksum of the state in 16 hexadecimal digits, equal on all nodes at the same index. */
  digest(): string {
    return this.#data.digest();
  }

  /** Freezes the present state for a snapshot. Nothing is copied until an item changes. */
  freeze(): SnapshotData {
    return this.#data.freeze();
  }

  /** The items as they are now. Later changes do not affect the view, which must be closed. */
  view(): PointInTimeView {
    return this.#data.views.open(this.applied);
  }

  /**
   * The items in `range`, in ascending or descending order of their keys. Read them without
   * awaiting, because the iterator follows later changes.
   */
  *items(range: KeyRange, reverse: boolean): Generator<[key: Uint8Array, item: Item]> {
    for (const { key, item } of this.#data.items.range(range, reverse)) yield [key, item];
  }

  count(range: KeyRange): number {
    return this.#data.items.count(range);
  }

  get clearsRanges(): boolean {
    return this.#hasOwners;
  }

  /** Continues a checksum of items, which is equal on all nodes, from the result `seed`. */
  itemChecksum({ key, item }: KeyValue, seed: number): number {
    const { crc32 } = this.#data.hash;
    const numbers = utf8(`${key.length} ${item.revision} ${item.version} ${item.lease}`);
    return crc32(item.value, crc32(key, crc32(numbers, seed)));
  }

  // --- Applying ---------------------------------------------------------------------------------

  /** Whether this command may delete a large range. The time of all others is bounded. */
  mayTakeLong(payload: Uint8Array): boolean {
    if (this.size <= limits.transactionItemsMax || payload[0] === WRITE_COMMAND_TAG) return false;
    const command = decodeCommand(payload);
    return command.ok && rangesDeletedBy(command.value)
      .some((range) => this.#data.items.count(range) > limits.transactionItemsMax);
  }

  /** Applies the command of the entry at `index`. */
  apply(index: number, payload: Uint8Array): Outcome {
    const command = decodeCommand(payload);
    // Commands are checked before they enter the log, so an undecodable one means that the log is
    // damaged or from a newer version.
    invariant("S1", command.ok, () => `unreadable command at ${index}`);
    this.#advance(index);
    const timeMs = command.value.timeMs + this.#timeSetting.correctionMs;
    this.#data.timeMs = Math.max(this.#data.timeMs, timeMs);
    const { named } = command.value;
    if (named !== undefined) return this.#executeOnce(command.value, named);
    return this.#namesUncheckedLease(command.value) ? UNCHECKED : this.#execute(command.value);
  }

  /**
   * Takes the size of the log that is still to be applied, as at a start. Entries are then applied
   * faster, with the same result: sorting of keys is deferred, and history may be skipped.
   */
  expect(bytes: number): void {
    this.#data.items.deferOrder(bytes > 0);
    this.history.expect(bytes);
  }

  /** Advances past the log entry at `index`, which is not a command. */
  applyOther(index: number): void {
    this.#advance(index);
  }

  #advance(index: number): void {
    invariant("S2", index === this.applied + 1, () => `entry ${index} after ${this.applied}`);
    this.#data.applied = index;
    this.#changesOfEntry = 0;
  }

  /** Executes a command with an idempotency key. A repetition only gets the first outcome. */
  #executeOnce(command: TimestampedCommand, { name, plain }: IdempotentRequest): Outcome {
    const { requests } = this.#data;
    requests.forgetUntil(this.timeMs - recentClockJumpsTotalMs(this.#timeSetting, this.timeMs));
    const proof = requests.proofOf(plain);
    const kept = requests.get(name);
    if (kept !== undefined) {
      return kept.proof === proof
        ? { kind: "repeated", first: outcomeOf(kept) }
        : { kind: "requestReused" };
    }
    // This refusal is not remembered, because the node checks the lease and sends the command again.
    if (this.#namesUncheckedLease(command)) return UNCHECKED;
    const result = this.#execute(command);
    const outcome = writeOutcome(this.#outcomeWriter.reset(), result).view();
    requests.add(name, { proof, outcome, timeMs: this.timeMs });
    return result;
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

  #execute(command: Command): OriginalOutcome {
    if ("mutations" in command) return this.#write(command);
    if (!("action" in command)) return this.#transact(command);
    const result = this.#data.isCounting
      ? this.#act(command.action, command.sender)
      : err("levelTooLow" as const);
    return result.ok
      ? { kind: "actionApplied", revision: this.applied, result: result.value }
      : { kind: "refused", reason: result.error };
  }

  #write({ checks, mutations }: Write): OriginalOutcome {
    const check = this.#firstFailed(checks);
    if (check >= 0) {
      return { kind: "checkFailed", check, revision: this.#revisionOf(checks[check] as Check) };
    }
    if (!this.#data.records.hasRoomFor(mutations)) return { kind: "recordsFull" };
    const reason = this.#checkLimits(mutations);
    if (reason !== null) return { kind: "refused", reason };
    const existed = mutations.map((one) => this.#mutate(one));
    if (this.recordsVersion === this.applied) {
      this.#followLevel();
      this.#followQuota();
      this.#timeSetting = applyTimeCorrection(this.#data, storedTimeCorrectionState(this));
    }
    return { kind: "writeApplied", revision: this.applied, existed };
  }

  /** Plans all steps before changing anything, so that all or none apply (invariant S3). */
  #transact({ checks, steps, elseSteps }: Transaction): OriginalOutcome {
    const check = this.#firstFailed(checks);
    const isElse = check >= 0;
    const taken = isElse ? elseSteps : steps;
    const draft = new TransactionDraft(this, this.applied);
    const results = planSteps(taken, draft);
    this.#countPlanning(draft);
    if (!results.ok) return { kind: "stepFailed", isElse, ...results.error };
    const reason = this.#commit(draft);
    if (reason !== null) return { kind: "refused", reason };
    const failedCheck = isElse ? check : null;
    return {
      kind: "transactionApplied",
      revision: this.applied,
      failedCheck,
      results: results.value,
    };
  }

  #countPlanning({ cost }: TransactionDraft): void {
    this.#work += cost.items + cost.bytes / BYTES_PER_WORK;
  }

  /** Applies a draft's mutations, or none if they break a lease's limits or the quota. */
  #commit({ mutations, cleared }: TransactionDraft): CommandRefusalReason | null {
    const counted = cleared
      ? [...this.#deletesToOffset(mutations, cleared), ...mutations]
      : mutations;
    const reason = this.#checkLimits(counted);
    if (reason !== null) return reason;
    if (cleared !== null) this.#work += this.#data.deleteRange(cleared);
    for (const mutation of mutations) this.#mutate(mutation);
    return null;
  }

  /**
   * As many deletes in `cleared` as free the room for the puts, in the cluster and under each prefix
   * with a quota. All of them could be too many to list.
   */
  *#deletesToOffset(mutations: readonly Mutation[], cleared: KeyRange): Iterable<Mutation> {
    const needed = new Map<Uint8Array, number>();
    for (const put of mutations.filter(({ kind }) => kind === "put") as KeyMutation[]) {
      for (
        const prefix of [
          EMPTY,
          ...this.#prefixQuotas.covering(put.key).map((one) => one.prefix),
        ]
      ) {
        needed.set(prefix, (needed.get(prefix) ?? 0) + putBytesMax([put]));
      }
    }
    for (let [prefix, bytes] of needed) {
      const start = compareBytes(prefix, cleared.start) > 0 ? prefix : cleared.start;
      for (const item of this.#data.items.range({ start, end: cleared.end }, false)) {
        if (bytes <= 0 || !bytesEqual(item.key.subarray(0, prefix.length), prefix)) break;
        bytes -= itemQuotaBytes(item);
        yield { kind: "delete", key: item.key };
      }
    }
  }

  #checkLimits(mutations: readonly Mutation[]): CommandRefusalReason | null {
    const { leases } = this.#data;
    const quota = { quotaBytes: this.#quotaBytes, leases: this.#hasOwners ? leases : null };
    return leases.checkPuts(mutations) ??
      (this.#prefixQuotas.areExceededBy(mutations) ? "prefixQuotaExceeded" : null) ??
      (exceedsQuota(this.#data, mutations, quota) ? "quotaExceeded" : null);
  }

  #act(action: Action, sender?: Sender): Result<ActionResult, CommandRefusalReason> {
    if (isStep(action)) return this.#applyStep(action);
    const { leases } = this.#data;
    this.#work += "ids" in action ? action.ids.length : 1;
    switch (action.kind) {
      case "grant": {
        if (leases.get(action.id) !== undefined) return err("leaseExists");
        const fits = sender
          ? leases.pool.fits(sender.account, 1, sender)
          : leases.size < limits.leasesMax;
        if (!fits) {
          leases.pool.countRefusal();
          return err("leasesFull");
        }
        const id = action.id || leases.unusedId(this.applied);
        const owned = sender && { owner: { account: sender.account, revision: this.applied } };
        const lease = this.#startLease({ id, ttlMs: action.ttlMs, ...owned });
        return ok({ kind: "leases", leases: [lease] });
      }
      case "renew": {
        const found = action.ids.flatMap((id) => leases.get(id) ?? []);
        return ok({ kind: "leases", leases: found.map((lease) => this.#startLease(lease)) });
      }
      case "revoke": {
        if (leases.get(action.id) === undefined) return err("leaseMissing");
        const isNewer = (key: Uint8Array) => (this.#data.get(key)?.revision ?? 0) > action.asOf;
        const isChecked = action.asOf < this.applied;
        if (isChecked && leases.keys(action.id).some(isNewer)) return err("leaseChanged");
        this.#endLease(action.id);
        return NO_LEASES;
      }
      case "expireLeases":
        for (const id of action.ids) {
          if ((leases.get(id)?.expiresMs ?? Infinity) <= this.timeMs) this.#endLease(id);
        }
        return NO_LEASES;
      case "revokeLeases":
        for (const id of action.ids) {
          if ((leases.get(id)?.owner?.revision ?? Infinity) <= action.asOf) this.#endLease(id);
        }
        return NO_LEASES;
      case "compact":
        if (action.revision <= this.compacted) return err("compacted");
        if (action.revision >= this.applied) return err("futureRevision");
        this.#data.compacted = action.revision;
        this.history.release(action.revision);
        this.#revisionViews.dropStaleIndex();
        return NO_LEASES;
    }
  }

  #applyStep(step: ActionStep): Result<ActionResult, CommandRefusalReason> {
    this.history.extend();
    const draft = new TransactionDraft(this, this.applied);
    const result = planActionStep(step, draft);
    this.#countPlanning(draft);
    const reason = result.ok ? this.#commit(draft) : null;
    return reason === null ? result : err(reason);
  }

  /** Starts the time to live of a lease. The result has no owner, as outcomes do not encode one. */
  #startLease({ id, ttlMs, owner }: Omit<Lease, "expiresMs">): Lease {
    const lease = { id, ttlMs, expiresMs: expiryTimeMs({ afterMs: ttlMs }, this.timeMs) };
    this.#data.leases.set(owner ? { ...lease, owner } : lease);
    return lease;
  }

  #endLease(id: LeaseId): void {
    for (const key of this.#data.leases.keys(id).toArray()) this.#mutate({ kind: "delete", key });
    this.#data.leases.delete(id);
  }

  /**
   * Starts to count the versions of items once the format level allows it. Earlier revisions would
   * show wrong versions, so they are marked as compacted, unless the cluster is still empty.
   */
  #followLevel(): void {
    const isCounting = this.level >= ETCD_API_FORMAT_LEVEL;
    if (isCounting && !this.#data.isCounting && this.size > 0) this.#data.compacted = this.applied;
    this.#data.isCounting = isCounting;
    this.#hasOwners = this.level >= SHARING_FORMAT_LEVEL;
    if (this.#hasOwners) this.#data.requests.separateCallers();
  }

  #followQuota(): void {
    this.#quotas = this.level < QUOTA_FORMAT_LEVEL ? new Map() : memberQuotas(this);
    this.#quotaBytes = Math.min(...this.#quotas.values());
    this.#prefixQuotas.follow(this);
  }

  /** The position of the first check that fails, or -1. */
  #firstFailed(checks: readonly Check[]): number {
    return checks.findIndex((check) => !this.#holds(check));
  }

  #holds(check: Check): boolean {
    this.#work++;
    if (check.kind === "value") {
      const value = this.#data.get(check.key)?.value;
      return value !== undefined && bytesEqual(value, check.value);
    }
    const revision = this.#revisionOf(check);
    return check.kind === "exists" ? revision > 0 : revision === check.revision;
  }

  #revisionOf(check: Check): number {
    const found = check.kind === "record"
      ? this.#data.records.get(check.of, check.name)
      : this.#data.get(check.key);
    return found?.revision ?? 0;
  }

  /** Applies a mutation. Returns whether its target existed, or whether any item expired. */
  #mutate(mutation: Mutation): boolean {
    const { records } = this.#data;
    switch (mutation.kind) {
      case "put": {
        const { key, value, contentType, lifetime } = mutation;
        this.#work += 1 + value.length / BYTES_PER_WORK;
        const expiresMs = expiryTimeMs(lifetime, this.timeMs);
        const [revision, lease] = [this.applied, leaseIdOfLifetime(lifetime)];
        return this.#data.put(key, { value, contentType, revision, expiresMs, lease });
      }
      case "delete":
        this.#work++;
        return this.#data.delete(mutation.key);
      case "expire": {
        if (this.#timeSetting.move !== null) {
          this.#work += mutation.countMax;
          this.#timeSetting = shiftItemExpiryTimes(
            this.#data,
            this.#timeSetting,
            mutation.countMax,
          );
          return false;
        }
        const keys = this.#data.expiries.due(this.timeMs, mutation.countMax);
        this.#work += keys.length;
        for (const key of keys) this.#data.delete(key);
        return keys.length > 0;
      }
      case "setRecord": {
        const { of: kind, name, body } = mutation;
        records.version = this.applied;
        return records.set({ kind, name, body: body.slice(), revision: this.applied });
      }
      case "deleteRecord":
        return records.delete(mutation.of, mutation.name, this.applied);
    }
  }
}

function outcomeOf({ outcome }: StoredRequest): OriginalOutcome {
  const decoded = decodeOriginalOutcome(outcome);
  assert(decoded.ok, "a remembered request has a valid outcome");
  return decoded.value;
}
