/** What an argument or the value of an option stands for, so that Tab can complete it. */

import type { Argument, Option } from "@commander-js/extra-typings";

export type ValueKind =
  | "path"
  | "key"
  | "member"
  | "devNode"
  | "profile"
  | "token"
  | "certificate"
  | "lease"
  | "rule"
  | "other";

export type Parameter = Pick<Argument, "name"> | Pick<Option, "name" | "flags">;

const BY_PLACEHOLDER: Readonly<Record<string, ValueKind>> = {
  path: "path",
  file: "path",
  dir: "path",
  dirs: "path",
  target: "path",
  backup: "path",
  key: "key",
  prefix: "key",
  node: "member",
};

const declared = new WeakMap<Parameter, ValueKind>();

/** Declares what Tab offers for a parameter whose placeholder, such as `<name>`, does not tell. */
export function withValueKind<T extends Parameter>(kind: ValueKind, parameter: T): T {
  declared.set(parameter, kind);
  return parameter;
}

export function valueKindOf(parameter: Parameter): ValueKind {
  const placeholder = "flags" in parameter
    ? /[<[](\w+)/.exec(parameter.flags)?.[1]
    : parameter.name();
  return declared.get(parameter) ?? BY_PLACEHOLDER[placeholder ?? ""] ?? "other";
}
