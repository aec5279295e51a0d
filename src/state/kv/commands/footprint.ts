/**
 * The footprint of a command: what it may touch in any of its branches, known before it is applied.
 * Only this file, the codecs, `describe.ts` and the state machine take commands apart. A new kind
 * of check or step does not compile until it is listed here.
 */

import { limits } from "../../../base/mod.ts";
import {
  AUTHOR_FORMAT_LEVEL,
  DENO_KV_STEPS_FORMAT_LEVEL,
  ETCD_API_FORMAT_LEVEL,
  LARGER_COMMANDS_FORMAT_LEVEL,
  LARGEST_COMMANDS_FORMAT_LEVEL,
  LEVELS,
  LOGIN_FORMAT_LEVEL,
  REGISTRY_FORMAT_LEVEL,
  SETTINGS_FORMAT_LEVEL,
  SHARING_FORMAT_LEVEL,
  syntaxOf,
} from "../../../model/mod.ts";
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
  RecordKind,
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
  /** A record is set or deleted. */
  readonly record?: (mutation: Extract<Mutation, RecordName>) => void;
  /** A part of the command cannot be decoded below this format level. */
  readonly level?: (level: number) => void;
};

const RECORD_LEVELS: Readonly<Record<RecordKind, number>> = {
  token: LEVELS.min,
  policy: LEVELS.min,
  setting: SETTINGS_FORMAT_LEVEL,
  member: REGISTRY_FORMAT_LEVEL,
  invitation: REGISTRY_FORMAT_LEVEL,
  login: LOGIN_FORMAT_LEVEL,
};

/** Reports the checks, then the steps, then the steps of the other branch. */
export function visitFootprint(command: Command, visitor: FootprintVisitor): void {
  if (command.sender !== undefined) visitor.level?.(SHARING_FORMAT_LEVEL);
  if (command.author !== undefined) visitor.level?.(AUTHOR_FORMAT_LEVEL);
  if ("action" in command) {
    visitor.level?.(ETCD_API_FORMAT_LEVEL);
    return visitAction(command.action, visitor);
  }
  for (const check of command.checks) visitCheck(check, visitor);
  if ("mutations" in command) {
    for (const mutation of command.mutations) visitStep(mutation, visitor);
    return;
  }
  const { checks, steps, elseSteps } = command;
  for (const step of steps) visitStep(step, visitor);
  for (const step of elseSteps) visitStep(step, visitor);
  const count = checks.length + steps.length + elseSteps.length;
  if (count > limits.operationsPerCommandMax) visitor.level?.(LARGER_COMMANDS_FORMAT_LEVEL);
  if (count > limits.operationsPerLargeCommandMax) visitor.level?.(LARGEST_COMMANDS_FORMAT_LEVEL);
}

function visitCheck(check: Check, visitor: FootprintVisitor): void {
  switch (check.kind) {
    case "value":
      return visitor.read?.(check.key);
    case "record":
      return visitor.level?.(RECORD_LEVELS[check.of]);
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
      if (step.kind === "putStamped") visitor.level?.(DENO_KV_STEPS_FORMAT_LEVEL);
      if (step.keepsType === "always") visitor.readIfTyped?.(step.key);
      const lease = leaseIdOfLifetime(step.lifetime);
      if (lease !== undefined) {
        visitor.level?.(ETCD_API_FORMAT_LEVEL);
        visitor.lease?.(lease);
      }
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
      if (step.kind === "combine") visitor.level?.(DENO_KV_STEPS_FORMAT_LEVEL);
      visitor.read?.(step.key);
      return visitor.write?.(step);
    case "deleteRange":
      return visitor.deleteRange?.(step.range);
    case "setRecord":
    case "deleteRecord":
      visitor.level?.(RECORD_LEVELS[step.of]);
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
      if (action.kind === "revokeLeases") visitor.level?.(SHARING_FORMAT_LEVEL);
      for (const id of action.ids) visitor.lease?.(id);
      return;
    case "grant":
    case "compact":
      return;
    default:
      return action satisfies never;
  }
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

/**
 * The lowest format level that knows all parts of the command. The content of a record or the
 * length of an action may need a higher one, which the maker of such a command checks. So may a put
 * that keeps its key's type, which has another form for lower levels (`put_types.ts`).
 */
export function requiredLevel(command: Command): number {
  let required = LEVELS.min;
  visitFootprint(command, { level: (level) => required = Math.max(required, level) });
  return required;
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
