/** What an argument or the value of an option stands for, so that Tab can complete it. */

import type { Argument, Option } from "@commander-js/extra-typings";

export type CompletionKind =
  | "path"
  | "key"
  | "member"
  | "devNode"
  | "profile"
  | "token"
  | "certificate"
  | "lease"
  | "owner"
  | "quota"
  | "rule"
  | "other";

export type ArgumentOrOption = Pick<Argument, "name"> | Pick<Option, "name" | "flags">;

const BY_PLACEHOLDER: Readonly<Record<string, CompletionKind>> = {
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

const declared = new WeakMap<ArgumentOrOption, CompletionKind>();

/** Declares what Tab offers for a parameter whose placeholder, such as `<name>`, does not tell. */
export function withCompletionKind<T extends ArgumentOrOption>(
  kind: CompletionKind,
  parameter: T,
): T {
  declared.set(parameter, kind);
  return parameter;
}

export function getCompletionKind(parameter: ArgumentOrOption): CompletionKind {
  const placeholder = "flags" in parameter
    ? /[<[](\w+)/.exec(parameter.flags)?.[1]
    : parameter.name();
  return declared.get(parameter) ?? BY_PLACEHOLDER[placeholder ?? ""] ?? "other";
}
