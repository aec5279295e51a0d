/** Compares a mapping or list that is stored in one key with the value that a file has for it. */

import { literalOf, type Mapping, type Tree, type TypedBytes } from "../../model/mod.ts";
import { typedValue } from "./nested.ts";
import { yaml } from "./yaml.ts";

/** Whether `stored` is a mapping with all that `next` has, as after a base file and its overlay. */
export function hasAllOf(stored: TypedBytes, next: TypedBytes): boolean {
  const [whole, part] = [typedValue(stored)?.tree, typedValue(next)?.tree];
  return whole?.kind === "mapping" && part !== undefined && includes(whole, part);
}

function includes(whole: Tree | undefined, part: Tree): boolean {
  const members = membersOf(part);
  if (whole?.kind !== "mapping") {
    return whole !== undefined && yaml.inline(whole) === yaml.inline(part);
  }
  return members?.entries().every(([name, { value }]) =>
    includes(whole.members.get(name)?.value, value)
  ) ?? false;
}

/** The name of a member that `stored` has, at any depth, and `next` lacks. */
export function droppedMember(stored: TypedBytes, next: TypedBytes): string | undefined {
  return lackedBy(typedValue(next)?.tree, typedValue(stored)?.tree);
}

function lackedBy(after: Tree | undefined, before: Tree | undefined): string | undefined {
  const members = membersOf(after);
  if (before?.kind !== "mapping" || members === undefined) return undefined;
  return before.members.entries().map(([name, { value }]) =>
    members.has(name) ? lackedBy(members.get(name)?.value, value) : name
  ).find((name) => name !== undefined);
}

/**
 * Whether `next` has nothing at a place where `stored` has a value. YAML reads `debug:` as null, but
 * the value may have been forgotten, or a variable of a template was not set.
 */
export function omitsValueOf(stored: TypedBytes, next: Tree): boolean {
  return omits(next, typedValue(stored)?.tree ?? { kind: "string", text: "" });
}

function omits(after: Tree, before: Tree | undefined): boolean {
  if (after.kind === "list" && before?.kind === "list") {
    return after.items.some((item, at) => omits(item, before.items[at]));
  }
  if (after.kind === "mapping" && before?.kind === "mapping") {
    return after.members.entries().some(([name, { value }]) =>
      omits(value, before.members.get(name)?.value)
    );
  }
  return after.kind === "literal" && after.text === "" && before !== undefined &&
    membersOf(before)?.size !== 0;
}

/**
 * A member that has a value in `stored`, and none in `next`. Items of a list count as one, because
 * they may have changed places. With `mayLack`, only a member that `next` has as null counts.
 */
export function emptiedMember(
  stored: TypedBytes,
  next: TypedBytes,
  { mayLack = false }: { readonly mayLack?: boolean | undefined },
): string | undefined {
  const [before, after] = [pathsOf(typedValue(stored)?.tree), pathsOf(typedValue(next)?.tree)];
  return before.keys().find((path) => before.get(path) && !(after.get(path) ?? mayLack));
}

/** For each member at any depth, such as `users.password`, whether it has a value anywhere. */
function pathsOf(tree: Tree | undefined, at = "", paths = new Map<string, boolean>()) {
  if (tree?.kind === "list") { for (const item of tree.items) pathsOf(item, at, paths); }
  for (const [name, { value }] of membersOf(tree) ?? []) {
    const isNull = value.kind === "literal" && membersOf(value) !== undefined;
    paths.set(at + name, paths.get(at + name) || !isNull);
    pathsOf(value, `${at}${name}.`, paths);
  }
  return paths;
}

/** Null counts as a mapping without members. */
function membersOf(tree: Tree | undefined): Mapping["members"] | undefined {
  const isNull = tree?.kind === "literal" && literalOf(tree.text, "yaml")?.kind === "null";
  return isNull ? new Map() : tree?.kind === "mapping" ? tree.members : undefined;
}
