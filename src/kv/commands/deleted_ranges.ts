/** Finds the ranges that a command may delete, in any of its branches. */

import type { Command, KeyRange } from "../types.ts";
import { forEachStep, isStep } from "./action_codec.ts";

export function rangesDeletedBy(command: Command): readonly KeyRange[] {
  const ranges: KeyRange[] = [];
  if ("steps" in command) {
    for (const step of [...command.steps, ...command.elseSteps]) {
      if (step.kind === "deleteRange") ranges.push(step.range);
    }
  } else if ("action" in command && isStep(command.action)) {
    forEachStep(command.action, (step) => {
      if (step.kind === "delete" && "end" in step.keys) ranges.push(step.keys);
    });
  }
  return ranges;
}
