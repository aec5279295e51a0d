/** Plans an action (a transaction of etcd's API) on a draft, before the state is changed. */

import { err, ok, type Result } from "../../base/mod.ts";
import { KEY_VALUE_BYTES } from "./action_codec.ts";
import { type Draft, sameLifetime } from "./draft.ts";
import { comparedBytes, isWithinBounds, satisfiesCheck, sortItems, withoutValue } from "./query.ts";
import type {
  ActionCheck,
  ActionStep,
  ActionStepResult,
  Item,
  KeyValue,
  RangeQuery,
  Refusal,
} from "../types.ts";

type Put = Extract<ActionStep, { kind: "put" }>;
type Planned = Result<ActionStepResult, Refusal>;

/** Returns the step's result, and collects its mutations in `draft` without applying them. */
export function planActionStep(step: ActionStep, draft: Draft): Planned {
  // If item and lease are both missing, etcd reports the lease for a lone put, but the item within
  // a transaction. So a lone put checks its lease first.
  if (step.kind === "put" && lacksLease(step, draft)) return err("leaseMissing");
  return planWithinLimits(step, draft);
}

function planWithinLimits(step: ActionStep, draft: Draft): Planned {
  const planned = plan(step, draft);
  const exceeded = planned.ok ? draft.exceededLimit : null;
  return exceeded === null ? planned : err(exceeded);
}

function plan(step: ActionStep, draft: Draft): Planned {
  switch (step.kind) {
    case "range":
      return ok(range(step, draft));
    case "put":
      return put(step, draft);
    case "delete": {
      const { keys } = step;
      const deleted = keys instanceof Uint8Array
        ? oneOrNone(keys, draft.delete(keys))
        : draft.deleteRange(keys);
      const items = step.returnsPrevious ? returned(deleted, draft) : [];
      return ok({ kind: "items", items, count: deleted.length, more: false });
    }
    case "if": {
      const succeeded = step.checks.every((check) => heldBefore(check, draft));
      const results: ActionStepResult[] = [];
      for (const one of succeeded ? step.steps : step.elseSteps) {
        const planned = planWithinLimits(one, draft);
        if (!planned.ok) return planned;
        results.push(planned.value);
      }
      return ok({ kind: "branch", succeeded, results });
    }
  }
}

function heldBefore(check: ActionCheck, draft: Draft): boolean {
  const { keys } = check;
  draft.countItem();
  if (keys instanceof Uint8Array) return satisfiesCheck(check, draft.before.get(keys) ?? null);
  let isEmpty = true;
  for (const [, item] of draft.before.items(keys, false)) {
    isEmpty = false;
    draft.countItem();
    draft.countCompared(comparedBytes(check, item));
    if (draft.exceededLimit !== null || !satisfiesCheck(check, item)) return false;
  }
  return !isEmpty || satisfiesCheck(check, null);
}

function range(query: RangeQuery, draft: Draft): ActionStepResult {
  const { keys } = query;
  const all = keys instanceof Uint8Array ? oneOrNone(keys, draft.get(keys)) : draft.range(keys);
  const { length: count } = all;
  const matching = query.returns === "count"
    ? []
    : all.filter(({ item }) => isWithinBounds(query, item));
  for (const { item } of matching) draft.countCompared(comparedBytes(query, item));
  const sorted = draft.exceededLimit === null ? sortItems(query, matching) : [];
  const taken = sorted.slice(0, query.limit || count);
  const items = returned(query.returns === "keys" ? taken.map(withoutValue) : taken, draft);
  return { kind: "items", items, count, more: taken.length < matching.length };
}

function put(step: Put, draft: Draft): Planned {
  const { key, value, lease } = step;
  const present = value === null || lease === null ? draft.get(key) : undefined;
  if (present === null) return err("itemMissing");
  if (lacksLease(step, draft)) return err("leaseMissing");
  const mutation = {
    kind: "put",
    key,
    value: value ?? (present as Item).value,
    contentType: value === null ? (present as Item).contentType : "",
  } as const;
  const lifetime = lease === null
    ? sameLifetime(present as Item)
    : lease && { lifetime: { lease } };
  const previous = draft.put(lifetime ? { ...mutation, ...lifetime } : mutation);
  const isReturned = previous !== null && step.returnsPrevious;
  const items = isReturned ? returned([{ key, item: previous }], draft) : [];
  return ok({ kind: "items", items, count: items.length, more: false });
}

function lacksLease({ lease }: Put, { before }: Draft): boolean {
  return !!lease && before.leases.get(lease) === undefined;
}

function oneOrNone(key: Uint8Array, item: Item | null): KeyValue[] {
  return item === null ? [] : [{ key, item }];
}

/** Keeps only the fields that results encode, and counts the items towards their size limit. */
function returned(items: readonly KeyValue[], draft: Draft): KeyValue[] {
  return items.map(({ key, item: { value, revision, created, version, lease } }) => {
    draft.countReturned(KEY_VALUE_BYTES + key.length + value.length);
    const counts = { ...version !== undefined && { created, version }, ...lease && { lease } };
    return { key, item: { value, contentType: "", revision, ...counts } };
  });
}
