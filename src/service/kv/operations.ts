/**
 * Transactions as etcd has them: compares, ranges and nesting. One without writes is a read, and does
 * not go through the log. So only that may name earlier revisions, which differ between nodes.
 *
 * The caller needs the permissions for both branches. What reveals something about an item, even its
 * existence, needs the permission to read it.
 */

import { type Clock, err, limits, ok, type Result, utf8 } from "../../base/mod.ts";
import {
  actionBytes,
  type ActionCheck,
  ACTIONS_LEVEL,
  type ActionStep,
  type ActionStepResult,
  eachStep,
  type Keys,
  rangeOfKeys,
  type Revision,
} from "../../kv/mod.ts";
import type { Replica } from "../../node/mod.ts";
import type { Access, Caller } from "../access.ts";
import type { Commands } from "../commands.ts";
import { type Answer, readFailure, refusal, REFUSALS, type ServiceError } from "../errors.ts";
import type { LeaseService } from "./leases.ts";
import { linearize } from "../linearize.ts";
import { intersection } from "./list.ts";
import { newRoom, readCompare, readRange, type ReadResult, type Room } from "./range.ts";
import { Reading } from "./reading.ts";
import type { ReadOptions, RequestOptions, Written } from "../types.ts";
import { checkKey, checkKeys, checkOperationCount, checkValue } from "../validation.ts";

export type OperationsOptions = {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly access: Access;
  readonly commands: Commands;
  readonly leases: LeaseService;
  readonly valueBytesMax: number;
};

/** A range may name the revision that it reads. */
export type WantedOperation = ActionStep & { readonly revision?: Revision };

export type Operated = { readonly revision: Revision; readonly result: ReadResult };

type Reader = { readonly caller: Caller; readonly present: Reading; readonly room: Room };

/** Kubernetes records its compactions under this key. Whoever may write it may compact. */
const COMPACTION_KEY = utf8("compact_rev_key");
/** How long a stale read waits for the writes that this node has acknowledged. */
const CATCH_UP_MS = 500;
const REVISION_IN_WRITE = refusal(
  "parameterInvalid",
  "A transaction with writes cannot read an earlier revision.",
);

export class OperationService {
  readonly #options: OperationsOptions;

  constructor(options: OperationsOptions) {
    this.#options = options;
  }

  /** `options.consistency` applies if it only reads. */
  run(caller: Caller, operation: WantedOperation, options: ReadOptions): Answer<Operated> {
    const all: WantedOperation[] = [];
    eachStep(operation, (one) => all.push(one));
    const writes = all.some(({ kind }) => kind === "put" || kind === "delete");
    const refuse = () => firstOf(all, (one) => this.#refuseAccess(caller, one, writes));
    const refused = this.#refuseInput(all, writes) ?? refuse();
    if (refused !== null) return Promise.resolve(err(refused));
    const request = { caller, operation, refuse };
    return writes ? this.#write(request, options) : this.#read(request, options);
  }

  async compact(caller: Caller, revision: Revision, options: RequestOptions): Answer<Written> {
    const { access, commands } = this.#options;
    const refuse = () => access.refuse(caller, "write", COMPACTION_KEY);
    const refused = refuse();
    if (refused !== null) return err(refused);
    return await commands.act({ caller, refuse }, { kind: "compact", revision }, options);
  }

  // --- Checks -------------------------------------------------------------------------------------

  #refuseInput(all: readonly WantedOperation[], writes: boolean): ServiceError | null {
    const { valueBytesMax } = this.#options;
    const count = all.reduce((sum, one) => sum + (one.kind === "if" ? one.checks.length : 0), 0);
    return checkOperationCount(count + all.length, limits.operationsPerLargeCommandMax) ??
      firstOf(all, (one) => {
        if (writes && one.revision) return REVISION_IN_WRITE;
        if (one.kind === "if") return firstOf(one.checks, refuseCompare);
        if (one.kind !== "put") return checkKeys(one.keys);
        return checkKey(one.key) ?? (one.value && checkValue(one.value, valueBytesMax));
      }) ?? (writes ? refuseSize(all[0] as ActionStep) : null);
  }

  /** A range of a write is evaluated by the state machine, which knows no policy. */
  #refuseAccess(caller: Caller, operation: ActionStep, writes: boolean): ServiceError | null {
    const { access, leases } = this.#options;
    if (!access.guarded) return null;
    const refuse = (action: "read" | "write", keys: Keys) =>
      keys instanceof Uint8Array
        ? access.refuse(caller, action, keys)
        : access.refuseRange(caller, action, keys);
    switch (operation.kind) {
      case "if":
        return operation.checks.length === 0
          ? refuseUnknown(access, caller)
          : firstOf(operation.checks, ({ keys }) => refuse("read", keys));
      case "delete":
        return refuse("write", operation.keys) ??
          (operation.returnsPrevious ? refuse("read", operation.keys) : null);
      case "put": {
        const { key, value, lease, returnsPrevious } = operation;
        const reveals = returnsPrevious || value === null || lease === null;
        return refuse("write", key) ?? (reveals ? refuse("read", key) : null) ??
          (lease ? leases.refuseItem(caller, lease) : null);
      }
      case "range": {
        const refused = refuse("read", operation.keys);
        if (refused === null || writes) return refused;
        const visible = this.#visible(caller, operation.keys);
        return visible.ok && visible.value.length > 0 ? null : refused;
      }
    }
  }

  #visible(caller: Caller, keys: Keys): Result<ReturnType<typeof intersection>, ServiceError> {
    const readable = this.#options.access.readable(caller, "read");
    return readable.ok ? ok(intersection(rangeOfKeys(keys), readable.value.ranges())) : readable;
  }

  // --- Writes -------------------------------------------------------------------------------------

  async #write({ caller, operation, refuse }: Request, options: RequestOptions): Answer<Operated> {
    const { commands, replica, access } = this.#options;
    const { version } = access;
    const done = await commands.act({ caller, refuse }, operation, options);
    if (!done.ok) return done;
    const { revision } = done.value;
    const result = done.value.result as ActionStepResult;
    // Rules name callers, so no rule applies to a caller without a name.
    if (caller.name === null) return ok({ revision, result });
    // A node that was cut off would decide by old rules, and reveal what is denied by now.
    const failed = revealsValues(operation, result)
      ? await linearize(replica, commands.deadline(options))
      : null;
    const denied = failed ?? (access.version === version ? null : refuse());
    if (denied !== null) return err({ ...denied, effect: "unknown" });
    return ok({ revision, result: this.#withoutHiddenCounts(caller, operation, result) });
  }

  #withoutHiddenCounts(
    caller: Caller,
    operation: ActionStep,
    result: ActionStepResult,
  ): ActionStepResult {
    if (operation.kind === "if" && result.kind === "branch") {
      const taken = result.succeeded ? operation.steps : operation.elseSteps;
      const results = result.results.map((one, at) =>
        this.#withoutHiddenCounts(caller, taken[at] as ActionStep, one)
      );
      return { ...result, results };
    }
    if (operation.kind !== "delete") return result;
    const refused = this.#options.access.refuseRange(caller, "read", rangeOfKeys(operation.keys));
    return refused === null ? result : { kind: "items", items: [], count: 0, more: false };
  }

  // --- Reads --------------------------------------------------------------------------------------

  async #read({ caller, operation, refuse }: Request, options: ReadOptions): Answer<Operated> {
    const { replica, clock, access, commands } = this.#options;
    const { version } = access;
    const deadlineAt = commands.deadline(options);
    if (options.consistency === "linearizable" || !commands.hasLevel(ACTIONS_LEVEL)) {
      const failed = await commands.refuseLevel(ACTIONS_LEVEL, deadlineAt);
      if (failed !== null) return err(failed);
    } else if (replica.outage !== null) return err(readFailure(replica.outage));
    else if (commands.known > replica.state.applied) {
      await linearize(replica, Math.min(deadlineAt, clock.now() + CATCH_UP_MS));
    }
    const refused = access.version === version ? null : refuse();
    if (refused !== null) return err(refused);
    const { state } = replica;
    const present = new Reading(state, state.applied, clock);
    const result = await this.#evaluate(operation, { caller, present, room: newRoom() });
    return result.ok ? ok({ revision: present.revision, result: result.value }) : result;
  }

  async #evaluate(operation: WantedOperation, reader: Reader): Answer<ReadResult> {
    if (operation.kind === "range") return await this.#range(operation, reader);
    const { checks, steps, elseSteps } = operation as Extract<ActionStep, { kind: "if" }>;
    let succeeded = true;
    for (const compare of checks) {
      const held = await readCompare(compare, { reading: reader.present, room: reader.room });
      if (!held.ok) return held.error === REFUSALS.compacted ? OVERTAKEN : held;
      if (!(succeeded = held.value)) break;
    }
    const results: ReadResult[] = [];
    for (const one of succeeded ? steps : elseSteps) {
      const result = await this.#evaluate(one, reader);
      if (!result.ok) return result;
      results.push(result.value);
    }
    return ok({ kind: "branch", succeeded, results });
  }

  async #range(
    query: Extract<WantedOperation, { kind: "range" }>,
    { caller, present, room }: Reader,
  ): Answer<ReadResult> {
    const { state } = this.#options.replica;
    const { keys, revision = 0 } = query;
    if (revision > present.revision) return err(REFUSALS.futureRevision);
    if (revision > 0 && revision < state.compacted) return err(REFUSALS.compacted);
    const ranges = keys instanceof Uint8Array ? NO_RANGES : this.#visible(caller, keys);
    if (!ranges.ok) return ranges;
    // A long read needs the changes that happen meanwhile.
    state.history.extend();
    const reading = revision === 0 ? present : present.at(revision);
    const result = await readRange(query, { reading, ranges: ranges.value, room });
    return !result.ok && revision === 0 && result.error === REFUSALS.compacted ? OVERTAKEN : result;
  }
}

type Request = {
  readonly caller: Caller;
  readonly operation: WantedOperation;
  /** Asks the policy again. */
  readonly refuse: () => ServiceError | null;
};

const NO_RANGES = ok([]);
const OVERTAKEN = err(refusal(
  "timeout",
  "More was written during the read than storage.history_bytes can keep.",
));

function firstOf<T>(
  all: readonly T[],
  refuse: (one: T) => ServiceError | null,
): ServiceError | null {
  for (const one of all) {
    const refused = refuse(one);
    if (refused !== null) return refused;
  }
  return null;
}

function refuseCompare({ keys, target, operand }: ActionCheck): ServiceError | null {
  return checkKeys(keys) ??
    (target === "value" ? checkValue(operand, limits.valueBytesCeiling) : null);
}

function refuseUnknown(access: Access, caller: Caller): ServiceError | null {
  const known = access.readable(caller, "read");
  return known.ok ? null : known.error;
}

/** A write is one command in the log, whose size is limited. */
function refuseSize(operation: ActionStep): ServiceError | null {
  const bytes = actionBytes(operation);
  if (bytes <= limits.commandBytesMax) return null;
  const detail = `The write needs up to ${bytes} bytes; ${limits.commandBytesMax} are allowed.`;
  return refusal("valueTooLarge", detail);
}

function revealsValues(operation: ActionStep, result: ActionStepResult): boolean {
  if (result.kind === "items") return result.items.length > 0;
  const { checks, steps, elseSteps } = operation as Extract<ActionStep, { kind: "if" }>;
  const taken = result.succeeded ? steps : elseSteps;
  return checks.some(({ target }) => target === "value") ||
    result.results.some((one, at) => revealsValues(taken[at] as ActionStep, one));
}
