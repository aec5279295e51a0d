/** Gives a put that names no content type that of its key. */

import { ok, type Result } from "../../../base/mod.ts";
import {
  fittingType,
  isJsonType,
  keptType,
  type StrictKind,
  syntaxOf,
} from "../../../model/mod.ts";
import type { Command, Mutation, Put, Step } from "../types.ts";

/** Fails with the kind of value that the key needs. `load` gives the start of a typed value. */
export function withKeptType<Former extends { readonly contentType: string }>(
  put: Put,
  former: Former | null | undefined,
  load: (former: Former) => Uint8Array,
): Result<Put, StrictKind> {
  if (!former) return ok(put);
  const { contentType } = former;
  // JSON as the default would turn a string into a number, so it is only for a new key.
  const next = isJsonType(put.contentType) ? { ...put, contentType: "text/plain" } : put;
  const type = put.keepsType === "always" && syntaxOf(contentType)
    ? keptType({ value: load(former), contentType }, next)
    : ok(fittingType(contentType, next));
  if (!type.ok) return type;
  return ok(type.value === put.contentType ? put : { ...put, contentType: type.value });
}

/** The command with `change` applied to each put that keeps its key's type. */
export function mapPuts(command: Command, change: (put: Put) => Put): Command {
  const map = <T extends Mutation | Step>(all: readonly T[]) =>
    all.map((one) => one.kind === "put" && one.keepsType ? change(one) : one);
  if ("action" in command) return command;
  return "mutations" in command
    ? { ...command, mutations: map(command.mutations) }
    : { ...command, steps: map(command.steps), elseSteps: map(command.elseSteps) };
}
