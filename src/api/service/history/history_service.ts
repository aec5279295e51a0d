/** The changes of keys with their times and authors, differences between revisions, and reverts. */

import { err, limits, ok, type Result, successor } from "../../../base/mod.ts";
import type { ConflictRule, Moment } from "../../../model/mod.ts";
import {
  type Attribution,
  type Cursor,
  type Item,
  type Job,
  jobText,
  type KeyOrRange,
  type KeyRange,
  NO_JOB,
  rangeOfKeys,
  type Revision,
  searchChanges,
  splitAuthor,
  type StoredChange,
  type StoredItem,
  withValue,
} from "../../../state/kv/mod.ts";
import { type Access, type Caller, checkIdentity, PermissionCheck } from "../access.ts";
import {
  type Answer,
  readFailure,
  refusal,
  type ServiceError,
  UNREADABLE_HISTORY,
} from "../errors.ts";
import { intersection, rangeBeyond, remainder } from "../key_ranges.ts";
import { keyOnly } from "../kv/item_stream.ts";
import type { LeaseService } from "../kv/leases.ts";
import { RangeReader } from "../kv/range_reader.ts";
import { linearize } from "../linearize.ts";
import type { CommandOptions, ReadOptions } from "../types.ts";
import { checkKeys } from "../validation.ts";
import { visiblePart } from "../visibility.ts";
import { type Comparison, type Difference, differencesIn } from "./differences.ts";
import { Moments, type MomentsOptions } from "./moments.ts";
import { checkRevertAllowed, executeRevert, planRevert, type RevertAnswer } from "./revert.ts";
import type { HistoryRoom } from "../../../model/wire/mod.ts";
import { quotaRooms } from "../kv/quota_room.ts";

type Options = MomentsOptions & {
  readonly access: Access;
  readonly leases: LeaseService;
  readonly valueBytesMax: number;
};

/** An item whose value is empty unless values were asked for. */
export type Version = Item & { readonly bytes: number };

type PageRequest = { readonly keys: KeyOrRange; readonly limit: number; readonly values: boolean };

export type ChangesRequest = PageRequest & {
  /** Only the changes after this moment are listed. By default all that the node has. */
  readonly since?: Moment | undefined;
  readonly from?: Cursor | undefined;
};

export type PastChange = Attribution & {
  readonly key: Uint8Array;
  readonly revision: Revision;
  readonly timeMs: number;
  readonly job?: string;
  /** The value is left out, because it was gone before the caller's name existed. */
  readonly withheld?: true;
  /** Null for a deletion. */
  readonly item: Version | null;
};

export type ChangesAnswer = {
  /** All changes after this revision are on this or a later page. */
  readonly since: Revision;
  readonly changes: readonly PastChange[];
  readonly next: Cursor | null;
  /** Whether the caller may read only a part of the keys. */
  readonly isPartial: boolean;
};

type Span = {
  readonly since: Moment;
  /** By default the newest revision. */
  readonly until?: Moment | undefined;
  readonly job?: Job | undefined;
  /** The key after which the page begins. */
  readonly after?: Uint8Array | undefined;
};

export type DifferencesAnswer = {
  readonly since: Revision;
  readonly until: Revision;
  readonly differences: readonly Difference<Version>[];
  readonly next: Uint8Array | null;
  /** Whether the caller may read only a part of the keys. */
  readonly isPartial: boolean;
};

export type RevertRequest = Span & {
  readonly keys: KeyOrRange;
  /** Whether to write the first part of a revert that is too large for one transaction. */
  readonly inParts: boolean;
  /** Whether to revert keys too that have another lease at `until`, which is still alive. */
  readonly leased?: boolean | undefined;
  readonly conflicts?: ConflictRule | undefined;
};

/** A page ends after so many changed keys, also if most of them have changed back. */
const EXAMINED_KEYS_MAX = 10_000;
const RULES_CHANGED = refusal("overloaded", "The permissions have changed during the request.");
const JOB_HIDDEN: ServiceError = {
  ...refusal(
    "forbidden",
    "The job has changed keys that the policy does not let this caller read.",
  ),
  permission: "read",
};

export class HistoryService {
  readonly moments: Moments;
  readonly #options: Options;

  constructor(options: Options) {
    this.#options = options;
    this.moments = new Moments(options);
  }

  /** A page of changes, the newest first. Keys that the caller may not read are left out. */
  async changes(
    caller: Caller,
    request: ChangesRequest,
    options: ReadOptions,
  ): Answer<ChangesAnswer> {
    const { access, commands, replica } = this.#options;
    const { keys, from, limit, values } = request;
    const permission = this.#readPermission(caller, keys);
    const refused = await this.#begin(permission, keys, options);
    if (refused !== null) return err(refused);
    const since = request.since === undefined
      ? ok(this.moments.oldest)
      : await this.#resolve(caller, keys, request.since);
    const readable = access.readable(caller, "read");
    if (!since.ok) return since;
    if (!readable.ok) return readable;
    const isPartial = this.#isPartial(caller, keys);
    const [{ state }, turns] = [replica, commands.turnsOf(caller)];
    const found: StoredChange[] = [];
    let bytes = 0;
    const visit = (change: StoredChange): boolean => {
      if (readable.value.includes?.(change.key) === false) return true;
      bytes += change.key.length + (values ? change.item?.length ?? 0 : 0);
      if (found.length === limit || (found.length > 0 && bytes > limits.listBytesMax)) return false;
      // The key is a part of a block, which must not stay in memory.
      const key = change.key.slice();
      found.push({ ...change, key, item: change.item && { ...change.item, key }, previous: null });
      return true;
    };
    const search = { keys, from, since: since.value, visit, pause: turns.pause };
    const next = await searchChanges(state, search);
    const withheld = await this.#goneBeforeName(caller, values ? found : []);
    if (withheld === null) return err(UNREADABLE_HISTORY);
    const items = values ? found.flatMap((one) => withheld.has(one) ? [] : one.item ?? []) : [];
    const read = await turns.awaitDisk(Promise.resolve(state.values.get(items)), bytes);
    if (next === "unreadable" || !read.ok || state.isClosed) return err(UNREADABLE_HISTORY);
    // The history may have become shorter meanwhile.
    const reached = request.since === undefined
      ? ok(Math.max(since.value, this.moments.oldest))
      : await this.moments.resolve(since.value);
    const denied = this.#recheck(permission, found);
    if (denied !== null) return err(denied);
    if (!reached.ok) return reached;
    let at = 0;
    const changes = found.map((change) => {
      const { key, revision, timeMs, author, cause, item } = change;
      const isWithheld = withheld.has(change);
      const version = item && versionOf(item, values && !isWithheld ? read.value[at++] : undefined);
      const { name, job } = splitAuthor(author);
      const mark = job === NO_JOB ? {} : { job: jobText(job) };
      return {
        key,
        revision,
        timeMs,
        author: name,
        ...mark,
        cause,
        item: version,
        ...isWithheld && { withheld: true } as const,
      };
    });
    return ok({ since: reached.value, changes, next, isPartial });
  }

  /** A page of the keys whose items differ. Keys that the caller may not read are left out. */
  async differences(
    caller: Caller,
    request: PageRequest & Span,
    options: ReadOptions,
  ): Answer<DifferencesAnswer> {
    const permission = this.#readPermission(caller, request.keys);
    const refused = await this.#begin(permission, request.keys, options);
    if (refused !== null) return err(refused);
    const answer = await this.#compare(
      caller,
      { ...request, options },
      async (range, comparison) => {
        const readable = this.#options.access.readable(caller, "read");
        if (!readable.ok) return readable;
        const isPartial = request.job === undefined && this.#isPartial(caller, request.keys);
        const page = await pageOf(
          intersection(range, readable.value.ranges()),
          comparison,
          request,
        );
        const { earlier, later } = comparison;
        return page && ok({ since: earlier.revision, until: later.revision, ...page, isPartial });
      },
    );
    const denied = this.#recheck(permission, answer.ok ? answer.value.differences : []);
    return denied === null ? answer : err(denied);
  }

  /**
   * Gives the keys that differ between `since` and `until` their earlier items again. A key that
   * has changed after `until` is a conflict, unless that gave it the earlier item. So a repeated
   * request does no harm, except that `overwrite` also overwrites what was written in between.
   */
  async revert(
    caller: Caller,
    request: RevertRequest,
    options: CommandOptions,
  ): Answer<RevertAnswer> {
    const { access, commands } = this.#options;
    const { inParts, leased, conflicts = "fail" } = request;
    const deadlineAt = commands.deadline(options);
    const check = () => checkRevertAllowed(access, caller, request.keys);
    // The keys of a job may lie under several prefixes, so each of them is checked when it is written.
    const permission = request.job === undefined
      ? new PermissionCheck(access, caller, check)
      : this.#readPermission(caller, request.keys);
    const consistency = "linearizable";
    const refused = await this.#begin(permission, request.keys, { ...options, consistency });
    if (refused !== null) return err(refused);
    const plan = await this.#compare(caller, { ...request, options }, async (range, comparison) => {
      const readable = access.readable(caller, "read");
      if (!readable.ok) return readable;
      const ranges = request.job === undefined
        ? [range]
        : intersection(range, readable.value.ranges());
      const isLate = () => this.#options.clock.now() >= deadlineAt;
      return await planRevert(ranges, { ...comparison, inParts, leased, conflicts, isLate });
    });
    if (!plan.ok) return plan;
    const writing = { ...this.#options, permission, leased, conflicts, options, deadlineAt };
    return await executeRevert(plan.value, writing);
  }

  /** What a client needs to know before a write that it may want to undo. */
  room(caller: Caller, prefix?: Uint8Array): Result<HistoryRoom, ServiceError> {
    const { access, replica } = this.#options;
    const refused = checkIdentity(access, caller);
    if (refused !== null) return err(refused);
    const { allowance, bytesMax, sizeBytes, floor: oldestRevision } = replica.state.history;
    const isDiskShort = allowance.spareDiskBytes < 0;
    const diskBytes = Math.floor(
      Math.min(Math.max(0, allowance.spareDiskBytes), Number.MAX_SAFE_INTEGER),
    );
    const known = {
      diskBytes,
      oldestRevision,
      revision: replica.state.applied,
      hasJobs: true,
      valueBytesMax: this.#options.valueBytesMax,
      ...prefix && { quotas: quotaRooms(this.#options, caller, prefix) },
    };
    if (allowance.isSizeDefault && !isDiskShort) return ok(known);
    const limitBytes = isDiskShort ? 0 : bytesMax;
    return ok({
      ...known,
      limitBytes,
      freeBytes: Math.max(0, limitBytes - sizeBytes),
    });
  }

  /** The changes whose values the caller may not read. Null if the history cannot be read. */
  async #goneBeforeName(
    caller: Caller,
    changes: readonly StoredChange[],
  ): Promise<Set<StoredChange> | null> {
    const { access, commands, replica: { state } } = this.#options;
    const reader = new RangeReader(state, state.applied, commands.turnsOf(caller));
    reader.readsSince = access.readsSince(caller);
    const gone = new Set<StoredChange>();
    for (const change of changes) {
      const isOlder = change.item !== null && change.revision <= reader.readsSince;
      const wasGone = isOlder && await reader.wasGone(change);
      if (wasGone === null) return null;
      if (wasGone) gone.add(change);
    }
    return gone;
  }

  #resolve(caller: Caller, keys: KeyOrRange, moment: Moment): Answer<Revision> {
    return keys instanceof Uint8Array
      ? this.moments.resolveForKey(moment, { caller, key: keys })
      : this.moments.resolve(moment);
  }

  #readPermission(caller: Caller, keys: KeyOrRange): PermissionCheck {
    const { access } = this.#options;
    return new PermissionCheck(access, caller, () => {
      if (keys instanceof Uint8Array) return access.check(caller, "read", keys);
      const visible = visiblePart(access, caller, { range: keys });
      return visible.ok ? null : visible.error;
    });
  }

  #isPartial(caller: Caller, keys: KeyOrRange): boolean {
    return this.#options.access.checkRange(caller, "read", rangeOfKeys(keys)) !== null;
  }

  /** A rule may have changed while the page was read. */
  #recheck(
    permission: PermissionCheck,
    page: readonly { readonly key: Uint8Array }[],
  ): ServiceError | null {
    const readable = this.#options.access.readable(permission.caller, "read");
    const isHidden = readable.ok &&
      page.some(({ key }) => readable.value.includes?.(key) === false);
    return permission.recheck() ?? (isHidden ? RULES_CHANGED : null);
  }

  /** Checks the request, and waits until the state is current and the caller has its turn. */
  async #begin(
    permission: PermissionCheck,
    keys: KeyOrRange,
    options: ReadOptions,
  ): Promise<ServiceError | null> {
    const { commands, replica } = this.#options;
    const refused = checkKeys(keys) ?? permission.check() ??
      (options.consistency === "stale"
        ? replica.inability && readFailure(replica.inability)
        : await linearize(replica, commands.deadline(options)));
    if (refused !== null) return refused;
    await commands.turnsOf(permission.caller).beginLongRead();
    return permission.recheck();
  }

  /** Calls `use` with the readers of a comparison. It returns null if one of them has failed. */
  async #compare<T>(
    caller: Caller,
    { keys, since, until, after, job, options }: Span & {
      keys: KeyOrRange;
      options: CommandOptions;
    },
    use: (range: KeyRange, comparison: Comparison) => Promise<Awaited<Answer<T>> | null>,
  ): Answer<T> {
    const { commands, replica } = this.#options;
    const first = await this.#resolve(caller, keys, since);
    if (!first.ok) return first;
    const last = await this.moments.resolve(until ?? replica.state.applied);
    if (!last.ok) return last;
    // `resolveForKey` may return a later revision than was asked for, even one after `until`.
    const asked = typeof since === "number" ? since : first.value;
    if (asked > last.value) {
      const detail = `Revision ${asked} must not be after revision ${last.value}.`;
      return err(refusal("parameterInvalid", detail));
    }
    const all = rangeOfKeys(keys);
    const range = after ? rangeBeyond(all, { start: after, end: successor(after) }, false) : all;
    const [{ state, clusterTimeMs: nowMs }, turns] = [replica, commands.turnsOf(caller, options)];
    const earlier = new RangeReader(state, Math.min(first.value, last.value), turns);
    earlier.readsSince = this.#options.access.readsSince(caller);
    const later = earlier.at(last.value);
    earlier.hold();
    const present = later.at(state.applied);
    const { clock } = this.#options;
    const halfTimeAt = (clock.now() + commands.deadline(options)) / 2;
    const shouldEnd = () => clock.now() >= halfTimeAt;
    const comparison = { shouldEnd, earlier, later, present, state, nowMs, job };
    const hidesJob = job !== undefined && after === undefined &&
      await this.#hidesJob(caller, range, comparison);
    if (hidesJob) return err(JOB_HIDDEN);
    const answer = hidesJob === null ? null : await use(range, comparison);
    if (answer === null) {
      const { failure } = [earlier, present].find(({ hasFailed }) => hasFailed) ?? later;
      return err(await this.moments.explain(failure));
    }
    return answer;
  }

  /**
   * Whether the job has changed a key that the caller may not read, or null if a reader has failed.
   * The keys of a job may lie under several prefixes, so the range itself need not be readable.
   */
  async #hidesJob(
    caller: Caller,
    range: KeyRange,
    comparison: Comparison,
  ): Promise<boolean | null> {
    const readable = this.#options.access.readable(caller, "read");
    const hidden = readable.ok ? remainder(range, readable.value.ranges()) : [];
    for await (const one of differencesIn(hidden, comparison)) {
      if (one === null) return null;
      if (one.before !== null || one.after !== null) return true;
    }
    return false;
  }
}

async function pageOf(
  ranges: readonly KeyRange[],
  comparison: Comparison,
  { limit, values }: PageRequest,
): Promise<Pick<DifferencesAnswer, "differences" | "next"> | null> {
  const found: Difference<StoredItem>[] = [];
  let [bytes, examined] = [0, 0];
  let [last, next]: (Uint8Array | null)[] = [null, null];
  for await (const one of differencesIn(ranges, comparison)) {
    if (one === null) return null;
    const { key, before, after } = one;
    const differs = before !== null || after !== null;
    if (differs) bytes += key.length + (values ? (before?.length ?? 0) + (after?.length ?? 0) : 0);
    const isFull = found.length === limit || (found.length > 0 && bytes > limits.listBytesMax);
    if (
      (differs && isFull) || examined++ === EXAMINED_KEYS_MAX || (last && comparison.shouldEnd())
    ) {
      next = last;
      break;
    }
    if (differs) found.push(one);
    last = key;
  }
  const load = (reader: RangeReader, side: "before" | "after") =>
    values ? reader.load(found.flatMap((one) => one[side] ?? [])) : [];
  const [before, after] = [
    await load(comparison.earlier, "before"),
    await load(comparison.later, "after"),
  ];
  if (before === null || after === null) return null;
  const differences = found.map((one) => ({
    ...one,
    before: one.before && versionOf(one.before, before.shift()?.item.value),
    after: one.after && versionOf(one.after, after.shift()?.item.value),
  }));
  return { differences, next: next ?? null };
}

function versionOf(stored: StoredItem, value: Uint8Array | undefined): Version {
  return { ...value ? withValue(stored, value) : keyOnly(stored).item, bytes: stored.length };
}
