/** Plans an operation, which is a transaction as etcd has them, before anything is changed. */

import { err, ok, type Result } from "../../base/mod.ts";
import { LISTED_BYTES } from "./action_codec.ts";
import { type Draft, sameLifetime } from "./draft.ts";
import { comparedBytes, holds, matches, sort, withoutValue } from "./query.ts";
import type {
  Compare,
  Item,
  Listed,
  Operation,
  OperationResult,
  RangeQuery,
  Refusal,
} from "../types.ts";

type Put = Extract<Operation, { kind: "set" }>;
type Planned = Result<OperationResult, Refusal>;

/** The mutations are in `draft` afterwards. */
export function planOperation(operation: Operation, draft: Draft): Planned {
  // If item and lease are both missing, etcd names the lease for a put, but the item in a transaction.
  if (operation.kind === "set" && lacksLease(operation, draft)) return err("leaseMissing");
  return planWithinLimits(operation, draft);
}

function planWithinLimits(operation: Operation, draft: Draft): Planned {
  const planned = plan(operation, draft);
  const excess = planned.ok ? draft.excess : null;
  return excess === null ? planned : err(excess);
}

function plan(operation: Operation, draft: Draft): Planned {
  switch (operation.kind) {
    case "range":
      return ok(range(operation, draft));
    case "set":
      return set(operation, draft);
    case "remove": {
      const { keys } = operation;
      const deleted = keys instanceof Uint8Array
        ? listed(keys, draft.delete(keys))
        : draft.deleteRange(keys);
      const items = operation.returnsPrevious ? returned(deleted, draft) : [];
      return ok({ kind: "items", items, count: deleted.length, more: false });
    }
    case "if": {
      const succeeded = operation.compares.every((compare) => heldBefore(compare, draft));
      const results: OperationResult[] = [];
      for (const one of succeeded ? operation.success : operation.failure) {
        const planned = planWithinLimits(one, draft);
        if (!planned.ok) return planned;
        results.push(planned.value);
      }
      return ok({ kind: "branch", succeeded, results });
    }
  }
}

function heldBefore(compare: Compare, draft: Draft): boolean {
  const { keys } = compare;
  draft.examined();
  if (keys instanceof Uint8Array) return holds(compare, draft.before.get(keys) ?? null);
  let isEmpty = true;
  for (const [, item] of draft.before.items(keys, false)) {
    isEmpty = false;
    draft.examined();
    draft.compared(comparedBytes(compare, item));
    if (draft.excess !== null || !holds(compare, item)) return false;
  }
  return !isEmpty || holds(compare, null);
}

function range(query: RangeQuery, draft: Draft): OperationResult {
  const { keys } = query;
  const all = keys instanceof Uint8Array ? listed(keys, draft.get(keys)) : draft.range(keys);
  const { length: count } = all;
  const matching = query.returns === "count" ? [] : all.filter(({ item }) => matches(query, item));
  for (const { item } of matching) draft.compared(comparedBytes(query, item));
  const taken = (draft.excess === null ? sort(query, matching) : []).slice(0, query.limit || count);
  const items = returned(query.returns === "keys" ? taken.map(withoutValue) : taken, draft);
  return { kind: "items", items, count, more: taken.length < matching.length };
}

function set(operation: Put, draft: Draft): Planned {
  const { key, value, lease } = operation;
  const present = value === null || lease === null ? draft.get(key) : undefined;
  if (present === null) return err("itemMissing");
  if (lacksLease(operation, draft)) return err("leaseMissing");
  const put = {
    kind: "put",
    key,
    value: value ?? (present as Item).value,
    contentType: value === null ? (present as Item).contentType : "",
  } as const;
  const lifetime = lease === null
    ? sameLifetime(present as Item)
    : lease && { lifetime: { lease } };
  const previous = draft.put(lifetime ? { ...put, ...lifetime } : put);
  const isReturned = previous !== null && operation.returnsPrevious;
  const items = isReturned ? returned([{ key, item: previous }], draft) : [];
  return ok({ kind: "items", items, count: items.length, more: false });
}

function lacksLease({ lease }: Put, { before }: Draft): boolean {
  return !!lease && before.leases.get(lease) === undefined;
}

function listed(key: Uint8Array, item: Item | null): Listed[] {
  return item === null ? [] : [{ key, item }];
}

/** Counts the items, and keeps only what the outcome of an action can contain. */
function returned(items: readonly Listed[], draft: Draft): Listed[] {
  return items.map(({ key, item: { value, revision, created, version, lease } }) => {
    draft.returned(LISTED_BYTES + key.length + value.length);
    const counts = { ...version !== undefined && { created, version }, ...lease && { lease } };
    return { key, item: { value, contentType: "", revision, ...counts } };
  });
}
