/**
 * Explains common mistakes in TOML files, such as curly quotes, text without quotes and duplicate
 * tables. The messages of the parser do not name the cause.
 */

import { printableText } from "../../base/mod.ts";

export type TomlFault = {
  /** Lines and columns count from 1. */
  readonly line: number;
  readonly column: number;
  /** The message of the parser. */
  readonly reason: string;
};

const CURLY_QUOTES = /[“”„‟‘’‚‛«»]/u;
const ASSIGNMENT = /^\s*(?<key>[\w.-]+)\s*=\s*(?<value>[^"'\s[{][^"'#]*?)\s*(?:#.*)?$/;
const BOOLEAN = /^(true|false|yes|no|on|off)$/i;
const HEADER = /^\s*(?<header>(?<open>\[\[?)\s*(?<name>[^\]]+?)\s*\]\]?)/;
/** Longer lines are cut, so that the regular expressions take little time. */
const LINE_LENGTH_MAX = 500;

export function explainTomlError(text: string, { line, column, reason }: TomlFault): string {
  const whole = text.split(/\r?\n/);
  const lines = whole.map((one) => one.slice(0, LINE_LENGTH_MAX));
  const faulty = lines[line - 1] ?? "";
  if (reason.includes("redefine")) return duplicate(lines, line) ?? reason;
  // At the end of a line (an unclosed string), a curly quote in that line is the likely cause.
  const character = charAt(whole[line - 1] ?? "", column) ?? CURLY_QUOTES.exec(faulty)?.[0];
  if (character !== undefined && /[^\x20-\x7e]/.test(character)) {
    return CURLY_QUOTES.test(character)
      ? `${named(character)} is not a quotation mark in TOML; write " instead`
      : `${reason}: ${named(character)}`;
  }
  if (/^\s*[\w.-]+\s*:/.test(faulty)) return 'a setting is written with "=", not with ":"';
  if (reason.includes("escape")) {
    return `a backslash begins an escape sequence in double quotes; write '…' instead of "…"`;
  }
  if (reason.includes("in strings")) return "a string is not closed on this line";
  if (/invalid value|numeric literal|followed by/.test(reason)) {
    const unquoted = unquotedValue(faulty);
    if (unquoted !== null) return unquoted;
  }
  const isAbout = /character|value$|followed by|expected/.test(reason);
  return character === undefined || !isAbout ? reason : `${reason}: ${named(character)}`;
}

function unquotedValue(line: string): string | null {
  const { key, value } = ASSIGNMENT.exec(line)?.groups ?? {};
  if (value === undefined || /[;,]$/.test(value)) return null;
  return BOOLEAN.test(value)
    ? `"${value}" is not a value in TOML; write true or false`
    : `text needs quotes, as in ${key} = "${printableText(value)}"`;
}

/** The character at `column`, or undefined at the end of the line. */
function charAt(line: string, column: number): string | undefined {
  const code = line.codePointAt(column - 1);
  return code === undefined ? undefined : String.fromCodePoint(code);
}

/** Shows a character in an error, with its code point unless it is ASCII: `"“" (U+201C)`. */
function named(character: string): string {
  const code = character.codePointAt(0) as number;
  const shown = `"${printableText(character)}"`;
  return /[\x20-\x7e]/.test(character)
    ? shown
    : `${shown} (U+${code.toString(16).toUpperCase().padStart(4, "0")})`;
}

/** Explains a duplicate table or key by the line of the first one. */
function duplicate(lines: readonly string[], line: number): string | null {
  const faulty = lines[line - 1] ?? "";
  const above = lines.slice(0, line - 1);
  const table = HEADER.exec(faulty)?.groups;
  if (table !== undefined) {
    const at = above.findIndex((one) => HEADER.exec(one)?.groups?.["name"] === table["name"]);
    if (at === -1) return null;
    const first = HEADER.exec(above[at] as string)?.groups;
    const [before, header] = [first, table].map((one) => printableText(one?.["header"] ?? ""));
    return first?.["open"] === table["open"]
      ? `the table ${header} already exists on line ${at + 1}; merge the two`
      : `line ${at + 1} has ${before}, this one ${header}; use the same brackets`;
  }
  const key = /^\s*(?<key>[^\s=]+)\s*=/.exec(faulty)?.groups?.["key"];
  const tableStart = above.findLastIndex((one) => HEADER.test(one)) + 1;
  const at = above.findIndex((one, i) =>
    i >= tableStart && /^\s*([^\s=]+)\s*=/.exec(one)?.[1] === key
  );
  return key === undefined || at === -1
    ? null
    : `${printableText(key)} is already set on line ${at + 1}`;
}
