/**
 * `.env` files. `dotenv` reads the values. It skips lines that it does not understand, and knows no
 * line numbers, so the file is first cut into assignments here. Where `dotenv` would lose characters,
 * the rules of shells and Docker Compose apply instead.
 */

import dotenv from "dotenv";
import { isJsonType, utf8 } from "../../base/mod.ts";
import {
  cannotExport,
  type Entry,
  TEXT_TYPE,
  textOf,
  type WarnOfLine,
  type WriteOptions,
} from "./entry.ts";
import { jsonOfStored } from "./kept_type.ts";
import { FormatError } from "./tree.ts";
import { variableName } from "./variable_name.ts";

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

/** Throws {@link FormatError}. */
export function readEnv(text: string, warn: WarnOfLine): Entry[] {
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
    const warnOfValue = (warning: string) => warn(line, `${name} ${warning}`);
    const isQuoted = /["'`]/.test(text[at] ?? "");
    const written = isQuoted
      ? QUOTED_VALUES.values().map(take).find((match) => match !== null)?.[1]
      : `${space}${take(REST_OF_LINE)?.[1]}`.replace(/[ \t]#[^]*/, "").trim();
    if (written === undefined) {
      throw new FormatError(line, `the value of ${name} does not end with its closing quote`);
    }
    const first = entries.get(name);
    if (first !== undefined) warnOfValue(`is in line ${first.line} too; the last value counts`);
    const value = utf8(valueOf(written, warnOfValue));
    entries.set(name, { name, value, contentType: TEXT_TYPE, line });
  }
  return [...entries.values()];
}

function valueOf(written: string, warn: (warning: string) => void): string {
  const [quote, inner] = [/^["'`]?/.exec(written)?.[0], written.slice(1, -1)];
  if (quote !== "'" && /(?<!\\)\$[{(A-Z_]/.test(written)) {
    warn("is stored with its $; variables are not expanded");
  }
  if (/^[‘“„].*[’”“]$/.test(written)) warn("is stored with its typographic quotes");
  if (quote === '"' && WINDOWS_PATH.test(inner) && /(?<!\\)\\[nr]/.test(inner)) {
    warn("has \\n or \\r, which become line ends; put a path in single quotes");
  }
  if (quote === "" && written.includes("#")) {
    warn("is stored with its #; put a space before it if it begins a comment");
    return written;
  }
  if (quote === '"' && /\\[\\"$`]/.test(inner)) {
    return inner.replace(/\\([\\"$`nr])/g, (_, char: string) => ESCAPES[char] ?? char);
  }
  if (quote === "'" && inner.includes("'")) return inner.replaceAll("\\'", "'");
  return dotenv.parse(`VALUE=${written}`)["VALUE"] ?? "";
}

/** Quotes values so that a shell reads them alike, and runs nothing in them. */
export function writeEnv(entries: readonly Entry[], { warn, separator }: WriteOptions): string {
  const keys = new Map<string, string>();
  const assignments = entries.map((entry) => {
    const variable = variableName(entry.name, separator);
    const name = /^[\w.-]+$/.test(entry.name) ? entry.name : variable;
    const other = keys.get(name);
    if (name === "") throw cannotExport(entry.name, "the key is the prefix, and has no name");
    if (other !== undefined) {
      throw cannotExport(entry.name, `${other} becomes ${name} too; rename one of them`);
    }
    keys.set(name, entry.name);
    if (name !== variable) {
      warn(entry.name, `keeps its name, which shells refuse; keva run calls it ${variable}`);
    }
    const doubt = doubtOf(entry);
    if (doubt) warn(entry.name, doubt);
    return `${name}=${quotedValue(textOf(entry))}\n`;
  });
  // Node ends a value at an escaped quote, and its further lines then swallow the next variable.
  const spills = (one: string) =>
    /^[^=]+="/.test(one) && one.slice(0, one.lastIndexOf("\n", one.length - 2) + 1).includes('\\"');
  return [...assignments.filter((one) => !spills(one)), ...assignments.filter(spills)].join("");
}

/** Why a program may not get the meaning of this value from a `.env` file. */
function doubtOf(entry: Entry): string | undefined {
  const [text, json] = [textOf(entry), jsonOfStored(entry)];
  if (text.includes("\0")) return "has a zero byte, which no variable can hold";
  if (![text, `'${text}'`, `"${text}"`].includes(quotedValue(text))) {
    return "needs escapes, on which shells, Node and dotenv disagree; keva run passes it unchanged";
  }
  if (/\$[\w{]/.test(text)) return "has a $, which Bun and dotenv-expand take for a variable";
  if (json === undefined || json === `"${text}"`) return undefined;
  if (json === "null") return `is null, which .env lacks; it is written as the text "${text}"`;
  if (json.startsWith('"')) return "is a JSON string, and is written with its quotes";
  if (isJsonType(entry.contentType) || json === text) return undefined;
  return `keeps its spelling of ${entry.contentType}, which the program must understand`;
}

function quotedValue(text: string): string {
  if (/^[\w.,:/@%+=-]*$/.test(text)) return text;
  if (!/['\r]|\\$/.test(text)) return `'${text}'`;
  return `"${text.replace(/[\\"$`]/g, "\\$&").replaceAll("\r", "\\r")}"`;
}
