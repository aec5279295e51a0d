/** Tells from a command, before it is applied, whether and how much it may write to value files. */

import type { Command, StoredItem } from "../types.ts";
import { forEachStep, isStep } from "./action_codec.ts";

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
export function rewrittenBytes(
  command: Command,
  state: { find(key: Uint8Array): StoredItem | undefined },
): number {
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
