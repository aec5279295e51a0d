/**
 * The state machine: the replicated data as of the last applied entry. `executor.ts` says what each
 * command does to it.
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
  type Hash,
  invariant,
  limits,
  type MaybePromise,
  ok,
  type Pool,
  type Result,
  utf8,
} from "../../base/mod.ts";
import type { Unreadable, ValueStore } from "../values/mod.ts";
import { decodeCommand, isEncodedWrite, type TimestampedCommand } from "./commands/command.ts";
import { keysReadBy, rangesDeletedBy } from "./commands/footprint.ts";
import { ReplicatedData } from "./data.ts";
import { NeededValues } from "./commands/needed_values.ts";
import type { Cursor } from "./history/change_block.ts";
import { ChangeReader } from "./history/change_reader.ts";
import { type FrozenHistory, History } from "./history/history.ts";
import { withValue } from "./items/items.ts";
import type { StateFiles } from "./items/state_files.ts";
import { PLACED_ITEM_BYTES_MAX, type SnapshotData } from "./snapshot_data.ts";
import type { Leases } from "./items/leases.ts";
import { storedFormatLevel } from "./level.ts";
import { Backfill, type BackfillOptions } from "./history/backfill.ts";
import { RevisionView } from "./history/revision_view.ts";
import type { MemberQuotas } from "./quota.ts";
import type { PrefixQuotas } from "./prefix_quotas.ts";
import type { TimeCorrectionState } from "./time_setting.ts";
import type {
  Command,
  KeyRange,
  KeyValue,
  OriginalOutcome,
  Outcome,
  RecordKind,
  Revision,
  StateRecord,
  StoredItem,
} from "./types.ts";
import { FormerHistory } from "./history/former.ts";
import { Executor, outcomeOf, type Plan } from "./executor.ts";
import { LEVELS } from "../../model/mod.ts";

/** What a checkpoint needs to name one block of the history. */
const HISTORY_BLOCK_BYTES = 48;
const NO_PLAN: Plan = () => assert(false, "a repeated request is not executed") as never;

export class KvState {
  readonly history: History;
  readonly changes: ChangeReader;
  readonly #data: ReplicatedData;
  readonly #executor: Executor;
  #changesOfEntry = 0;
  /** Who makes the changes of the entry that is being applied. */
  #author: string | undefined;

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
    this.#executor = new Executor(data, this);
    data.onChange = (item, previous) => {
      const { applied: revision, timeMs } = data;
      const [position, { key }] = [this.#changesOfEntry++, (item ?? previous) as StoredItem];
      this.#executor.prefixQuotas.changed(item, previous);
      const [author, cause] = [this.#author, this.#executor.cause];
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
    return this.#executor.timeSetting;
  }

  /** The cluster's format level: the version of the format of its log, files and messages. */
  get level(): number {
    return storedFormatLevel(this.#data.records);
  }

  /** Whether the level is one at which no node runs (`node/core/conversion.ts`). */
  get needsConversion(): boolean {
    return this.level < LEVELS.min;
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
    return this.#executor.work;
  }

  /** The number of items that the last entry has written or deleted. */
  get changesOfEntry(): number {
    return this.#changesOfEntry;
  }

  /** The length of all values that entries have written so far. */
  get writtenBytes(): number {
    return this.#executor.writtenBytes;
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
    return this.#executor.quotaBytes;
  }

  /** The bytes that the items count towards the quota for keys, and that quota or Infinity. */
  get usedKeyBytes(): number {
    return this.#data.usedKeyBytes;
  }

  get keyQuotaBytes(): number {
    return this.#executor.keyQuotaBytes;
  }

  /** The quota that each member has announced. `quotaBytes` is the smallest of them. */
  get quotas(): MemberQuotas {
    return this.#executor.quotas;
  }

  get prefixQuotas(): Pick<PrefixQuotas, "all" | "covering"> {
    return this.#executor.prefixQuotas;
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
    return this.#executor.keepsTypes;
  }

  get clearsRanges(): boolean {
    return this.#executor.hasOwners;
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
    return Math.max(this.timeMs, command.timeMs + this.#executor.timeSetting.correctionMs);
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
      this.#data.requests.keeps(command.named.name, this.#executor.requestTimeMs(timeMs));
    const plan = isRepeated
      ? NO_PLAN
      : this.#executor.plan(command, { revision: index, timeMs, values });
    if (values.isLacking) return null;
    this.#advance(index);
    this.#data.timeMs = timeMs;
    this.#author = command.author;
    return this.#executor.execute(command, plan);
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
    const timeMs = this.#executor.requestTimeMs(this.timeMs);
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
    this.#executor.plan(command, next);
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
    this.#author = undefined;
  }
}
