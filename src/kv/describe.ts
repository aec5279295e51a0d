/**
 * Commands as text for `keva inspect`: keys, names of records and sizes, but no values.
 */

import { printableText, printedKey } from "../base/mod.ts";
import { decodeCommand } from "./command.ts";
import type { Check, Lifetime, Mutation, Step } from "./types.ts";

export function describeCommand(bytes: Uint8Array): string {
  const command = decodeCommand(bytes);
  if (!command.ok) return `unreadable command (${command.error})`;
  const { named } = command.value;
  const once = named === undefined ? [] : [`once as ${printedKey(named.name)}`];
  const checks = [...once, ...command.value.checks.map(describeCheck)];
  if ("mutations" in command.value) {
    return [...checks, ...command.value.mutations.map(describeMutation)].join(", ") || "nothing";
  }
  const steps = command.value.steps.map(describeStep);
  const elseSteps = command.value.elseSteps.map(describeStep);
  const parts = [...checks, `then ${steps.join(", ") || "nothing"}`];
  if (elseSteps.length > 0) parts.push(`else ${elseSteps.join(", ")}`);
  return `transaction: ${parts.join(", ")}`;
}

function describeCheck(check: Check): string {
  switch (check.kind) {
    case "revision":
      return `if ${printedKey(check.key)} at ${check.revision}`;
    case "exists":
      return `if ${printedKey(check.key)} exists`;
    case "value":
      return `if ${printedKey(check.key)} has a value of ${check.value.length} bytes`;
    case "record":
      return `if ${check.of} ${printableText(check.name)} at ${check.revision}`;
  }
}

function describeMutation(mutation: Mutation): string {
  switch (mutation.kind) {
    case "put":
      return `put ${printedKey(mutation.key)} (${mutation.value.length} bytes)` +
        describeLifetime(mutation.lifetime);
    case "delete":
      return `delete ${printedKey(mutation.key)}`;
    case "expire":
      return `delete up to ${mutation.countMax} expired items`;
    case "setRecord":
      return `set ${mutation.of} ${printableText(mutation.name)} (${mutation.body.length} bytes)`;
    case "deleteRecord":
      return `delete ${mutation.of} ${printableText(mutation.name)}`;
  }
}

function describeLifetime(lifetime: Lifetime | undefined): string {
  if (lifetime === undefined) return "";
  return "afterMs" in lifetime ? ` for ${lifetime.afterMs} ms` : ` until ${lifetime.atMs}`;
}

function describeStep(step: Step): string {
  switch (step.kind) {
    case "put":
    case "delete":
      return describeMutation(step);
    case "deleteRange": {
      const { start, end } = step.range;
      return `delete from ${printedKey(start)} ${end === null ? "on" : `to ${printedKey(end)}`}`;
    }
    case "combine":
      return `binary ${step.how} ${printedKey(step.key)}`;
    case "putStamped":
      return `${describeMutation({ ...step, kind: "put" })} with a versionstamp in its key`;
    case "append":
      return `append to ${printedKey(step.key)} (${step.value.length} bytes)`;
    default:
      return `${step.kind} ${printedKey(step.key)}`;
  }
}
