/** JSON files. Comments and trailing commas are accepted, as many configuration files have them. */

import { parse, type ValueNode } from "@humanwhocodes/momoa";
import { literalOf, type Tree } from "../../model/mod.ts";
import { addMember, FormatError, hasMembers, newMapping, quoted, type TreeFormat } from "./tree.ts";

export const json: TreeFormat = {
  syntax: "json",
  read,
  write: (root) => `${indented(root, "")}\n`,
  inline,
};

/** Whether JSON can write every literal of the tree as it is spelled. */
export function fitsJson(tree: Tree): boolean {
  if (tree.kind === "list") return tree.items.every(fitsJson);
  if (tree.kind === "mapping") return tree.members.values().every(({ value }) => fitsJson(value));
  return tree.kind === "string" || literalOf(tree.text, "json") !== undefined;
}

function read(text: string): Tree {
  if (text.trim() === "") return newMapping();
  try {
    return treeOf(parse(text, { mode: "jsonc", allowTrailingCommas: true }).body, text);
  } catch (error) {
    if (error instanceof FormatError || error instanceof RangeError) throw error;
    const { line, message } = error as Error & { readonly line?: number };
    const reason = message.replace(/\.? \(\d+:\d+\)$/, "");
    throw new FormatError(line, `it is not valid JSON: ${reason}`);
  }
}

function treeOf(node: ValueNode, source: string): Tree {
  if (node.type === "String") return { kind: "string", text: node.value };
  if (node.type === "Array") {
    return { kind: "list", items: node.elements.map(({ value }) => treeOf(value, source)) };
  }
  if (node.type !== "Object") {
    return { kind: "literal", text: source.slice(node.loc.start.offset, node.loc.end.offset) };
  }
  const mapping = newMapping();
  for (const { name, value, loc } of node.members) {
    const member = { value: treeOf(value, source), line: loc.start.line };
    addMember(mapping, name.type === "String" ? name.value : name.name, member);
  }
  return mapping;
}

function indented(tree: Tree, indent: string): string {
  if (!hasMembers(tree)) return inline(tree);
  const inner = `${indent}  `;
  const lines = [...tree.members]
    .map(([name, { value }]) => `${inner}${quoted(name)}: ${indented(value, inner)}`);
  return `{\n${lines.join(",\n")}\n${indent}}`;
}

function inline(tree: Tree): string {
  if (tree.kind === "list") return `[${tree.items.map(inline).join(",")}]`;
  if (tree.kind !== "mapping") {
    return tree.kind === "literal" ? tree.text : quoted(tree.text);
  }
  return `{${[...tree.members].map(([name, { value }]) => `${quoted(name)}:${inline(value)}`)}}`;
}
