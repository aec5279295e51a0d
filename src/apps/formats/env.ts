/**
 * `.env` files. `dotenv` reads the values. It skips lines that it does not understand, and knows no
 * line numbers, so the file is first cut into assignments here. Where `dotenv` would lose characters,
 * the rules of shells and Docker Compose apply instead.
 */

import dotenv from "dotenv";
import { utf8 } from "../../base/mod.ts";
import { kindOf, TEXT_TYPE } from "../../model/mod.ts";
import { cannotExport, type Entry, type LoseInLine, textOf, type WriteOptions } from "./entry.ts";
import { FormatError } from "./tree.ts";
import { variableName } from "./variable_name.ts";
import { variableValue } from "./variable_value.ts";
import { withoutFilledPlaceholders } from "./folders.ts";

const IGNORED_LINE = /[^\S\n]*(?:#[^\n]*)?(?:\n|$)/y;
const NAME = /[^\S\n]*(?:export[ \t]+)?([\w.-]+)(?:[ \t]*=|:(?=[ \t]))([ \t]*)/y;
const QUOTED_VALUES = [
  /"[^"\\]*(?:\\[^][^"\\]*)*"/,
  // A path of Windows may end in a backslash.
  /"[^"\n]*"/,
  /'[^']*'/,
  /'[^'\\]*(?:\\[^][^'\\]*)*'/,
  /`[^`]*`/,
].map(({ source }) => new RegExp(String.raw`(${source})[ \t]*(?:#[^\n]*)?(?:\n|$)`, "y"));
const REST_OF_LINE = /([^\n]*)\n?/y;

const WINDOWS_PATH = /^([a-z]:|\.\.?|%\w+%|\\)\\/i;
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r" };
const ESCAPES_DIFFER =
  "needs escapes, on which shells, Node and dotenv disagree; --format json can hold it";
export const HAS_ZERO = "has a zero byte, which no variable can hold";

/** Throws {@link FormatError}. */
export function readEnv(text: string, lose: LoseInLine): Entry[] {
  const entries = new Map<string, Entry>();
  let [at, nextLine] = [0, 1];
  const take = (pattern: RegExp): RegExpExecArray | null => {
    pattern.lastIndex = at;
    const match = pattern.exec(text);
    at += match?.[0].length ?? 0;
    nextLine += (match?.[0] ?? "").split("\n").length - 1;
    return match;
  };
  while (at < text.length) {
    const line = nextLine;
    if (take(IGNORED_LINE)) continue;
    const [, name, space] = take(NAME) ?? [];
    if (name === undefined) {
      throw new FormatError(line, "it is not NAME=VALUE; correct it, or put # before it");
    }
    const isQuoted = /["'`]/.test(text[at] ?? "");
    const rest = isQuoted ? "" : `${space}${take(REST_OF_LINE)?.[1]}`;
    const written = isQuoted
      ? QUOTED_VALUES.values().map(take).find((match) => match !== null)?.[1]
      : rest.replace(/[ \t]#[^]*/, "").trim();
    if (written === undefined) {
      throw new FormatError(line, `the value of ${name} does not end with its closing quote`);
    }
    if (!isQuoted && isCutBetweenQuotes(written, rest)) {
      lose(line, `${name} would be cut at a # that is between quotes; put it in single quotes`);
    }
    const value = valueOf(written, (what) => lose(line, `${name} ${what}`));
    if (needsEscapes(value)) lose(line, `${name} ${ESCAPES_DIFFER}`);
    if (variableName(name) !== name) lose(line, `${name} ${renamedText(name)}`);
    if (value.includes("\0")) lose(line, `${name} ${HAS_ZERO}`);
    entries.set(name, { name, value: utf8(value), contentType: TEXT_TYPE, line });
  }
  return [...entries.values()];
}

/** Whether the comment closes a quote of the value. An apostrophe within a word closes none. */
function isCutBetweenQuotes(written: string, line: string): boolean {
  const comment = line.trim().slice(written.length);
  return ['"', "'"].some((quote) =>
    written.split(quote).length % 2 === 0 &&
    new RegExp(`^[^${quote}]*${quote}(?!\\w)`).test(comment)
  );
}

function renamedText(name: string): string {
  return `is no name for a shell, and would be ${variableName(name)} in keva run and a .env export`;
}

function valueOf(written: string, lose: (what: string) => void): string {
  const [quote, inner] = [/^["'`]?/.exec(written)?.[0], written.slice(1, -1)];
  if (quote !== "'" && /(?<!\\)\$[\w{($]/.test(written)) {
    lose(
      "would be stored with its $, which is not expanded; put it in single quotes if it is text",
    );
  }
  if (/^[‘“„].*[’”“]$/.test(written)) lose("would be stored with its typographic quotes");
  if (quote === '"' && WINDOWS_PATH.test(inner) && /(?<!\\)\\[nr]/.test(inner)) {
    lose("has \\n or \\r, which would become line ends; put a path in single quotes");
  }
  if (quote === '"' && inner.includes("\\\\")) {
    lose(
      "has \\\\, which a shell reads as one backslash, and Node as two; write the value as you mean it, in single quotes",
    );
  }
  if (quote === "" && written.includes("#")) {
    lose(
      "has a # that some parsers take for a comment; put the value in quotes, or a space before a comment",
    );
    return written;
  }
  if (quote === '"' && /\\[\\"$`]/.test(inner)) {
    return inner.replace(/\\([\\"$`nr])/g, (_, char: string) => ESCAPES[char] ?? char);
  }
  if (quote === "'" && inner.includes("'")) return inner.replaceAll("\\'", "'");
  return dotenv.parse(`VALUE=${written}`)["VALUE"] ?? "";
}

/** The name and the text for each key. Throws `CommandError` if there is none. */
export function variablesOf(
  entries: readonly Entry[],
  { lose, separator }: WriteOptions,
  { keepsNames = false } = {},
): { key: string; name: string; text: string }[] {
  const keys = new Map<string, string>();
  return withoutFilledPlaceholders(entries, (one) => one).map((entry) => {
    const key = entry.name;
    // Some programs read such a name as it is, unlike one with a slash.
    const isName = /^[\w.-]+$/.test(key);
    const name = isName && keepsNames ? key : variableName(key, separator);
    if (isName && name !== key) lose(key, `${renamedText(key)}; --format docker keeps it`);
    const other = keys.get(name);
    if (name === "") throw cannotExport(key, "the key is the prefix, and has no name");
    if (other !== undefined) {
      throw cannotExport(key, `${other} becomes ${name} too; rename one of them`);
    }
    keys.set(name, key);
    const text = textOf({ name: key, value: variableValue(entry) });
    if (text.includes("\0")) lose(key, HAS_ZERO);
    if (kindOf(entry) === "null") lose(key, "is null, which variables lack; it would be empty");
    return { key, name, text };
  });
}

/** Quotes values so that a shell reads them alike, and runs nothing in them. */
export function writeEnv(entries: readonly Entry[], options: WriteOptions): string {
  const assignments = variablesOf(entries, options).map(({ key, name, text }) => {
    if (needsEscapes(text)) options.lose(key, ESCAPES_DIFFER);
    return `${name}=${quotedValue(text)}\n`;
  });
  // Node ends a value at an escaped quote, and its further lines then swallow the next variable.
  const spills = (one: string) =>
    /^[^=]+="/.test(one) && one.slice(0, one.lastIndexOf("\n", one.length - 2) + 1).includes('\\"');
  return [...assignments.filter((one) => !spills(one)), ...assignments.filter(spills)].join("");
}

function needsEscapes(text: string): boolean {
  return ![text, `'${text}'`, `"${text}"`].includes(quotedValue(text));
}

function quotedValue(text: string): string {
  if (/^[\w.,:/@%+=-]*$/.test(text)) return text;
  if (!/['\r]|\\$/.test(text)) return `'${text}'`;
  return `"${text.replace(/[\\"$`]/g, "\\$&").replaceAll("\r", "\\r")}"`;
}
