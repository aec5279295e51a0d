/**
 * The binary encoding of actions, the commands for etcd's API and leases (format level 3), and of
 * their results. Enumerations are positions in the lists of this file.
 *
 * ```
 * action    kind u8 and
 *             1 range          keys, limit u64, sort by u8, descending u8, returns u8,
 *                              lowest and highest revision u64, the same of the creation
 *             2 put            key, has value u8, value, has lease u8, lease i64, previous u8
 *             3 delete         keys, previous u8
 *             4 if             checks, steps and else-steps: each count u16, then its elements
 *             16 grant         id i64, time to live u64 (ms)
 *             17 renew         count u16, then id i64
 *             18 revoke        id i64, as of u64
 *             19 expire leases count u16, then id i64
 *             20 compact       revision u64
 *             21 revoke leases count u16, then id i64; as of u64 (level 4)
 * check     keys, relation u8, target u8, then a value or a number i64
 * keys      is range u8, then a key, or start, has end u8 and end
 * result    kind u8 and
 *             1 items          count u32, more u8, count u16, then key, revision u64, value, counts
 *             2 branch         succeeded u8, count u16, then results
 *             3 leases         count u16, then leases
 * ```
 *
 * Leases and counts (an item's creation revision, version and lease) are encoded as in a snapshot.
 */

import { type ByteReader, type ByteWriter, DecodeError, limits } from "../../../base/mod.ts";
import {
  readBoolean,
  readKey,
  readList,
  readRange,
  readValue,
  readVersionAndLease,
  VERSION_AND_LEASE_BYTES_MAX,
  writeBoolean,
  writeList,
  writeRange,
  writeVersionAndLease,
} from "../items/item_codec.ts";
import { LEASE_BYTES, readLease, readLeaseId, writeLease } from "../items/leases.ts";
import type {
  Action,
  ActionCheck,
  ActionResult,
  ActionStep,
  ActionStepResult,
  KeyOrRange,
  KeyValue,
  LeaseId,
} from "../types.ts";

const RANGE = 1;
const PUT = 2;
const DELETE = 3;
const IF = 4;
const GRANT = 16;
const RENEW = 17;
const REVOKE = 18;
const EXPIRE = 19;
const COMPACT = 20;
const REVOKE_MANY = 21;
const STEPS = [RANGE, PUT, DELETE, IF];
const ACTIONS = [...STEPS, GRANT, RENEW, REVOKE, EXPIRE, COMPACT, REVOKE_MANY];
const ITEMS = 1;
const BRANCH = 2;
const LEASES = 3;

const SORTS = ["key", "version", "created", "revision", "value"] as const;
const RETURNS = ["items", "keys", "count"] as const;
const RELATIONS = ["equal", "greater", "less", "notEqual"] as const;
const TARGETS = ["version", "created", "revision", "value", "lease"] as const;

/** An upper bound for the encoded size of a step or its result, without keys and values. */
const STEP_BYTES = 64;
/** An upper bound for the encoded size of an item in a result, without its key and value. */
export const RESULT_ITEM_OVERHEAD_BYTES = 16 + VERSION_AND_LEASE_BYTES_MAX;

/** How many more steps and checks the decoder accepts. This also bounds their nesting. */
type Budget = { left: number; depth: number };

// --- Actions -------------------------------------------------------------------------------------

/** Calls `visit` for `step`, and for all steps that are nested in its two branches. */
export function forEachStep(step: ActionStep, visit: (one: ActionStep) => void): void {
  visit(step);
  if (step.kind !== "if") return;
  for (const one of step.steps) forEachStep(one, visit);
  for (const one of step.elseSteps) forEachStep(one, visit);
}

export function isStep(action: Action): action is ActionStep {
  const { kind } = action;
  return kind === "if" || kind === "put" || kind === "delete" || kind === "range";
}

/** An upper bound for the length of the encoded action. */
export function actionBytes(action: Action): number {
  if (!isStep(action)) return STEP_BYTES + ("ids" in action ? 8 * action.ids.length : 0);
  let bytes = 0;
  forEachStep(action, (one) => {
    bytes += STEP_BYTES;
    if (one.kind === "put") bytes += one.key.length + (one.value?.length ?? 0);
    else if (one.kind !== "if") bytes += keysBytes(one.keys);
    else {
      for (const { keys, target, operand } of one.checks) {
        bytes += STEP_BYTES + keysBytes(keys) + (target === "value" ? operand.length : 0);
      }
    }
  });
  return bytes;
}

/** An upper bound for the length of the encoded result of `action`. */
export function resultBytesMax(action: Action): number {
  if (!isStep(action)) return LEASE_BYTES * ("ids" in action ? action.ids.length : 1);
  let [bytes, hasItems] = [0, false];
  forEachStep(action, (one) => {
    bytes += STEP_BYTES;
    hasItems ||= one.kind === "range" || (one.kind !== "if" && one.returnsPrevious);
  });
  return bytes + (hasItems ? limits.transactionResultBytesMax : 0);
}

function keysBytes(keys: KeyOrRange): number {
  return keys instanceof Uint8Array ? keys.length : keys.start.length + (keys.end?.length ?? 0);
}

export function writeAction(writer: ByteWriter, action: Action): void {
  switch (action.kind) {
    case "range":
      writeKeys(writer.u8(RANGE), action.keys);
      writeBoolean(writer.u64(action.limit).u8(SORTS.indexOf(action.sortBy)), action.descending);
      writer.u8(RETURNS.indexOf(action.returns)).u64(action.revisions[0]).u64(action.revisions[1]);
      return void writer.u64(action.created[0]).u64(action.created[1]);
    case "put":
      writeBoolean(writer.u8(PUT).bytes(action.key), action.value !== null);
      if (action.value !== null) writer.bytes(action.value);
      writeBoolean(writer, action.lease !== null);
      if (action.lease !== null) writer.i64(action.lease);
      return writeBoolean(writer, action.returnsPrevious);
    case "delete":
      writeKeys(writer.u8(DELETE), action.keys);
      return writeBoolean(writer, action.returnsPrevious);
    case "if":
      writeList(writer.u8(IF), action.checks, writeCheck);
      writeList(writer, action.steps, writeAction);
      return void writeList(writer, action.elseSteps, writeAction);
    case "grant":
      return void writer.u8(GRANT).i64(action.id).u64(action.ttlMs);
    case "renew":
      return void writeList(writer.u8(RENEW), action.ids, writeId);
    case "revoke":
      return void writer.u8(REVOKE).i64(action.id).u64(action.asOf);
    case "expireLeases":
      return void writeList(writer.u8(EXPIRE), action.ids, writeId);
    case "revokeLeases":
      return void writeList(writer.u8(REVOKE_MANY), action.ids, writeId).u64(action.asOf);
    case "compact":
      return void writer.u8(COMPACT).u64(action.revision);
  }
}

export function readAction(reader: ByteReader): Action {
  const kind = reader.tag(ACTIONS, "action");
  const readIds = () => readList(reader, () => reader.i64());
  switch (kind) {
    case GRANT: {
      const [id, ttlMs] = [reader.i64(), reader.u64()];
      if (ttlMs === 0 || ttlMs > limits.leaseTtlMsMax) {
        throw new DecodeError("a wrong time to live");
      }
      return { kind: "grant", id, ttlMs };
    }
    case RENEW:
      return { kind: "renew", ids: readIds() };
    case REVOKE:
      return { kind: "revoke", id: readLeaseId(reader), asOf: reader.u64() };
    case EXPIRE:
      return { kind: "expireLeases", ids: readIds() };
    case REVOKE_MANY:
      return { kind: "revokeLeases", ids: readIds(), asOf: reader.u64() };
    case COMPACT:
      return { kind: "compact", revision: reader.u64() };
    default:
      return readStep(reader, kind, { left: limits.transactionOperationsCeiling, depth: 0 });
  }
}

function readStep(reader: ByteReader, kind: number, budget: Budget): ActionStep {
  if (kind === PUT) {
    const key = readKey(reader);
    const value = readBoolean(reader) ? readValue(reader) : null;
    const lease = readBoolean(reader) ? reader.i64() : null;
    return { kind: "put", key, value, lease, returnsPrevious: readBoolean(reader) };
  }
  if (kind === DELETE) {
    return { kind: "delete", keys: readKeys(reader), returnsPrevious: readBoolean(reader) };
  }
  if (kind === IF) {
    const readNested = () => readStep(reader, reader.tag(STEPS, "operation"), budget);
    const checks = readWithin(reader, budget, readCheck);
    const steps = readWithin(reader, budget, readNested);
    return { kind: "if", checks, steps, elseSteps: readWithin(reader, budget, readNested) };
  }
  return {
    kind: "range",
    keys: readKeys(reader),
    limit: reader.u64(),
    sortBy: readChoice(reader, SORTS),
    descending: readBoolean(reader),
    returns: readChoice(reader, RETURNS),
    revisions: [reader.u64(), reader.u64()],
    created: [reader.u64(), reader.u64()],
  };
}

function readWithin<T>(reader: ByteReader, budget: Budget, read: (reader: ByteReader) => T): T[] {
  return readList(reader, () => {
    if (--budget.left < 0) throw new DecodeError("too many operations");
    if (++budget.depth > limits.operationsPerLargeCommandMax) {
      throw new DecodeError("operations are nested too deeply");
    }
    const one = read(reader);
    budget.depth--;
    return one;
  }, budget.left);
}

function writeCheck(writer: ByteWriter, check: ActionCheck): void {
  writeKeys(writer, check.keys);
  writer.u8(RELATIONS.indexOf(check.relation)).u8(TARGETS.indexOf(check.target));
  if (check.target === "value") writer.bytes(check.operand);
  else writer.i64(check.operand);
}

function readCheck(reader: ByteReader): ActionCheck {
  const [keys, relation] = [readKeys(reader), readChoice(reader, RELATIONS)];
  const target = readChoice(reader, TARGETS);
  return target === "value"
    ? { keys, relation, target, operand: readValue(reader) }
    : { keys, relation, target, operand: reader.i64() };
}

function writeKeys(writer: ByteWriter, keys: KeyOrRange): void {
  if (keys instanceof Uint8Array) writer.u8(0).bytes(keys);
  else writeRange(writer.u8(1), keys);
}

/** Reads a key or a range. A bound may have one extra byte, to lie just after the longest key. */
function readKeys(reader: ByteReader): KeyOrRange {
  return readBoolean(reader) ? readRange(reader, limits.keyBytesMax + 1) : readKey(reader);
}

function writeId(writer: ByteWriter, id: LeaseId): void {
  writer.i64(id);
}

function readChoice<T>(reader: ByteReader, choices: readonly T[]): T {
  const choice = choices[reader.u8()];
  if (choice === undefined) throw new DecodeError(`unknown choice at byte ${reader.offset - 1}`);
  return choice;
}

// --- Results -------------------------------------------------------------------------------------

export function writeActionResult(writer: ByteWriter, result: ActionResult): void {
  if (result.kind === "leases") writeList(writer.u8(LEASES), result.leases, writeLease);
  else if (result.kind === "branch") {
    writeBoolean(writer.u8(BRANCH), result.succeeded);
    writeList(writer, result.results, writeActionResult);
  } else {
    writeBoolean(writer.u8(ITEMS).u32(result.count), result.more);
    writeList(writer, result.items, writeKeyValue);
  }
}

export function readActionResult(reader: ByteReader): ActionResult {
  const kind = reader.tag([ITEMS, BRANCH, LEASES], "result");
  if (kind === LEASES) return { kind: "leases", leases: readList(reader, readLease) };
  return readResult(reader, kind, { left: limits.transactionOperationsCeiling, depth: 0 });
}

function readResult(reader: ByteReader, kind: number, budget: Budget): ActionStepResult {
  if (kind === ITEMS) {
    const [count, more] = [reader.u32(), readBoolean(reader)];
    const items = readList(reader, readKeyValue, limits.transactionItemsMax);
    return { kind: "items", items, count, more };
  }
  const readNested = () => readResult(reader, reader.tag([ITEMS, BRANCH], "result"), budget);
  const succeeded = readBoolean(reader);
  return { kind: "branch", succeeded, results: readWithin(reader, budget, readNested) };
}

function writeKeyValue(writer: ByteWriter, { key, item }: KeyValue): void {
  writeVersionAndLease(writer.bytes(key).u64(item.revision).bytes(item.value), item);
}

function readKeyValue(reader: ByteReader): KeyValue {
  const [key, revision] = [readKey(reader), reader.u64()];
  return {
    key,
    item: { value: readValue(reader), contentType: "", revision, ...readVersionAndLease(reader) },
  };
}
