/** Tells from a command, before it is applied, whether and how much it may write to the disk. */

import { bytesEqual, latin1Text, limits } from "../../../base/mod.ts";
import type { Command, KeyRange, StoredItem } from "../types.ts";
import { unconditionalStepsOf, visitFootprint, writingStepsOf } from "./footprint.ts";
import { stampedKey } from "./transaction.ts";

type Items = {
  find(key: Uint8Array): StoredItem | undefined;
  range(range: KeyRange, reverse: boolean): Iterable<StoredItem>;
};

/** Whether any branch of the command writes a value. An overwrite takes new disk space too. */
export function writesValues(command: Command): boolean {
  return writingStepsOf(command).length > 0;
}

/**
 * The values among which that of `item` must be, given the command that wrote it. None if it may
 * have been computed from a stored value.
 */
export function candidateValues(
  command: Command,
  item: Pick<StoredItem, "key" | "revision" | "length">,
): Uint8Array[] {
  const values: Uint8Array[] = [];
  for (const step of writingStepsOf(command)) {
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
  const add = (key: Uint8Array, value: Uint8Array) => {
    const name = latin1Text(key);
    added.set(name, (added.get(name) ?? 0) + value.length);
  };
  const lengthOf = (key: Uint8Array) => {
    const name = latin1Text(key);
    return (state.find(key)?.length ?? 0) + (pending.get(name) ?? 0) + (added.get(name) ?? 0);
  };
  visitFootprint(command, {
    get: (key) => returned += lengthOf(key),
    write: (step) => {
      if (step.kind === "append") rewritten += Math.min(lengthOf(step.key), step.bytesMax);
      else if (step.kind !== "put") return;
      if (step.value === null) rewritten += lengthOf(step.key);
      else add(step.key, step.value);
    },
  });
  return { rewritten, returned: Math.min(returned, limits.transactionResultBytesMax), added };
}

/** Whether the command deletes at least `bytes` of present keys and values without a condition. */
export function deletesAtLeast(command: Command, bytes: number, state: Items): boolean {
  for (const step of unconditionalStepsOf(command)) {
    const items = step.kind === "deleteRange"
      ? state.range(step.range, false)
      : [step.kind === "delete" ? state.find(step.key) : undefined];
    for (const item of items) {
      if (item !== undefined && (bytes -= item.key.length + item.length) <= 0) return true;
    }
  }
  return false;
}
