/**
 * The transactions of etcd's API, with checks, ranges and nesting. A transaction without writes
 * does not go through the log. Only such a transaction may read earlier revisions, because nodes
 * keep different amounts of history.
 *
 * The caller needs the permissions for both branches. A step that reveals something about an item
 * needs the permission to read that item, except that a delete counts what it has deleted.
 */

import { err, limits, ok, type Result, utf8 } from "../../../base/mod.ts";
import {
  actionBytes,
  type ActionCheck,
  type ActionStep,
  type ActionStepResult,
  forEachStep,
  type KeyOrRange,
  type KeyRange,
  rangeOfKeys,
  type Revision,
} from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import { type Access, ALL_KEYS, type Caller, checkIdentity, PermissionCheck } from "../access.ts";
import type { Commands } from "../commands.ts";
import {
  type Answer,
  OVERTAKEN,
  readFailure,
  refusal,
  REFUSALS,
  type ServiceError,
} from "../errors.ts";
import type { LeaseService } from "./leases.ts";
import { linearize } from "../linearize.ts";
import { visiblePart } from "../visibility.ts";
import {
  evaluateActionCheck,
  executeRangeQuery,
  newReadBudget,
  type ReadBudget,
  type ReadResult,
} from "./range.ts";
import { storedBytesOf } from "../sharing/stored_bytes.ts";
import { RangeReader } from "./range_reader.ts";
import type { ReadOptions, RequestOptions, WriteAnswer } from "../types.ts";
import {
  checkCommandSize,
  checkKey,
  checkKeys,
  checkOperationCount,
  checkValue,
  firstError,
} from "../validation.ts";

type Options = {
  readonly replica: Replica;
  readonly access: Access;
  readonly commands: Commands;
  readonly leases: LeaseService;
  readonly valueBytesMax: number;
};

/** A step of a transaction. A `range` step may name an earlier revision to read. */
export type ActionStepRequest = ActionStep & { readonly revision?: Revision };

export type ActionAnswer = { readonly revision: Revision; readonly result: ReadResult };

type Request = { readonly step: ActionStepRequest; readonly permission: PermissionCheck };

/** The state of one read-only request. `present` reads the revision at which the request began. */
type ReadContext = {
  readonly caller: Caller;
  readonly present: RangeReader;
  readonly budget: ReadBudget;
};

/** Kubernetes records its compactions under this key. Whoever may write it may compact. */
const COMPACTION_KEY = utf8("compact_rev_key");
const REVISION_IN_WRITE = refusal(
  "parameterInvalid",
  "A transaction with writes cannot read an earlier revision.",
);

/** The most steps and checks of a transaction whose lists may have `listMax` elements each. */
export function actionStepsMax(listMax: number): number {
  const all = Math.min(3 * listMax, limits.transactionOperationsCeiling) + 1;
  return Math.max(all, limits.operationsPerLargeCommandMax);
}

/** Runs the requests of etcd's KV API, which the state machine calls actions. */
export class ActionService {
  readonly #options: Options;

  constructor(options: Options) {
    this.#options = options;
  }

  /** Runs a request of etcd's KV API. `options.consistency` applies only if it has no writes. */
  run(caller: Caller, step: ActionStepRequest, options: ReadOptions): Answer<ActionAnswer> {
    const all: ActionStepRequest[] = [];
    forEachStep(step, (one) => all.push(one));
    const writes = all.some(({ kind }) => kind === "put" || kind === "delete");
    const check = () => firstError(all, (one) => this.#checkAccess(caller, one, writes));
    const permission = new PermissionCheck(this.#options.access, caller, check);
    const refused = this.#checkInput(all, writes) ?? permission.check();
    if (refused !== null) return Promise.resolve(err(refused));
    const request = { step, permission };
    return writes ? this.#write(request, options) : this.#read(request, options);
  }

  async compact(caller: Caller, revision: Revision, options: RequestOptions): Answer<WriteAnswer> {
    const { access, commands } = this.#options;
    const check = () => access.check(caller, "write", COMPACTION_KEY);
    const permission = new PermissionCheck(access, caller, check);
    const refused = permission.check();
    if (refused !== null) return err(refused);
    return await commands.act(permission, { kind: "compact", revision }, options);
  }

  /** A checksum of all items at a revision. For 0, that is the returned newest revision. */
  async checksum(
    caller: Caller,
    revision: Revision,
    options: RequestOptions,
  ): Answer<{ readonly checksum: number; readonly newest: Revision }> {
    const { access, commands, replica } = this.#options;
    const permission = new PermissionCheck(access, caller, () => access.check(caller, "admin"));
    const refused = permission.check() ??
      await linearize(replica, commands.deadline(options)) ??
      permission.recheck();
    if (refused !== null) return err(refused);
    const { state } = replica;
    if (revision > state.applied) return err(REFUSALS.futureRevision);
    if (revision > 0 && revision < state.compacted) return err(REFUSALS.compacted);
    const newest = state.applied;
    const reader = new RangeReader(state, revision || newest, commands.turnsOf(caller));
    let checksum = 0;
    for await (const page of reader.pages([ALL_KEYS])) {
      for await (const part of page === null ? [null] : reader.loadParts(page)) {
        if (part === null) return err(reader.failure);
        for (const found of part) checksum = state.itemChecksum(found, checksum);
      }
    }
    return ok({ checksum, newest });
  }

  // --- Checks ------------------------------------------------------------------------------------

  #checkInput(all: readonly ActionStepRequest[], writes: boolean): ServiceError | null {
    const { valueBytesMax } = this.#options;
    const count = all.reduce((sum, one) => sum + (one.kind === "if" ? one.checks.length : 0), 0);
    return checkOperationCount(count + all.length, actionStepsMax(Infinity)) ??
      firstError(all, (one) => {
        if (writes && one.revision) return REVISION_IN_WRITE;
        if (one.kind === "if") return firstError(one.checks, checkCondition);
        if (one.kind !== "put") return checkKeys(one.keys);
        return checkKey(one.key) ?? (one.value && checkValue(one.value, valueBytesMax));
      }) ?? (writes ? checkCommandSize("write", actionBytes(all[0] as ActionStep)) : null);
  }

  /**
   * Checks the permissions for one step. A read-only transaction leaves out the keys that the
   * caller may not see. One with writes needs the permission for the whole range, because the state
   * machine evaluates it, and knows no policy.
   */
  #checkAccess(caller: Caller, step: ActionStep, writes: boolean): ServiceError | null {
    const { access, leases } = this.#options;
    if (!access.guarded) return null;
    const check = (action: "read" | "write", keys: KeyOrRange) =>
      keys instanceof Uint8Array
        ? access.check(caller, action, keys)
        : access.checkRange(caller, action, keys);
    switch (step.kind) {
      case "if":
        return step.checks.length === 0
          ? checkIdentity(access, caller)
          : firstError(step.checks, ({ keys }) => check("read", keys));
      case "delete":
        return check("write", step.keys) ??
          (step.returnsPrevious ? check("read", step.keys) : null);
      case "put": {
        const { key, value, lease, returnsPrevious } = step;
        const reveals = returnsPrevious || value === null || lease === null;
        return check("write", key) ?? (reveals ? check("read", key) : null) ??
          (lease ? leases.checkItems(caller, lease) : null);
      }
      case "range": {
        const refused = check("read", step.keys);
        if (refused === null || writes) return refused;
        return this.#visible(caller, step.keys).ok ? null : refused;
      }
    }
  }

  #visible(caller: Caller, keys: KeyOrRange): Result<KeyRange[], ServiceError> {
    const part = visiblePart(this.#options.access, caller, { range: rangeOfKeys(keys) });
    return part.ok ? ok(part.value.ranges) : part;
  }

  // --- Writes ------------------------------------------------------------------------------------

  async #write({ step, permission }: Request, options: RequestOptions): Answer<ActionAnswer> {
    const { commands, replica } = this.#options;
    const { caller } = permission;
    const done = await commands.act(permission, step, options);
    if (!done.ok) return done;
    const { revision } = done.value;
    const result = done.value.result as ActionStepResult;
    // Access rules never apply to anonymous callers, so their permission needs no second check.
    if (caller.name === null) return ok({ revision, result });
    const failed = revealsValues(step, result)
      ? await linearize(replica, commands.deadline(options))
      : null;
    const denied = failed ?? permission.recheck();
    if (denied !== null) return err({ ...denied, effect: "unknown" });
    return ok({ revision, result });
  }

  // --- Reads -------------------------------------------------------------------------------------

  async #read({ step, permission }: Request, options: ReadOptions): Answer<ActionAnswer> {
    const { replica, commands } = this.#options;
    const { caller } = permission;
    const deadlineAt = commands.deadline(options);
    if (options.consistency === "linearizable" || replica.state.needsConversion) {
      const failed = await linearize(replica, deadlineAt);
      if (failed !== null) return err(failed);
    } else if (replica.inability !== null) return err(readFailure(replica.inability));
    else if (commands.known > replica.state.applied) {
      // Even a stale read must see the writes that this node has acknowledged. Patroni relies on it:
      // a former primary that reads its old leader key overwrites that of its successor.
      const { known } = commands;
      const failed = await linearize(replica, deadlineAt);
      if (failed !== null && known > replica.state.applied) return err(failed);
    }
    const turns = commands.turnsOf(caller, options);
    if (storedBytesOf({ action: step }, replica.state) >= limits.longReadBytes) {
      await turns.beginLongRead();
    }
    const refused = permission.recheck();
    if (refused !== null) return err(refused);
    const { state } = replica;
    const present = new RangeReader(state, state.applied, turns);
    const budget = newReadBudget(replica.budget);
    const result = await this.#evaluate(step, { caller, present, budget });
    return result.ok ? ok({ revision: present.revision, result: result.value }) : result;
  }

  async #evaluate(step: ActionStepRequest, context: ReadContext): Answer<ReadResult> {
    if (step.kind === "range") return await this.#range(step, context);
    const { checks, steps, elseSteps } = step as Extract<ActionStep, { kind: "if" }>;
    let succeeded = true;
    for (const check of checks) {
      const held = await evaluateActionCheck(check, {
        reader: context.present,
        budget: context.budget,
      });
      if (!held.ok) return held.error === REFUSALS.compacted ? err(OVERTAKEN) : held;
      if (!(succeeded = held.value)) break;
    }
    const results: ReadResult[] = [];
    for (const one of succeeded ? steps : elseSteps) {
      const result = await this.#evaluate(one, context);
      if (!result.ok) return result;
      results.push(result.value);
    }
    return ok({ kind: "branch", succeeded, results });
  }

  async #range(
    query: Extract<ActionStepRequest, { kind: "range" }>,
    { caller, present, budget }: ReadContext,
  ): Answer<ReadResult> {
    const { state } = this.#options.replica;
    const { keys, revision = 0 } = query;
    if (revision > present.revision) return err(REFUSALS.futureRevision);
    if (revision > 0 && revision < state.compacted) return err(REFUSALS.compacted);
    const ranges = keys instanceof Uint8Array ? NO_RANGES : this.#visible(caller, keys);
    if (!ranges.ok) return ranges;
    const reader = revision === 0 ? present : present.at(revision);
    if (revision > 0) reader.readsSince = this.#options.access.readsSince(caller);
    const result = await executeRangeQuery(query, { reader, ranges: ranges.value, budget });
    return !result.ok && revision === 0 && result.error === REFUSALS.compacted
      ? err(OVERTAKEN)
      : result;
  }
}

const NO_RANGES = ok([]);

function checkCondition({ keys, target, operand }: ActionCheck): ServiceError | null {
  return checkKeys(keys) ??
    (target === "value" ? checkValue(operand, limits.valueBytesCeiling) : null);
}

function revealsValues(step: ActionStep, result: ActionStepResult): boolean {
  if (result.kind === "items") return result.items.length > 0;
  const { checks, steps, elseSteps } = step as Extract<ActionStep, { kind: "if" }>;
  const taken = result.succeeded ? steps : elseSteps;
  return checks.some(({ target }) => target === "value") ||
    result.results.some((one, at) => revealsValues(taken[at] as ActionStep, one));
}
