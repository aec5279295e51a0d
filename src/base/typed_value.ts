/** What a stored value means to a program, according to its content type. */

import { lineTree, type Tree } from "./line_value.ts";
import { isRoundedInteger, literalOf, type Syntax } from "./literals.ts";

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** Whether values of this type are JSON. */
export function isJsonType(contentType: string): boolean {
  return /^application\/([\w.-]+\+)?json\s*(;|$)/i.test(contentType);
}

export function syntaxOf(contentType: string): Syntax | undefined {
  if (contentType === "") return undefined;
  if (isJsonType(contentType)) return "json";
  return (["yaml", "toml"] as const).find((syntax) => contentType === `application/${syntax}`);
}

/**
 * The value as a program gets it. An integer that a number would round is a bigint. Of YAML and TOML,
 * it reads a value in one line, as an import stores it, and returns all else as text.
 * Throws `SyntaxError` if its type says JSON, but it is not.
 */
export function parseTypedValue(text: string, contentType: string): unknown {
  const json = isJsonType(contentType) ? text.trim() : typedJson(text, contentType);
  return json === undefined ? text : parseExactly(json);
}

/** The value in JSON. Undefined if its type gives it no meaning other than its text. */
export function typedJson(text: string, contentType: string): string | undefined {
  const [syntax, trimmed] = [syntaxOf(contentType), text.trim()];
  if (syntax === undefined) return undefined;
  const tree = syntax === "json" ? undefined : lineTree(trimmed, syntax);
  if (tree) return jsonOfTree(tree, syntax);
  // A list or an object of JSON is YAML too, however many lines it has.
  if (syntax === "toml" || (syntax === "yaml" && !/^[[{]/.test(trimmed))) return undefined;
  try {
    JSON.parse(trimmed);
    return trimmed;
  } catch {
    return undefined;
  }
}

function jsonOfTree(tree: Tree, syntax: Syntax): string {
  if (tree.kind === "list") return `[${tree.items.map((one) => jsonOfTree(one, syntax))}]`;
  if (tree.kind !== "mapping") {
    const json = tree.kind === "literal" ? literalOf(tree.text, syntax)?.json : undefined;
    return json ?? JSON.stringify(tree.text);
  }
  const pairs = [...tree.members]
    .map(([name, { value }]) => `${JSON.stringify(name)}:${jsonOfTree(value, syntax)}`);
  return `{${pairs}}`;
}

/** Node 20 shows a reviver no digits, so they come from a second copy that has them in strings. */
function parseExactly(json: string): unknown {
  const value: unknown = JSON.parse(json);
  if (!/\d{16}/.test(json)) return value;
  const copy = json.replace(STRING_OR_NUMBER, (one) => isRoundedInteger(one) ? `"${one}"` : one);
  return copy === json ? value : withBigints(value, JSON.parse(copy));
}

function withBigints(value: unknown, copy: unknown): unknown {
  if (typeof value === "number" && typeof copy === "string") return BigInt(copy);
  if (typeof value !== "object" || value === null) return value;
  const [members, others] = [value as Record<string, unknown>, copy as Record<string, unknown>];
  for (const name of Object.keys(members)) members[name] = withBigints(members[name], others[name]);
  return value;
}
