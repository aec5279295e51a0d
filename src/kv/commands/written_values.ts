/** Tells from a command, before it is applied, whether and how much it may write to the disk. */

import { bytesEqual, latin1Text, limits } from "../../base/mod.ts";
import type { ActionStep, Command, KeyRange, Mutation, Step, StoredItem } from "../types.ts";
import { forEachStep, isStep } from "./action_codec.ts";
import { stampedKey } from "./transaction.ts";

type Items = {
  find(key: Uint8Array): StoredItem | undefined;
  range(range: KeyRange, reverse: boolean): Iterable<StoredItem>;
};

/** Whether any branch of the command writes a value. An overwrite takes new disk space too. */
export function writesValues(command: Command): boolean {
  if ("mutations" in command) return command.mutations.some(({ kind }) => kind === "put");
  if ("steps" in command) {
    return [...command.steps, ...command.elseSteps]
      .some(({ kind }) => kind !== "get" && kind !== "delete" && kind !== "deleteRange");
  }
  let hasPut = false;
  if (isStep(command.action)) {
    forEachStep(command.action, ({ kind }) => void (hasPut ||= kind === "put"));
  }
  return hasPut;
}

/**
 * The values among which that of `item` must be, given the command that wrote it. None if it may
 * have been computed from a stored value.
 */
export function candidateValues(
  command: Command,
  item: Pick<StoredItem, "key" | "revision" | "length">,
): Uint8Array[] {
  const steps: (Mutation | Step | ActionStep)[] = [];
  if ("mutations" in command) steps.push(...command.mutations);
  else if ("steps" in command) steps.push(...command.steps, ...command.elseSteps);
  else if (isStep(command.action)) forEachStep(command.action, (step) => void steps.push(step));
  const values: Uint8Array[] = [];
  for (const step of steps) {
    if (!("key" in step) || step.kind === "get" || step.kind === "delete") continue;
    const key = step.kind === "putStamped" ? stampedKey(step.key, item.revision) : step.key;
    if (!bytesEqual(key, item.key)) continue;
    const isVerbatim = step.kind === "put" || step.kind === "putStamped" ||
      (step.kind === "append" && step.value.length >= item.length);
    if (!isVerbatim || step.value === null) return [];
    values.push(step.value);
  }
  return values;
}

/** Upper bounds for what a command does with stored values, which its own length does not tell. */
export type ValueUse = {
  /** The length of the values that it writes again, and of those that it returns. */
  readonly rewritten: number;
  readonly returned: number;
  /** How much longer it makes the value of each key, which is given as Latin-1. */
  readonly added: ReadonlyMap<string, number>;
};

/** `pending` has what earlier commands, which `state` has not applied yet, add to each value. */
export function valueUseOf(
  command: Command,
  state: Items,
  pending: ReadonlyMap<string, number>,
): ValueUse {
  const added = new Map<string, number>();
  let [rewritten, returned] = [0, 0];
  const add = ({ key, value }: { readonly key: Uint8Array; readonly value: Uint8Array }) => {
    const name = latin1Text(key);
    added.set(name, (added.get(name) ?? 0) + value.length);
  };
  const lengthOf = (key: Uint8Array) => {
    const name = latin1Text(key);
    return (state.find(key)?.length ?? 0) + (pending.get(name) ?? 0) + (added.get(name) ?? 0);
  };
  if (!("action" in command)) {
    const steps = "steps" in command ? [...command.steps, ...command.elseSteps] : command.mutations;
    for (const step of steps) {
      if (step.kind === "get") returned += lengthOf(step.key);
      if (step.kind === "append") rewritten += Math.min(lengthOf(step.key), step.bytesMax);
      if (step.kind === "append" || step.kind === "put") add(step);
    }
  } else if (isStep(command.action)) {
    forEachStep(command.action, (step) => {
      if (step.kind !== "put") return;
      if (step.value === null) rewritten += lengthOf(step.key);
      else add({ key: step.key, value: step.value });
    });
  }
  return { rewritten, returned: Math.min(returned, limits.transactionResultBytesMax), added };
}

/** Whether the command deletes at least `bytes` of present keys and values without a condition. */
export function deletesAtLeast(command: Command, bytes: number, state: Items): boolean {
  if ("action" in command || command.checks.length > 0) return false;
  for (const step of "steps" in command ? command.steps : command.mutations) {
    const items = step.kind === "deleteRange"
      ? state.range(step.range, false)
      : [step.kind === "delete" ? state.find(step.key) : undefined];
    for (const item of items) {
      if (item !== undefined && (bytes -= item.key.length + item.length) <= 0) return true;
    }
  }
  return false;
}
