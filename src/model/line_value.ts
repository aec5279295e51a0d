/** Parses a value of YAML or TOML that is written in one line, as an import stores it. */

import { literalOf } from "./literals.ts";

/** What JSON, YAML and TOML have in common: a tree whose values keep their spelling. */
export type Tree =
  /** A literal is a value that is no string, such as `007`, `no` or a date. A bare one has no quotes. */
  | { readonly kind: "string" | "literal"; readonly text: string; readonly isBare?: boolean }
  | { readonly kind: "list"; readonly items: Tree[] }
  | Mapping;

export type Mapping = { readonly kind: "mapping"; readonly members: Map<string, Member> };
export type Member = { readonly value: Tree; readonly line?: number | undefined };

/** A line that nests more lists and mappings is text, so that no parser runs out of stack. */
export const TREE_DEPTH_MAX = 100;
/** So is a longer line, because regular expressions have a stack too. */
export const LINE_LENGTH_MAX = 2 * 1024 * 1024;

const QUOTED = String.raw`"[^"\\]*(?:\\.[^"\\]*)*"`;
/** A bracket or a comma; or else a word, with the sign after it if it is a name. */
const TOKENS = {
  yaml: new RegExp(
    String.raw` *(?:([[\]{},])|(?:\? )?(${QUOTED}|(?:'[^']*')+|` +
      String.raw`(?!-[ [\]{},])[^\s?:[\]{},#&*!|>'"%@\x60](?:[^[\]{},:#]|:(?![ [\]{},]))*) *(:)?)`,
    "gy",
  ),
  toml: new RegExp(
    String.raw` *(?:([[\]{},])|(${QUOTED}|'[^']*'|[\w-]+(?= *=)|[\w+-][\w.:+ -]*(?=[\]},])) *(=)?)`,
    "gy",
  ),
};

/** Undefined unless the line is a literal, a list or a mapping. */
export function lineTree(line: string, syntax: "yaml" | "toml"): Tree | undefined {
  if (line.length > LINE_LENGTH_MAX || line.includes("\n")) return undefined;
  if (!/^[[{]/.test(line)) return literalOf(line, syntax) && { kind: "literal", text: line };
  const tokens = line.matchAll(TOKENS[syntax]);
  let [length, sign, word, isName] = [0, "", "", false];
  const advance = (): void => {
    const token = tokens.next().value;
    length += token?.[0].length ?? 0;
    [sign, word, isName] = [token?.[1] ?? "", token?.[2]?.trimEnd() ?? "", !!token?.[3]];
  };
  /** Parses the value that begins with the present token, and stays at its last one. */
  const value = (depth: number): Tree => {
    if (word !== "" && !isName) return wordTree(word, syntax);
    if (depth > TREE_DEPTH_MAX || (sign !== "[" && sign !== "{")) throw new SyntaxError();
    const tree: Tree = sign === "["
      ? { kind: "list", items: [] }
      : { kind: "mapping", members: new Map() };
    const closer: string = sign === "[" ? "]" : "}";
    for (advance(); sign !== closer;) {
      if (tree.kind === "list") tree.items.push(value(depth + 1));
      else {
        const name = stringOf(word);
        if (!isName || tree.members.has(name)) throw new SyntaxError();
        advance();
        tree.members.set(name, { value: value(depth + 1) });
      }
      advance();
      if ((sign as string) === ",") advance();
      else if (sign !== closer) throw new SyntaxError();
    }
    return tree;
  };
  try {
    advance();
    const tree = value(0);
    return length === line.length ? tree : undefined;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

function wordTree(word: string, syntax: "yaml" | "toml"): Tree {
  if (literalOf(word, syntax)) return { kind: "literal", text: word };
  if (syntax === "toml" && !/^["']/.test(word)) throw new SyntaxError();
  return { kind: "string", text: stringOf(word) };
}

function stringOf(word: string): string {
  if (word.startsWith('"')) return JSON.parse(word);
  return word.startsWith("'") ? word.slice(1, -1).replaceAll("''", "'") : word;
}
