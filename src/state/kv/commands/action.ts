/** Plans an action (a transaction of etcd's API) on a draft, before the state is changed. */

import { EMPTY, err, ok, type Result } from "../../../base/mod.ts";
import { fittingType } from "../../../model/mod.ts";
import { RESULT_ITEM_OVERHEAD_BYTES } from "./action_codec.ts";
import {
  type DraftItem,
  type KeyAndDraftItem,
  preservedLifetime,
  type TransactionDraft,
  valueBytesOf,
} from "./draft.ts";
import { matchesRevisionFilters, satisfiesCheck, sortItems, valueBytesToCompare } from "./query.ts";
import type {
  ActionCheck,
  ActionStep,
  ActionStepResult,
  CommandRefusalReason,
  KeyValue,
  RangeQuery,
} from "../types.ts";

type Put = Extract<ActionStep, { kind: "put" }>;
type Planned = Result<ActionStepResult, CommandRefusalReason>;

/** Returns the step's result, and collects its mutations in `draft` without applying them. */
export function planActionStep(step: ActionStep, draft: TransactionDraft): Planned {
  // If item and lease are both missing, etcd reports the lease for a lone put, but the item within
  // a transaction. So a lone put checks its lease first.
  if (step.kind === "put" && lacksLease(step, draft)) return err("leaseMissing");
  return planWithinLimits(step, draft);
}

function planWithinLimits(step: ActionStep, draft: TransactionDraft): Planned {
  const planned = plan(step, draft);
  const exceeded = planned.ok ? draft.exceededLimit : null;
  return exceeded === null ? planned : err(exceeded);
}

function plan(step: ActionStep, draft: TransactionDraft): Planned {
  switch (step.kind) {
    case "range":
      return ok(range(step, draft));
    case "put":
      return put(step, draft);
    case "delete": {
      const { keys } = step;
      if (!(keys instanceof Uint8Array) && !step.returnsPrevious) {
        return ok({ kind: "items", items: [], count: draft.clearRange(keys), more: false });
      }
      const deleted = keys instanceof Uint8Array
        ? oneOrNone(keys, draft.delete(keys))
        : draft.deleteRange(keys);
      const items = step.returnsPrevious ? returned(deleted, draft) : [];
      return ok({ kind: "items", items, count: deleted.length, more: false });
    }
    case "if": {
      const succeeded = step.checks.every((check) => heldBefore(check, draft) || draft.isLacking);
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

function heldBefore(check: ActionCheck, draft: TransactionDraft): boolean {
  const { keys } = check;
  draft.countItem();
  const holdsFor = (item: DraftItem | null) =>
    satisfiesCheck(check, item && comparable(item, check, draft));
  if (keys instanceof Uint8Array) return holdsFor(draft.before.find(keys) ?? null);
  let isEmpty = true;
  for (const item of draft.before.range(keys, false)) {
    isEmpty = false;
    draft.countItem();
    draft.countCompared(valueBytesToCompare(check, item.length));
    if (draft.exceededLimit !== null || !(holdsFor(item) || draft.isLacking)) return false;
  }
  return !isEmpty || holdsFor(null);
}

/** The item with as much of its value as decides the check: at most one byte more than the operand. */
function comparable(item: DraftItem, check: ActionCheck, draft: TransactionDraft): DraftItem {
  if (check.target !== "value") return item;
  const { relation, operand: { length } } = check;
  const bytes = Math.min(valueBytesOf(item), length + 1);
  const isEquality = relation === "equal" || relation === "notEqual";
  const lengthDecides = length === 0 || (isEquality && bytes !== length);
  return lengthDecides ? draft.withLength(item, bytes) : draft.load(item, bytes);
}

function range(query: RangeQuery, draft: TransactionDraft): ActionStepResult {
  const { keys } = query;
  const all = keys instanceof Uint8Array ? oneOrNone(keys, draft.get(keys)) : draft.range(keys);
  const { length: count } = all;
  const matching = query.returns === "count"
    ? []
    : all.filter(({ item }) => matchesRevisionFilters(query, item));
  for (const { item } of matching) {
    draft.countCompared(valueBytesToCompare(query, valueBytesOf(item)));
  }
  const sortable = query.sortBy === "value" && matching.length > 1
    ? matching.map(({ key, item }) => ({ key, item: draft.loadResult(item) }))
    : matching;
  const sorted = draft.exceededLimit === null ? sortItems(query, sortable) : [];
  const taken = sorted.slice(0, query.limit || count);
  const items = returned(taken, draft, query.returns !== "keys");
  return { kind: "items", items, count, more: taken.length < matching.length };
}

function put(step: Put, draft: TransactionDraft): Planned {
  const { key, value, lease } = step;
  const present = value === null || lease === null ? draft.get(key) : undefined;
  if (present === null) return err("itemMissing");
  if (lacksLease(step, draft)) return err("leaseMissing");
  const mutation = {
    kind: "put",
    key,
    value: value ?? draft.load(present as DraftItem).value,
    contentType: value === null ? (present as DraftItem).contentType : typeFor(key, value, draft),
  } as const;
  const lifetime = lease === null
    ? preservedLifetime(present as DraftItem)
    : lease && { lifetime: { lease } };
  const previous = draft.put(lifetime ? { ...mutation, ...lifetime } : mutation);
  const isReturned = previous !== null && step.returnsPrevious;
  const items = isReturned ? returned([{ key, item: previous }], draft) : [];
  return ok({ kind: "items", items, count: items.length, more: false });
}

/** etcd's API has no types, so a key keeps its own if the value fits. */
function typeFor(key: Uint8Array, value: Uint8Array, draft: TransactionDraft): string {
  const former = draft.before.keepsTypes && draft.peek(key)?.contentType;
  return former ? fittingType(former, { value, contentType: "" }) : "";
}

function lacksLease({ lease }: Put, { before }: TransactionDraft): boolean {
  return !!lease && before.leases.get(lease) === undefined;
}

function oneOrNone(key: Uint8Array, item: DraftItem | null): KeyAndDraftItem[] {
  return item === null ? [] : [{ key, item }];
}

/** Keeps only the fields that results encode, and counts the items towards their size limit. */
function returned(
  items: readonly KeyAndDraftItem[],
  draft: TransactionDraft,
  hasValues = true,
): KeyValue[] {
  for (const { key, item } of items) {
    const valueBytes = hasValues ? valueBytesOf(item) : 0;
    draft.countReturned(RESULT_ITEM_OVERHEAD_BYTES + key.length + valueBytes);
  }
  return items.map(({ key, item }) => {
    const { value, revision, created, version, lease } = hasValues
      ? draft.loadResult(item)
      : draft.load(item, 0);
    const counts = { ...version !== undefined && { created, version }, ...lease && { lease } };
    return {
      key,
      item: { value: hasValues ? value : EMPTY, contentType: "", revision, ...counts },
    };
  });
}
