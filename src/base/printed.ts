/**
 * Keys, values and arguments as text for lists, messages and logs.
 *
 * A printed key can be pasted into any Keva command, in bash and zsh. A key that shells leave
 * alone is printed as it is, because `xargs` and scripts do not remove quotes of this kind. Other
 * keys look like `$'two words\n'`.
 *
 * Some keys cannot be an argument as they are: those that are
 * not UTF-8, have a zero byte, or look like an option or like this form. They are printed as
 * `"$'…'"`: the shell removes the double quotes, and Keva parses the rest.
 */

import { fromUtf8, latin1Text, utf8 } from "./bytes.ts";
import { err, ok, type Result } from "./result.ts";
import { printableText } from "./text.ts";

/** Characters that a shell interprets in some place or with some option. */
const HAS_SPECIAL_CHARACTER = /[\p{C}\p{Z}\\'"$`;&|<>(){}[\]*?~!#^]|^=/u;
/** What is invisible, or what sh, bash or zsh change in an argument with their default options. */
const CHANGED_BY_SHELLS = [
  /[\p{C}\p{Z}\\'"`;&|<>()*?]|.\[|\[./u,
  /^[#~]|^=./,
  /\$[^/.,:%\]}]/,
  /![^=]/,
  // bash expands a tilde in every word that looks like an assignment.
  /^[A-Za-z_]\w*\+?=(?:.*:)?~/,
];
const IS_NO_ARGUMENT = /^-|^"?\$'|\0/;
/** Invisible characters, line breaks, terminal control characters, and the backslash. */
const NEEDS_ESCAPE = /(?! )[\p{C}\p{Z}\\]/gu;
const NEEDS_ESCAPE_IN_BINARY = /[^ -~]|\\/g;
/** Characters to escape inside `"$'…'"`: all but printable ASCII, and those special to a shell. */
const NEEDS_ESCAPE_IN_QUOTES = /[^ -~]|[\\"$`!']/g;

/** Control characters except tab and line end, and characters that change the text direction. */
const CONTROLS_TERMINAL = /(?![\t\n]|\r\n)[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;

const SHORT_ESCAPES = new Map([["\\", "\\\\"], ["\n", "\\n"], ["\r", "\\r"], ["\t", "\\t"]]);
const MEANINGS: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t" };

const QUOTED = /^("?)\$'(.*)'\1$/su;
const PARTS = /\\x(?<code>[0-9A-Fa-f]{2})|\\(?<sign>[\\'nrt])|(?<plain>[^\\']+)|./gsu;

export function printedKey(key: Uint8Array): string {
  const text = fromUtf8(key);
  if (!text.ok || IS_NO_ARGUMENT.test(text.value)) {
    return `"$'${latin1Text(key).replace(NEEDS_ESCAPE_IN_QUOTES, byteEscape)}'"`;
  }
  return isChangedByShells(text.value) ? withEscapes(text.value) : text.value;
}

function isChangedByShells(word: string): boolean {
  return HAS_SPECIAL_CHARACTER.test(word) &&
    (CHANGED_BY_SHELLS.some((pattern) => pattern.test(word)) || hasActiveBraces(word));
}

/** Whether braces may enclose a list or a range, or the last one would end a block in zsh. */
function hasActiveBraces(word: string): boolean {
  const [first, last] = [word.indexOf("{"), word.lastIndexOf("}")];
  // bash looks beyond a closing brace for the comma, as in `{a},b}`.
  if (first >= 0 && last > first && /,|\.\./.test(word.slice(first, last))) return true;
  if (!word.endsWith("}")) return false;
  let depth = 0;
  for (const char of word.slice(0, -1)) {
    if (char === "{") depth++;
    else if (char === "}" && depth > 0) depth--;
  }
  return depth === 0;
}

/** One argument of a command that users paste into a shell. */
export function shellWord(text: string): string {
  if (text !== "" && !HAS_SPECIAL_CHARACTER.test(text)) return text;
  // Plain quotes work in every shell, but would let control characters reach the terminal.
  return printableText(text) === text ? `'${text.replaceAll("'", "'\\''")}'` : withEscapes(text);
}

/** Quotes a path for a shell, and adds `./` if it would look like an option. */
export function shellPath(path: string): string {
  return shellWord(path.startsWith("-") ? `./${path}` : path);
}

function withEscapes(text: string): string {
  const inner = text.replace(NEEDS_ESCAPE, escape);
  // History expansion may mistake an escaped quote for the end of the word, so `!` is escaped too.
  return `$'${
    inner.includes("'") ? inner.replaceAll("'", "\\'").replaceAll("!", "\\x21") : inner
  }'`;
}

/**
 * A whole value for a terminal. Lines and tabs are kept, and control characters are escaped, so
 * that a value cannot control the terminal. Values that are not UTF-8 are escaped byte by byte.
 */
export function escapeForTerminal(value: Uint8Array): string {
  const text = fromUtf8(value);
  return text.ok ? text.value.replace(CONTROLS_TERMINAL, escape) : escaped(value);
}

/** The first `bytesMax` bytes of a value, followed by its size when there are more. */
export function escapedValuePreview(value: Uint8Array, bytesMax = 64): string {
  if (value.length <= bytesMax) return escaped(value);
  let end = bytesMax;
  while (end > bytesMax - 3 && isInsideCharacter(value[end] as number)) end--;
  return `${escaped(value.subarray(0, end))}… (${value.length} bytes)`;
}

/** Parses a quoted key as {@link printedKey} prints it; null when `text` is not in quotes. */
export function parseQuotedKey(text: string): Result<Uint8Array | null, string> {
  const inner = QUOTED.exec(text)?.[2];
  if (inner === undefined) return ok(null);
  const bytes: number[] = [];
  for (const { 0: part, groups } of inner.matchAll(PARTS)) {
    const { code, sign, plain } = groups as Record<string, string | undefined>;
    if (code !== undefined) bytes.push(Number.parseInt(code, 16));
    else if (sign !== undefined) bytes.push(...utf8(MEANINGS[sign] ?? sign));
    else if (plain !== undefined) bytes.push(...utf8(plain));
    else return err(`in $'…', ${part} is written as \\${part}`);
  }
  return ok(Uint8Array.from(bytes));
}

function escaped(bytes: Uint8Array): string {
  const text = fromUtf8(bytes);
  if (text.ok) return text.value.replace(NEEDS_ESCAPE, escape);
  return latin1Text(bytes)
    .replace(NEEDS_ESCAPE_IN_BINARY, (char) => SHORT_ESCAPES.get(char) ?? byteEscape(char));
}

function byteEscape(char: string): string {
  return `\\x${char.charCodeAt(0).toString(16).padStart(2, "0")}`;
}

function escape(char: string): string {
  return SHORT_ESCAPES.get(char) ?? Array.from(latin1Text(utf8(char)), byteEscape).join("");
}

/** In UTF-8 every byte of a character but its first begins with the bits 10. */
function isInsideCharacter(byte: number): boolean {
  return (byte & 0xc0) === 0x80;
}

/** The id of a lease as 16 hexadecimal digits, as etcdctl prints it. */
export function formatLeaseId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, "0");
}

/** Parses a lease id, also with capitals, `0x` or fewer digits. Returns null if not valid. */
export function parseLeaseIdHex(text: string): bigint | null {
  const digits = /^(?:0x)?([0-9a-f]{1,16})$/i.exec(text)?.[1];
  return digits === undefined ? null : BigInt.asIntN(64, BigInt(`0x${digits}`));
}

/** Whether commands would take this text for the quoted form of another key, or refuse it. */
export function looksLikeQuotedKey(text: string): boolean {
  const quoted = parseQuotedKey(text);
  return !quoted.ok || quoted.value !== null;
}
