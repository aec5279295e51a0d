/** Tells from a command, before it is applied, whether and how much it may write to the disk. */

import { limits } from "../../base/mod.ts";
import type { Command, StoredItem } from "../types.ts";
import { forEachStep, isStep } from "./action_codec.ts";

type Items = { find(key: Uint8Array): StoredItem | undefined };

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
  const add = (key: Uint8Array) => void (bytes += state.find(key)?.length ?? 0);
  if ("steps" in command) {
    for (const step of [...command.steps, ...command.elseSteps]) {
      if (step.kind === "append") add(step.key);
    }
  } else if ("action" in command && isStep(command.action)) {
    forEachStep(command.action, (step) => {
      if (step.kind === "put" && step.value === null) add(step.key);
    });
  }
  return bytes;
}

/** The length of the values that a transaction may return, if it has `commandBytes` of its own. */
export function returnedBytes(command: Command, commandBytes: number, state: Items): number {
  if (!("steps" in command)) return 0;
  const ownBytes = writesValues(command) ? commandBytes : 0;
  let bytes = 0;
  for (const step of [...command.steps, ...command.elseSteps]) {
    if (step.kind === "get") bytes += (state.find(step.key)?.length ?? 0) + ownBytes;
  }
  return Math.min(bytes, limits.transactionResultBytesMax);
}
