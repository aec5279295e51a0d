/** What a stored value means to a program, according to its content type. */

import { lineTree, type Tree } from "./line_value.ts";
import { isRoundedInteger, literalOf, type Syntax } from "./literals.ts";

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

/** Whether the text is a number, a boolean or null of JSON. */
export function isScalarJson(text: string): boolean {
  return /^\s*[^\s[{"]/.test(text) && typedJson(text, "application/json") !== undefined;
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

function parseExactly(json: string): unknown {
  if (!/\d{16}/.test(json)) return JSON.parse(json); // A reviver is several times slower.
  return JSON.parse(
    json,
    (_, value, { source = "" }: { source?: string } = {}) =>
      typeof value === "number" && isRoundedInteger(source) ? BigInt(source) : value,
  );
}
