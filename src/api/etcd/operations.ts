/**
 * Converts etcd's key-value requests to operations of the service, and validates them as etcd does.
 */

import { EMPTY, err, latin1Text, ok } from "../../base/mod.ts";
import {
  type ActionCheck,
  type ActionStepRequest,
  actionStepsMax,
  type KeyOrRange,
} from "../service/mod.ts";
import type { Reply } from "../grpc/method.ts";
import { refusal } from "../http/errors.ts";
import type { Decoded } from "../protobuf/schema.ts";
import { errors } from "./errors.ts";
import type {
  COMPARE,
  DELETE_REQUEST,
  PUT_REQUEST,
  RANGE_REQUEST,
  REQUEST_OP,
  TXN_REQUEST,
} from "./messages.ts";

type Converted = Reply<ActionStepRequest>;

const SORTS = ["key", "version", "created", "revision", "value"] as const;
const DESCEND = 2;
const RELATIONS = ["equal", "greater", "less", "notEqual"] as const;
const TARGETS = ["version", "created", "revision", "value", "lease"] as const;
const NO_KEY = err(refusal("keyEmpty", "A key has at least one byte."));

/** Converts etcd's key and range end. An end of one zero byte means all keys from `key` on. */
export function keysOf(key: Uint8Array, end: Uint8Array): KeyOrRange {
  if (end.length === 0) return key;
  return { start: key, end: end.length === 1 && end[0] === 0 ? null : end };
}

export function rangeOperation(request: Decoded<typeof RANGE_REQUEST>): Converted {
  if (request.key.length === 0) return NO_KEY;
  const sortBy = SORTS[request.sort_target];
  if (sortBy === undefined || request.sort_order < 0 || request.sort_order > DESCEND) {
    return err(errors.sortOption);
  }
  return ok({
    kind: "range",
    keys: keysOf(request.key, request.range_end),
    limit: toNonNegative(request.limit),
    revision: toNonNegative(request.revision),
    sortBy,
    descending: request.sort_order === DESCEND,
    returns: request.count_only ? "count" : request.keys_only ? "keys" : "items",
    revisions: [toNonNegative(request.min_mod_revision), upperBound(request.max_mod_revision)],
    created: [toNonNegative(request.min_create_revision), upperBound(request.max_create_revision)],
  });
}

export function putOperation(request: Decoded<typeof PUT_REQUEST>): Converted {
  const { key, value, lease, ignore_value, ignore_lease } = request;
  if (key.length === 0) return NO_KEY;
  if (ignore_value && value.length > 0) return err(errors.valueProvided);
  if (ignore_lease && lease !== 0n) return err(errors.leaseProvided);
  return ok({
    kind: "put",
    key,
    value: ignore_value ? null : value,
    lease: ignore_lease ? null : lease,
    returnsPrevious: request.prev_kv,
  });
}

export function deleteOperation(request: Decoded<typeof DELETE_REQUEST>): Converted {
  const { key, range_end, prev_kv } = request;
  if (key.length === 0) return NO_KEY;
  return ok({ kind: "delete", keys: keysOf(key, range_end), returnsPrevious: prev_kv });
}

/** `countMax` is the most compares, and the most operations in each branch. */
export function txnOperation(request: Decoded<typeof TXN_REQUEST>, countMax: number): Converted {
  if (sizeOf(request) > actionStepsMax(countMax)) return err(errors.tooManyOperations);
  const operation = nested(request, countMax);
  const mayConflict = (operations: typeof request.success) =>
    operations.length > 1 || operations[0]?.request_txn !== undefined;
  if (!operation.ok || !(mayConflict(request.success) || mayConflict(request.failure))) {
    return operation;
  }
  return writesOf(operation.value) === null ? err(errors.duplicateKey) : operation;
}

/** Counts the transaction itself, and all compares and operations in it. */
function sizeOf({ compare, success, failure }: Decoded<typeof TXN_REQUEST>): number {
  const add = (sum: number, { request_txn: inner }: Decoded<typeof REQUEST_OP>): number =>
    sum + (inner ? sizeOf(inner as Decoded<typeof TXN_REQUEST>) : 1);
  return failure.reduce(add, success.reduce(add, 1 + compare.length));
}

/**
 * Converts a transaction whose lists may have `countMax` elements each. As in etcd, the length of
 * its longest list is subtracted from that limit for the transactions nested in it.
 */
function nested(request: Decoded<typeof TXN_REQUEST>, countMax: number): Converted {
  const count = Math.max(request.compare.length, request.success.length, request.failure.length);
  if (count > countMax) return err(errors.tooManyOperations);
  const convert = (operation: Decoded<typeof REQUEST_OP>): Converted => {
    const { request_range, request_put, request_delete_range, request_txn } = operation;
    if (request_put) return putOperation(request_put);
    if (request_range) return rangeOperation(request_range);
    if (request_delete_range) return deleteOperation(request_delete_range);
    if (request_txn) return nested(request_txn as typeof request, countMax - count);
    return err(errors.noOperation);
  };
  const checks = all(request.compare, compareOf);
  if (!checks.ok) return checks;
  const success = all(request.success, convert);
  if (!success.ok) return success;
  const failure = all(request.failure, convert);
  if (!failure.ok) return failure;
  return ok({
    kind: "if",
    checks: checks.value,
    steps: success.value,
    elseSteps: failure.value,
  });
}

/** Converts a compare. An operand that is missing, or not for its target, counts as 0 or empty. */
function compareOf(compare: Decoded<typeof COMPARE>): Reply<ActionCheck> {
  if (compare.key.length === 0) return NO_KEY;
  const keys = keysOf(compare.key, compare.range_end);
  const [relation, target] = [RELATIONS[compare.result], TARGETS[compare.target]];
  if (relation === undefined || target === undefined) return err(errors.compareOption);
  if (target === "value") return ok({ keys, relation, target, operand: compare.value ?? EMPTY });
  const { version, create_revision: created, mod_revision: revision, lease } = compare;
  return ok({
    keys,
    relation,
    target,
    operand: { version, created, revision, lease }[target] ?? 0n,
  });
}

/**
 * The keys that an operation puts and the ranges that it deletes, as strings for fast comparison.
 */
type Writes = {
  readonly puts: readonly string[];
  readonly deletes: readonly (readonly [start: string, end: string | null])[];
};

/** Collects what an operation may write. Null if it could put a key twice, or put and delete it. */
function writesOf(operation: ActionStepRequest): Writes | null {
  if (operation.kind === "put") return { puts: [latin1Text(operation.key)], deletes: [] };
  if (operation.kind === "delete") return { puts: [], deletes: [textsOf(operation.keys)] };
  if (operation.kind === "range") return { puts: [], deletes: [] };
  const [success, failure] = [writesOfAll(operation.steps), writesOfAll(operation.elseSteps)];
  return success && failure &&
    { puts: success.puts.concat(failure.puts), deletes: success.deletes.concat(failure.deletes) };
}

function writesOfAll(operations: readonly ActionStepRequest[]): Writes | null {
  const puts = new Set<string>();
  const deletes: Writes["deletes"][number][] = [];
  for (const operation of operations) {
    const own = writesOf(operation);
    if (own === null || own.puts.some((key) => puts.has(key) || isDeleted(key, deletes))) {
      return null;
    }
    if (own.deletes.length > 0 && puts.values().some((key) => isDeleted(key, own.deletes))) {
      return null;
    }
    for (const key of own.puts) puts.add(key);
    deletes.push(...own.deletes);
  }
  return { puts: [...puts], deletes };
}

function isDeleted(key: string, deletes: Writes["deletes"]): boolean {
  return deletes.some((range) => key >= range[0] && (range[1] === null || key < range[1]));
}

function textsOf(keys: KeyOrRange): [start: string, end: string | null] {
  if (keys instanceof Uint8Array) return [latin1Text(keys), `${latin1Text(keys)}\0`];
  return [latin1Text(keys.start), keys.end && latin1Text(keys.end)];
}

function all<T, U>(values: readonly T[], convert: (value: T) => Reply<U>): Reply<U[]> {
  const converted: U[] = [];
  for (const value of values) {
    const one = convert(value);
    if (!one.ok) return one;
    converted.push(one.value);
  }
  return ok(converted);
}

/** Clamps a number to the safe integers from 0 on. etcd treats a negative number as absent. */
export function toNonNegative(number: number): number {
  return Math.min(Math.max(0, number), Number.MAX_SAFE_INTEGER);
}

function upperBound(number: number): number {
  return number === 0 ? Number.MAX_SAFE_INTEGER : toNonNegative(number);
}
