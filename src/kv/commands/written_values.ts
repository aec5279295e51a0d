/** Tells from a command, before it is applied, whether and how much it may write to the disk. */

import { latin1Text, limits } from "../../base/mod.ts";
import type { Command, KeyRange, StoredItem } from "../types.ts";
import { forEachStep, isStep } from "./action_codec.ts";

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

/** The length of the stored values that the command may write again, which its own length hides. */
export function rewrittenBytes(command: Command, state: Items): number {
  let bytes = 0;
  if ("steps" in command) {
    const steps = [...command.steps, ...command.elseSteps];
    if (!steps.some(({ kind }) => kind === "append")) return 0;
    // An append also writes again what earlier steps have put under its key.
    const added = new Map<string, number>();
    for (const step of steps) {
      if (step.kind !== "append" && step.kind !== "put") continue;
      const name = latin1Text(step.key);
      const before = added.get(name) ?? 0;
      added.set(name, before + step.value.length);
      if (step.kind === "append") bytes += before + (state.find(step.key)?.length ?? 0);
    }
  } else if ("action" in command && isStep(command.action)) {
    forEachStep(command.action, (step) => {
      if (step.kind === "put" && step.value === null) bytes += state.find(step.key)?.length ?? 0;
    });
  }
  return bytes;
}

/**
 * The length of the values that a transaction may return. A get may also find what the transaction
 * itself has written, which is at most `commandBytes`.
 */
export function returnedBytes(command: Command, commandBytes: number, state: Items): number {
  if (!("steps" in command)) return 0;
  const ownBytes = writesValues(command) ? commandBytes : 0;
  let bytes = 0;
  for (const step of [...command.steps, ...command.elseSteps]) {
    if (step.kind === "get") bytes += (state.find(step.key)?.length ?? 0) + ownBytes;
  }
  return Math.min(bytes, limits.transactionResultBytesMax);
}

/** Whether the command deletes one of the present items without a condition. */
export function deletesItem(command: Command, state: Items): boolean {
  if ("action" in command || command.checks.length > 0) return false;
  return ("steps" in command ? command.steps : command.mutations).some((step) => {
    if (step.kind === "delete") return state.find(step.key) !== undefined;
    const [first] = step.kind === "deleteRange" ? state.range(step.range, false) : [];
    return first !== undefined;
  });
}
