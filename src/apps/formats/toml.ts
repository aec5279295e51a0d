/** TOML files. Numbers and dates keep their spelling. */

import { type AST, getStaticTOMLValue, ParseError, parseTOML } from "toml-eslint-parser";
import type { Mapping, Tree } from "../../model/mod.ts";
import {
  addMember,
  FormatError,
  hasMembers,
  isKeyPart,
  newMapping,
  quoted,
  type TreeFormat,
} from "./tree.ts";

export const toml: TreeFormat = {
  syntax: "toml",
  read,
  write: (root) => table(root, []).trimStart(),
  inline,
};

function read(text: string): Mapping {
  const root = newMapping();
  for (const node of parse(text).body[0].body) {
    if (node.type === "TOMLKeyValue") addPair(root, node, text);
    else {
      const table = mappingAt(root, node.resolvedKey, node.loc.start.line);
      for (const pair of node.body) addPair(table, pair, text);
    }
  }
  return root;
}

function parse(text: string): AST.TOMLProgram {
  try {
    return parseTOML(text, { tomlVersion: "1.1" });
  } catch (error) {
    if (!(error instanceof ParseError)) throw error;
    throw new FormatError(error.lineNumber, `it is not valid TOML: ${error.message}`);
  }
}

/** Finds or makes the table at a path, in which a number is a position in an array of tables. */
function mappingAt(root: Mapping, path: readonly (string | number)[], line: number): Mapping {
  let tree: Tree = root;
  for (const [at, step] of path.entries()) {
    if (tree.kind === "list") {
      const items: Tree[] = tree.items;
      tree = items[Number(step)] ??= newMapping();
    } else if (tree.kind === "mapping") {
      const isList = typeof path[at + 1] === "number";
      const value: Tree = tree.members.get(String(step))?.value ??
        (isList ? { kind: "list", items: [] } : newMapping());
      tree.members.set(String(step), { value, line });
      tree = value;
    }
  }
  if (tree.kind !== "mapping") throw new FormatError(line, "a value is also used as a table");
  return tree;
}

function addPair(table: Mapping, { key, value, loc }: AST.TOMLKeyValue, source: string): void {
  const [path, { line }] = [getStaticTOMLValue(key), loc.start];
  const name = path.pop() as string;
  addMember(mappingAt(table, path, line), name, { value: treeOf(value, source), line });
}

function treeOf(node: AST.TOMLContentNode, source: string): Tree {
  if (node.type === "TOMLArray") {
    return { kind: "list", items: node.elements.map((one) => treeOf(one, source)) };
  }
  if (node.type === "TOMLValue") {
    if (node.kind === "string") return { kind: "string", text: node.value };
    return { kind: "literal", text: source.slice(...node.range) };
  }
  const mapping = newMapping();
  for (const pair of node.body) addPair(mapping, pair, source);
  return mapping;
}

function table({ members }: Mapping, path: readonly string[]): string {
  let [pairs, tables] = ["", ""];
  for (const [name, { value }] of members) {
    // A mapping that is stored whole stays in one line, which keeps the order of its members.
    if (hasMembers(value) && value.members.keys().every(isKeyPart)) {
      tables += table(value, [...path, name]);
    } else pairs += `${nameOf(name)} = ${inline(value)}\n`;
  }
  const head = path.length === 0 || pairs === "" ? "" : `\n[${path.map(nameOf).join(".")}]\n`;
  return head + pairs + tables;
}

function inline(tree: Tree): string {
  if (tree.kind === "list") return `[${tree.items.map(inline).join(", ")}]`;
  if (tree.kind !== "mapping") {
    return tree.kind === "literal" ? tree.text : quoted(tree.text);
  }
  const pairs = [...tree.members].map(([name, { value }]) => `${nameOf(name)} = ${inline(value)}`);
  return `{${pairs.join(", ")}}`;
}

function nameOf(name: string): string {
  return /^[\w-]+$/.test(name) ? name : quoted(name);
}
