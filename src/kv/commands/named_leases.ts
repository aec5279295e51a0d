/** Finds the leases that a command renews, ends or adds items to. */

import { leaseIdOfLifetime } from "../items/leases.ts";
import type { Command, LeaseId } from "../types.ts";
import { forEachStep, isStep } from "./action_codec.ts";

export function leasesNamedBy(command: Command): readonly LeaseId[] {
  const ids: LeaseId[] = [];
  if ("action" in command) {
    const { action } = command;
    if (action.kind === "revoke") return [action.id];
    if (!isStep(action)) return "ids" in action ? action.ids : ids;
    forEachStep(action, (step) => void (step.kind === "put" && step.lease && ids.push(step.lease)));
    return ids;
  }
  const steps = "mutations" in command
    ? command.mutations
    : [...command.steps, ...command.elseSteps];
  for (const step of steps) {
    const id = "lifetime" in step ? leaseIdOfLifetime(step.lifetime) : undefined;
    if (id !== undefined) ids.push(id);
  }
  return ids;
}
