/**
 * The footprint of a command: what it may touch in any of its branches, known before it is applied.
 * Only this file, the codecs, `describe.ts` and the state machine take commands apart. A new kind
 * of check or step does not compile until it is listed here.
 */

import { syntaxOf } from "../../../model/mod.ts";
import { leaseIdOfLifetime } from "../items/leases.ts";
import type {
  Action,
  ActionCheck,
  ActionStep,
  Check,
  Command,
  KeyOrRange,
  KeyRange,
  LeaseId,
  Mutation,
  RangeQuery,
  RecordName,
  Step,
  StoredItem,
} from "../types.ts";

/** A step that stores a value under its key. */
export type WritingStep = Exclude<
  Extract<Step | ActionStep, { readonly key: Uint8Array }>,
  { readonly kind: "get" | "delete" }
>;

/** Every request is visited, so a visitor has callbacks only for what it needs, and no lists. */
export type FootprintVisitor = {
  /** The stored values of these keys are read. */
  readonly read?: (keys: KeyOrRange) => void;
  /** The stored value is read if its type is JSON, YAML or TOML. */
  readonly readIfTyped?: (key: Uint8Array) => void;
  /** A transaction returns the item of this key. */
  readonly get?: (key: Uint8Array) => void;
  /** An action looks at items, with or without their values. */
  readonly compare?: (check: ActionCheck) => void;
  readonly query?: (query: RangeQuery) => void;
  readonly write?: (step: WritingStep) => void;
  readonly deleteRange?: (range: KeyRange) => void;
  /** An existing lease is renewed, is ended or gets an item. */
  readonly lease?: (id: LeaseId) => void;
  /** The revision of a record is compared. */
  readonly compareRecord?: (check: Extract<Check, RecordName>) => void;
  /** A record is set or deleted. */
  readonly record?: (mutation: Extract<Mutation, RecordName>) => void;
};

/** Reports the checks, then the steps, then the steps of the other branch. */
export function visitFootprint(command: Command, visitor: FootprintVisitor): void {
  if ("action" in command) return visitAction(command.action, visitor);
  for (const check of command.checks) visitCheck(check, visitor);
  if ("mutations" in command) {
    for (const mutation of command.mutations) visitStep(mutation, visitor);
    return;
  }
  for (const step of command.steps) visitStep(step, visitor);
  for (const step of command.elseSteps) visitStep(step, visitor);
}

function visitCheck(check: Check, visitor: FootprintVisitor): void {
  switch (check.kind) {
    case "value":
      return visitor.read?.(check.key);
    case "record":
      return visitor.compareRecord?.(check);
    case "revision":
    case "exists":
      return;
    default:
      return check satisfies never;
  }
}

function visitStep(step: Mutation | Step, visitor: FootprintVisitor): void {
  switch (step.kind) {
    case "put":
    case "putStamped": {
      if (step.keepsType === "always") visitor.readIfTyped?.(step.key);
      const lease = leaseIdOfLifetime(step.lifetime);
      if (lease !== undefined) visitor.lease?.(lease);
      return visitor.write?.(step);
    }
    case "get":
      visitor.read?.(step.key);
      return visitor.get?.(step.key);
    case "append":
    case "sum":
    case "min":
    case "max":
    case "combine":
      visitor.read?.(step.key);
      return visitor.write?.(step);
    case "deleteRange":
      return visitor.deleteRange?.(step.range);
    case "setRecord":
    case "deleteRecord":
      return visitor.record?.(step);
    case "delete":
    case "expire":
      return;
    default:
      return step satisfies never;
  }
}

function visitAction(action: Action, visitor: FootprintVisitor): void {
  switch (action.kind) {
    case "put":
      if (action.returnsPrevious || action.value === null) visitor.read?.(action.key);
      if (action.lease) visitor.lease?.(action.lease);
      return visitor.write?.(action);
    case "range":
      if (action.returns === "items" || action.sortBy === "value") visitor.read?.(action.keys);
      return visitor.query?.(action);
    case "delete":
      if (action.returnsPrevious) visitor.read?.(action.keys);
      if ("end" in action.keys) visitor.deleteRange?.(action.keys);
      return;
    case "if":
      for (const check of action.checks) {
        if (check.target === "value") visitor.read?.(check.keys);
        visitor.compare?.(check);
      }
      for (const step of action.steps) visitAction(step, visitor);
      for (const step of action.elseSteps) visitAction(step, visitor);
      return;
    case "revoke":
      return visitor.lease?.(action.id);
    case "renew":
    case "expireLeases":
    case "revokeLeases":
      for (const id of action.ids) visitor.lease?.(id);
      return;
    case "grant":
    case "compact":
      return;
    default:
      return action satisfies never;
  }
}

/** Whether the command has one list of mutations, unlike a transaction or an action. */
export function isWrite(command: Command): boolean {
  return "mutations" in command;
}

/** A write without checks reads no range, and at most the values that it replaces. */
export function isBlindWrite(command: Command): boolean {
  return "mutations" in command && command.checks.length === 0;
}

export function keysReadBy(
  command: Command,
  state: { find(key: Uint8Array): StoredItem | undefined },
): KeyOrRange[] {
  const all: KeyOrRange[] = [];
  visitFootprint(command, {
    read: (keys) => all.push(keys),
    readIfTyped: (key) => syntaxOf(state.find(key)?.contentType ?? "") && all.push(key),
  });
  return all;
}

export function writingStepsOf(command: Command): WritingStep[] {
  const all: WritingStep[] = [];
  visitFootprint(command, { write: (step) => all.push(step) });
  return all;
}

export function rangesDeletedBy(command: Command): KeyRange[] {
  const all: KeyRange[] = [];
  visitFootprint(command, { deleteRange: (range) => all.push(range) });
  return all;
}

export function leasesNamedBy(command: Command): LeaseId[] {
  const all: LeaseId[] = [];
  visitFootprint(command, { lease: (id) => all.push(id) });
  return all;
}

export function recordsChangedBy(command: Command): Extract<Mutation, RecordName>[] {
  const all: Extract<Mutation, RecordName>[] = [];
  visitFootprint(command, { record: (mutation) => all.push(mutation) });
  return all;
}

/** Undefined for a write or a transaction. */
export function actionKindOf(command: Command): Action["kind"] | undefined {
  return "action" in command ? command.action.kind : undefined;
}

/** The steps of a write or a transaction that has no checks. Other commands give none. */
export function unconditionalStepsOf(command: Command): readonly (Mutation | Step)[] {
  if ("action" in command || command.checks.length > 0) return [];
  return "steps" in command ? command.steps : command.mutations;
}
