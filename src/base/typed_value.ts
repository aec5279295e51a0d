/** What a stored value means to a program, according to its content type. */

import { jsonFault } from "./json_fault.ts";
import { isRoundedInteger, literalOf, type Syntax } from "./literals.ts";

const QUOTED = String.raw`"[^"\\]*(?:\\.[^"\\]*)*"`;
const STRING_OR_NUMBER = new RegExp(String.raw`${QUOTED}|-?\d[\d.eE+-]*`, "g");
/** A bracket or a comma; or else a word, with the sign after it if it is a name. */
const TOKENS = {
  yaml: new RegExp(
    String.raw` *(?:([[\]{},])|(?:\? )?(${QUOTED}|(?:'[^']*')+|` +
      String.raw`(?!- )[\p{L}\w./~+$-](?:[^[\]{},:#]|:(?![ [\]{},]))*) *(:)?)`,
    "guy",
  ),
  toml: new RegExp(
    String.raw` *(?:([[\]{},])|(${QUOTED}|'[^']*'|[\w-]+(?= *=)|[\w+-][\w.:+ -]*(?=[\]},])) *(=)?)`,
    "gy",
  ),
};

/** Whether values of this type are JSON. */
export function isJsonType(contentType: string): boolean {
  return /^application\/([\w.-]+\+)?json\s*(;|$)/i.test(contentType);
}

export function syntaxOf(contentType: string): Syntax | undefined {
  if (isJsonType(contentType)) return "json";
  return (["yaml", "toml"] as const).find((syntax) => contentType === `application/${syntax}`);
}

/**
 * The value as a program gets it. An integer that a number would round is a bigint. Of YAML and TOML,
 * it reads a literal or a list in one line, as an import stores them, and returns all else as text.
 * Throws `SyntaxError` if its type says JSON, but it is not.
 */
export function parseTypedValue(text: string, contentType: string): unknown {
  const json = isJsonType(contentType) ? text.replace(/^\ufeff/, "") : typedJson(text, contentType);
  return json === undefined ? text : parseExactly(json);
}

/** The value in JSON. Undefined if its type gives it no meaning other than its text. */
export function typedJson(text: string, contentType: string): string | undefined {
  const syntax = syntaxOf(contentType);
  if (syntax === undefined) return undefined;
  // An object of JSON is YAML too.
  const isJson = syntax === "json" || (syntax === "yaml" && /^\s*\{\s*"/.test(text));
  const json = isJson ? text : lineAsJson(text.trim(), syntax);
  return json === undefined || jsonFault(json) ? undefined : json.trim();
}

/** Whether a program gets a string for this value, if it can read it at all. */
export function meansString(text: string, contentType: string): boolean {
  return typedJson(text, contentType)?.startsWith('"') ?? true;
}

/** Translates word by word, and leaves it to the caller to check the structure. */
function lineAsJson(line: string, syntax: "yaml" | "toml"): string | undefined {
  if (line.includes("\n")) return undefined;
  if (!/^\[|^\{ *\}$/.test(line)) return literalAsJson(line, syntax);
  const parts: (string | undefined)[] = [];
  let length = 0;
  for (const [token, sign, word = "", afterName] of line.matchAll(TOKENS[syntax])) {
    length += token.length;
    if ((sign === "]" || sign === "}") && parts.at(-1) === ",") parts.pop();
    if (sign) parts.push(sign);
    else if (afterName) parts.push(`${stringAsJson(word)}:`);
    else {
      const mayBeString = syntax === "yaml" || /^["']/.test(word);
      const literal = literalAsJson(word.trimEnd(), syntax);
      parts.push(literal ?? (mayBeString ? stringAsJson(word) : undefined));
    }
  }
  return length < line.length || parts.includes(undefined) ? undefined : parts.join("");
}

function literalAsJson(word: string, syntax: Syntax): string | undefined {
  const literal = literalOf(word, syntax);
  return literal && (literal.json ?? JSON.stringify(word));
}

function stringAsJson(word: string): string {
  if (word.startsWith('"')) return word;
  const isQuoted = word.startsWith("'");
  return JSON.stringify(isQuoted ? word.slice(1, -1).replaceAll("''", "'") : word.trimEnd());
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
