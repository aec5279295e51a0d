/** Tells the commands that store values from those that a nearly full disk still accepts. */

import type { Command } from "../types.ts";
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
