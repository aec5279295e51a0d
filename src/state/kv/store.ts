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
  andThen,
  assert,
  bytesEqual,
  ByteWriter,
  compareBytes,
  EMPTY,
  err,
  type Hash,
  invariant,
  limits,
  type MaybePromise,
  ok,
  type Pool,
  type Result,
  utf8,
} from "../../base/mod.ts";
import {
  ETCD_API_FORMAT_LEVEL,
  FORMER_BYTES_MAX,
  KEPT_TYPES_FORMAT_LEVEL,
  QUOTA_FORMAT_LEVEL,
  SHARING_FORMAT_LEVEL,
} from "../../model/mod.ts";
import type { Unreadable, ValueStore } from "../values/mod.ts";
import { isStep } from "./commands/action_codec.ts";
import {
  decodeCommand,
  decodeOriginalOutcome,
  type IdempotentRequest,
  isEncodedWrite,
  type TimestampedCommand,
  writeOutcome,
} from "./commands/command.ts";
import { keysReadBy, leasesNamedBy, rangesDeletedBy } from "./commands/footprint.ts";
import { ReplicatedData } from "./data.ts";
import { type PlannedEntry, TransactionDraft } from "./commands/draft.ts";
import { NeededValues } from "./commands/needed_values.ts";
import { withKeptType } from "./commands/put_types.ts";
import { applyErasure, ERASURE } from "./erasure.ts";
import { expiryTimeMs } from "./items/expiries.ts";
import type { Cursor } from "./history/change_block.ts";
import { ChangeReader } from "./history/change_reader.ts";
import { type FrozenHistory, History } from "./history/history.ts";
import { withValue } from "./items/items.ts";
import type { StateFiles } from "./items/state_files.ts";
import { PLACED_ITEM_BYTES_MAX, type SnapshotData } from "./snapshot_data.ts";
import { leaseIdOfLifetime, type Leases } from "./items/leases.ts";
import { storedFormatLevel } from "./level.ts";
import { planActionStep } from "./commands/action.ts";
import { Backfill, type BackfillOptions } from "./history/backfill.ts";
import { RevisionView } from "./history/revision_view.ts";
import {
  exceedsKeyQuota,
  exceedsQuota,
  itemQuotaBytes,
  type MemberQuotas,
  memberQuotas,
  putBytesMax,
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
  StoredItem,
  Transaction,
  Write,
} from "./types.ts";
import { FormerHistory } from "./history/former.ts";

/** Carries out a command that was planned. */
type Plan = () => OriginalOutcome;

/** In `KvState.work`, reading or writing this many bytes counts like accessing one item. */
const BYTES_PER_WORK = 4096;
/** What a checkpoint needs to name one block of the history. */
const HISTORY_BLOCK_BYTES = 48;
const NO_PLAN: Plan = () => assert(false, "a repeated request is not executed") as never;
const UNCHECKED = { kind: "refused", reason: "leaseUnchecked" } as const;
const NO_LEASES = ok({ kind: "leases", leases: [] } as const);

export class KvState {
  readonly history: History;
  readonly changes: ChangeReader;
  readonly #data: ReplicatedData;
  /** A buffer that is reused to encode outcomes, which are copied from it immediately. */
  readonly #outcomeWriter = new ByteWriter();
  readonly #prefixQuotas: PrefixQuotas;
  #work = 0;
  #writtenBytes = 0;
  #quotas: MemberQuotas = new Map();
  #quotaBytes = Infinity;
  #keyQuotaBytes = Infinity;
  /** Whether the format level has owners of leases, and room for locks beyond the quota. */
  #hasOwners = false;
  #keepsTypes = false;
  #timeSetting: TimeCorrectionState;
  #changesOfEntry = 0;
  /** Who or what makes the changes of the entry that is being applied. */
  #author: string | undefined;
  #cause: Attribution["cause"];

  /** An empty state whose values are in `values`. */
  static empty(hash: Hash, values: ValueStore): KvState {
    return new KvState(hash, new ReplicatedData(hash, values));
  }

  /**
   * Pass `data`, and `history` if there is one, to start from a loaded snapshot. By default the
   * state is empty, and keeps its values in memory.
   */
  constructor(hash: Hash, data = new ReplicatedData(hash), history?: FrozenHistory) {
    this.#data = data;
    history ??= { floor: data.applied, floorTimeMs: data.timeMs, blocks: [] };
    this.history = new History(data, history);
    this.history.dropUntil(data.files.deletedUntil);
    this.changes = new ChangeReader(this.history, data.files.store);
    data.isCounting = this.level >= ETCD_API_FORMAT_LEVEL;
    this.#prefixQuotas = new PrefixQuotas(data);
    this.#followLevel();
    this.#followQuota();
    this.#timeSetting = storedTimeCorrectionState(this);
    data.onChange = (item, previous) => {
      const { applied: revision, timeMs } = data;
      const [position, { key }] = [this.#changesOfEntry++, (item ?? previous) as StoredItem];
      this.#prefixQuotas.changed(item, previous);
      const [author, cause] = [this.#author, this.#cause];
      this.history.add({ revision, position, timeMs, key, item, previous, author, cause });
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

  /** The number of items that the last entry has written or deleted. */
  get changesOfEntry(): number {
    return this.#changesOfEntry;
  }

  /** The length of all values that entries have written so far. */
  get writtenBytes(): number {
    return this.#writtenBytes;
  }

  /** The memory for keys and content types, of which up to a fifth may be deleted ones. */
  get sizeBytes(): number {
    return this.#data.items.sizeBytes;
  }

  /** The memory for the table of items and its indexes. */
  get tableBytes(): number {
    return this.#data.items.tableBytes;
  }

  /** The size of all keys, content types and values. */
  get dataBytes(): number {
    return this.sizeBytes - this.unusedBytes + this.files.liveBytes;
  }

  /** About the size of a checkpoint. */
  get checkpointBytes(): number {
    const itemBytes = this.sizeBytes - this.unusedBytes + PLACED_ITEM_BYTES_MAX * this.size;
    return itemBytes + this.incrementBytes;
  }

  /** About the size of an increment, which is a checkpoint without the items. */
  get incrementBytes(): number {
    return this.uncountedBytes + HISTORY_BLOCK_BYTES * this.history.blocks.length;
  }

  /** The memory for old items that snapshots and backups need. */
  get viewBytes(): number {
    return this.#data.views.keptBytes;
  }

  get values(): ValueStore {
    return this.#data.files.store;
  }

  get files(): Pick<
    StateFiles,
    | "liveBytes"
    | "historyBytes"
    | "wasteBytes"
    | "uses"
    | "live"
    | "nextToClean"
    | "sealIfWasteful"
    | "sealAll"
    | "fileBytes"
    | "copiedBytesMax"
    | "lastUse"
    | "neededUntil"
  > {
    return this.#data.files;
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

  /** The bytes that the items count towards the quota for keys, and that quota or Infinity. */
  get usedKeyBytes(): number {
    return this.#data.usedKeyBytes;
  }

  get keyQuotaBytes(): number {
    return this.#keyQuotaBytes;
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

  /** The position in the history after all changes. */
  get now(): Cursor {
    return { revision: this.applied, position: Infinity };
  }

  find(key: Uint8Array): StoredItem | undefined {
    return this.#data.find(key);
  }

  /** Reads the values of `items`, which must have been found in this turn of the event loop. */
  load(items: readonly StoredItem[]): MaybePromise<Result<KeyValue[], Unreadable>> {
    return andThen(this.values.get(items), (read) => {
      if (!read.ok) return read;
      const valueAt = (at: number) => read.value[at] as Uint8Array;
      return ok(items.map((one, at) => ({ key: one.key, item: withValue(one, valueAt(at)) })));
    });
  }

  /** The items as of `revision`, for as long as the history reaches back that far. */
  at(revision: Revision): RevisionView {
    assert(revision <= this.applied, "a revision of the past");
    return new RevisionView(revision, this.#data, this.history);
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
    return this.#data.freeze(this.history.freeze());
  }

  /** Like `freeze`, but for an increment. */
  freezeIncrement(): SnapshotData {
    return this.#data.freeze(this.history.freeze(), { hasItems: false });
  }

  /**
   * The items in `range`, in ascending or descending order of their keys. Read them without
   * awaiting, because the iterator follows later changes.
   */
  range(range: KeyRange, reverse: boolean): Generator<StoredItem> {
    return this.#data.items.range(range, reverse);
  }

  count(range: KeyRange): number {
    return this.#data.items.count(range);
  }

  get keepsTypes(): boolean {
    return this.#keepsTypes;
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

  // --- Files, which are not replicated ----------------------------------------------------------

  /** Drops old history, and releases files that are no longer needed. */
  tidy(clusterTimeMs: number, ageMsOf?: (timeMs: number) => number): void {
    this.history.tidy(clusterTimeMs, ageMsOf);
  }

  /** The items whose values are in `file`, with a null after each step of the search. */
  itemsIn(file: number): Generator<StoredItem | null> {
    return this.#data.items.inFile(file);
  }

  /** Moves the value of `stored` to the newest file, unless the item has changed since. */
  moveValue(stored: StoredItem, value: Uint8Array): void {
    this.#data.moveValue(stored, value);
  }

  /** Removes an item whose value is lost. Only a recovery may, because no log entry says so. */
  discard(key: Uint8Array): void {
    this.#data.delete(key);
  }

  /** Begins to add older changes to the history. */
  backfill(options: BackfillOptions): Backfill {
    const at = (revision: Revision) => this.at(revision);
    return new Backfill({ history: this.history, files: this.#data.files, at }, options);
  }

  /** Keeps the history readable after `close`, without the memory of the items. */
  keepHistory(): FormerHistory {
    const frozen = this.history.freeze();
    const files = this.#data.files.neededAfter(frozen.floor);
    return new FormerHistory(this.#data.hash, this.values, {
      ...frozen,
      applied: this.applied,
      files,
    });
  }

  get isClosed(): boolean {
    return this.history.floor === Infinity;
  }

  /** Releases the value files, because another state has replaced this one. */
  close(): void {
    this.history.dropUntil(Infinity);
    this.history.index.clear();
    this.#data.files.close();
  }

  // --- Applying ---------------------------------------------------------------------------------

  /**
   * Whether this command may delete a large range, with more than `share` of all items. The time of
   * all other commands is bounded.
   */
  mayTakeLong(payload: Uint8Array, share = 0): boolean {
    const countMax = Math.max(limits.transactionItemsMax, share * this.size);
    if (this.size <= countMax || isEncodedWrite(payload)) return false;
    const command = decodeCommand(payload);
    return command.ok && rangesDeletedBy(command.value)
      .some((range) => this.#data.items.count(range) > countMax);
  }

  /** The cluster time that a command would have if it were applied next. */
  timeOf(payload: Uint8Array): number {
    const command = decodeCommand(payload);
    return command.ok ? this.#timeOf(command.value) : this.timeMs;
  }

  #timeOf(command: TimestampedCommand): number {
    return Math.max(this.timeMs, command.timeMs + this.#timeSetting.correctionMs);
  }

  /** A place for the stored values that one command needs. */
  neededValues(): NeededValues {
    return new NeededValues(this.values);
  }

  /**
   * Applies the command of the entry at `index`. If it needs values that are not at hand, nothing
   * changes and the result is null; then load `values`, and pass them again.
   */
  apply(index: number, payload: Uint8Array, values = this.neededValues()): Outcome | null {
    const decoded = decodeCommand(payload);
    // Commands are checked before they enter the log, so an undecodable one means that the log is
    // damaged or from a newer version.
    invariant("S1", decoded.ok, () => `unreadable command at ${index}`);
    const command = decoded.value;
    const timeMs = this.#timeOf(command);
    values.begin();
    // A repeated request only gets its first outcome, so it must not wait for values.
    const isRepeated = command.named !== undefined &&
      this.#data.requests.keeps(command.named.name, this.#requestTimeMs(timeMs));
    const execute = isRepeated ? NO_PLAN : this.#plan(command, { revision: index, timeMs, values });
    if (values.isLacking) return null;
    this.#advance(index);
    this.#data.timeMs = timeMs;
    this.#author = command.author;
    if (command.named !== undefined) return this.#executeOnce(command, command.named, execute);
    return this.#namesUncheckedLease(command) ? UNCHECKED : execute();
  }

  /**
   * Reads the values that `command` may need, so that applying it neither waits for them nor finds
   * them lost. Earlier entries may still change its branch, so single keys are read for all
   * branches. Ranges are too with `isThorough`, which may read far more than the command will.
   * The result is a promise only if something has to be waited for, and only then can it fail.
   */
  prefetch(command: Command, { isThorough = false } = {}): MaybePromise<Result<void, Unreadable>> {
    const keys = keysReadBy(command, this);
    if (keys.length === 0) return ok();
    const { request } = command;
    const timeMs = this.#requestTimeMs(this.timeMs);
    if (request !== undefined && this.#data.requests.keeps(utf8(request), timeMs)) return ok();
    const ranges = keys.filter((one) => "end" in one);
    const inRanges = (isThorough ? ranges : []).values().flatMap((one) => this.range(one, false));
    const lacking = keys.flatMap((one) => "end" in one ? [] : this.find(one) ?? [])
      .concat(inRanges.take(limits.transactionItemsMax).toArray())
      .filter((stored) => this.values.readNow(stored) === undefined)
      .map((stored) => ({ ...stored, keptBytesMax: 0 }));
    return andThen(
      lacking.length === 0 ? ok([]) : this.values.readAll(lacking, "client"),
      (read) => {
        if (!read.ok) return read;
        return ranges.length === 0 ? ok() : this.#prefetchPlan(command, this.neededValues());
      },
    );
  }

  /** Whether the key of an unreadable value has been written again or deleted. */
  isReplaced({ wanted: { key, revision } }: Unreadable): boolean {
    return key !== undefined && this.find(key)?.revision !== revision;
  }

  /** Reads the values that `command` would need if it were applied next. */
  #prefetchPlan(command: Command, values: NeededValues): MaybePromise<Result<void, Unreadable>> {
    if (this.isClosed) return ok();
    const next = { revision: this.applied + 1, timeMs: this.timeMs, values: values.begin() };
    this.#plan(command, next);
    if (!values.isLacking) return ok();
    return values.load("client").then((read) =>
      read.ok ? this.#prefetchPlan(command, values) : read
    );
  }

  /** Makes applying faster while no client is served, as at a start with a long log. */
  setReplaying(isReplaying: boolean): void {
    this.#data.setReplaying(isReplaying);
  }

  /** Advances past the log entry at `index`, which is not a command. */
  applyOther(index: number): void {
    this.#advance(index);
  }

  #advance(index: number): void {
    invariant("S2", index === this.applied + 1, () => `entry ${index} after ${this.applied}`);
    this.#data.applied = index;
    this.#changesOfEntry = 0;
    this.#author = this.#cause = undefined;
  }

  /** Executes a command with an idempotency key. A repetition only gets the first outcome. */
  #executeOnce(
    command: TimestampedCommand,
    { name, plain }: IdempotentRequest,
    execute: Plan,
  ): Outcome {
    const { requests } = this.#data;
    requests.forgetUntil(this.#requestTimeMs(this.timeMs));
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
    requests.add(name, { proof, outcome, timeMs: this.timeMs });
    return result;
  }

  /** The time by which requests are forgotten. A jump of the clock does not make them older. */
  #requestTimeMs(timeMs: number): number {
    return timeMs - recentClockJumpsTotalMs(this.#timeSetting, timeMs);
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
  #plan(command: Command, entry: PlannedEntry): Plan {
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
        ? { kind: "actionApplied", revision: this.applied, result: result.value }
        : { kind: "refused", reason: result.error };
    };
  }

  #withKeptTypes(write: Write, values: NeededValues): Result<Write, OriginalOutcome> {
    let { mutations } = write;
    for (const [step, put] of write.mutations.entries()) {
      if (put.kind !== "put" || put.keepsType === undefined) continue;
      const typed = withKeptType(
        put,
        this.find(put.key),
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
    if (this.recordsVersion === this.applied) {
      this.#followLevel();
      this.#followQuota();
      this.#timeSetting = applyTimeCorrection(this.#data, storedTimeCorrectionState(this));
      if (ERASURE.revision(this) === this.applied) applyErasure(this.#data);
    }
    return { kind: "writeApplied", revision: this.applied, existed };
  }

  #planTransaction({ checks, steps, elseSteps }: Transaction, entry: PlannedEntry): Plan {
    const check = this.#firstFailed(checks, entry.values);
    const isElse = check >= 0;
    const draft = new TransactionDraft(this, entry);
    const results = planSteps(isElse ? elseSteps : steps, draft);
    this.#countPlanning(draft);
    return () => {
      if (!results.ok) return { kind: "stepFailed", isElse, ...results.error };
      const reason = this.#commit(draft);
      if (reason !== null) return { kind: "refused", reason };
      const [revision, failedCheck] = [this.applied, isElse ? check : null];
      return { kind: "transactionApplied", revision, failedCheck, results: results.value };
    };
  }

  #planStep(
    step: ActionStep,
    entry: PlannedEntry,
  ): () => Result<ActionResult, CommandRefusalReason> {
    const draft = new TransactionDraft(this, entry);
    const result = planActionStep(step, draft);
    this.#countPlanning(draft);
    return () => {
      const reason = result.ok ? this.#commit(draft) : null;
      return reason === null ? result : err(reason);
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
    let keyBytes = 0;
    for (const put of mutations) {
      if (put.kind !== "put") continue;
      keyBytes += putBytesMax([put]) - put.value.length;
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
    const quota = { quotaBytes: this.#quotaBytes, leases: this.#hasOwners ? leases : null };
    const keyQuota = { quotaBytes: this.#keyQuotaBytes, leases };
    return leases.checkPuts(mutations) ??
      (this.#prefixQuotas.areExceededBy(mutations) ? "prefixQuotaExceeded" : null) ??
      (exceedsQuota(this.#data, mutations, quota) ? "quotaExceeded" : null) ??
      (exceedsKeyQuota(this.#data, mutations, keyQuota) ? "keyQuotaExceeded" : null);
  }

  #act(
    action: Exclude<Action, ActionStep>,
    sender?: Sender,
  ): Result<ActionResult, CommandRefusalReason> {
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
        const isNewer = (key: Uint8Array) => (this.#data.find(key)?.revision ?? 0) > action.asOf;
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
        return NO_LEASES;
    }
  }

  /** Starts the time to live of a lease. The result has no owner, as outcomes do not encode one. */
  #startLease({ id, ttlMs, owner }: Omit<Lease, "expiresMs">): Lease {
    const lease = { id, ttlMs, expiresMs: expiryTimeMs({ afterMs: ttlMs }, this.timeMs) };
    this.#data.leases.set(owner ? { ...lease, owner } : lease);
    return lease;
  }

  #endLease(id: LeaseId): void {
    this.#cause = "leaseEnd";
    for (const key of this.#data.leases.keys(id).toArray()) this.#mutate({ kind: "delete", key });
    this.#cause = undefined;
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
    this.#keepsTypes = this.level >= KEPT_TYPES_FORMAT_LEVEL;
    if (this.#hasOwners) this.#data.requests.separateCallers();
  }

  #followQuota(): void {
    this.#quotas = this.level < QUOTA_FORMAT_LEVEL ? new Map() : memberQuotas(this);
    const all = [...this.#quotas.values()];
    this.#quotaBytes = Math.min(...all.map(({ bytes }) => bytes));
    this.#keyQuotaBytes = Math.min(...all.map(({ keyBytes = Infinity }) => keyBytes));
    this.#prefixQuotas.follow(this);
  }

  /** The position of the first check that fails, or -1. */
  #firstFailed(checks: readonly Check[], values: NeededValues): number {
    return checks.findIndex((check) => !this.#holds(check, values));
  }

  #holds(check: Check, values: NeededValues): boolean {
    this.#work++;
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
        this.#work += 1 + value.length / BYTES_PER_WORK;
        this.#writtenBytes += value.length;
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
        this.#cause = "expiry";
        for (const key of keys) this.#data.delete(key);
        this.#cause = undefined;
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
