/** Finds the keys whose stored values a command may read, in any of its branches. */

import type { Command, KeyOrRange } from "../types.ts";
import { forEachStep, isStep } from "./action_codec.ts";

const STEPS_THAT_READ: readonly string[] = ["get", "append", "sum", "min", "max", "combine"];

export function keysReadBy(command: Command): KeyOrRange[] {
  const keys: KeyOrRange[] = [];
  if (!("action" in command)) {
    for (const check of command.checks) if (check.kind === "value") keys.push(check.key);
    for (const step of "steps" in command ? [...command.steps, ...command.elseSteps] : []) {
      if ("key" in step && STEPS_THAT_READ.includes(step.kind)) keys.push(step.key);
    }
  } else if (isStep(command.action)) {
    forEachStep(command.action, (step) => {
      if (step.kind === "if") {
        for (const check of step.checks) if (check.target === "value") keys.push(check.keys);
      } else if (step.kind === "put") {
        if (step.returnsPrevious || step.value === null) keys.push(step.key);
      } else if (step.kind === "delete") {
        if (step.returnsPrevious) keys.push(step.keys);
      } else if (step.returns === "items" || step.sortBy === "value") keys.push(step.keys);
    });
  }
  return keys;
}
