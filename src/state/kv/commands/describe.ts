/**
 * Commands as text for `keva inspect`: keys, names of records and sizes, but no values.
 */

import { formatLeaseId, printableText, printedKey } from "../../../base/mod.ts";
import { decodeCommand } from "./command.ts";
import type { Action, Check, KeyOrRange, Lifetime, Mutation, Step } from "../types.ts";

export function describeCommand(bytes: Uint8Array): string {
  const command = decodeCommand(bytes);
  if (!command.ok) return `unreadable command (${command.error})`;
  const { named, sender, author = sender?.account } = command.value;
  const once = [
    ...author === undefined ? [] : [`by ${printableText(author)}`],
    ...named === undefined ? [] : [`once as ${printedKey(named.name)}`],
  ];
  if ("action" in command.value) return [...once, describeAction(command.value.action)].join(", ");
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
  if ("lease" in lifetime) return ` in lease ${formatLeaseId(lifetime.lease)}`;
  return "afterMs" in lifetime ? ` for ${lifetime.afterMs} ms` : ` until ${lifetime.atMs}`;
}

function describeStep(step: Step): string {
  switch (step.kind) {
    case "put":
    case "delete":
      return describeMutation(step);
    case "deleteRange":
      return `delete ${describeKeys(step.range)}`;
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

function describeKeys(keys: KeyOrRange): string {
  if (keys instanceof Uint8Array) return printedKey(keys);
  const { start, end } = keys;
  return `from ${printedKey(start)} ${end === null ? "on" : `to ${printedKey(end)}`}`;
}

function describeAction(action: Action): string {
  switch (action.kind) {
    case "range":
      return `get ${describeKeys(action.keys)}`;
    case "put": {
      const { key, value, lease } = action;
      return `put ${printedKey(key)} (${value === null ? "same value" : `${value.length} bytes`})` +
        (lease ? describeLifetime({ lease }) : "");
    }
    case "delete":
      return `delete ${describeKeys(action.keys)}`;
    case "if": {
      const list = (parts: readonly string[]) => `(${parts.join(", ")})`;
      const checks = action.checks.map(({ keys, target, relation, operand }) =>
        `${target} of ${describeKeys(keys)} ${relation} ` +
        (target === "value" ? `${operand.length} bytes` : operand)
      );
      return `if ${list(checks)} then ${list(action.steps.map(describeAction))} ` +
        `else ${list(action.elseSteps.map(describeAction))}`;
    }
    case "grant":
      return `grant ${
        action.id ? `lease ${formatLeaseId(action.id)}` : "a lease"
      } for ${action.ttlMs} ms`;
    case "renew":
      return `renew leases ${action.ids.map(formatLeaseId).join(" ")}`;
    case "revoke":
      return `revoke lease ${formatLeaseId(action.id)}`;
    case "expireLeases":
      return `expire leases ${action.ids.map(formatLeaseId).join(" ")}`;
    case "revokeLeases":
      return `revoke leases ${action.ids.map(formatLeaseId).join(" ")}`;
    case "compact":
      return `compact to ${action.revision}`;
  }
}
