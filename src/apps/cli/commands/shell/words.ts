/**
 * Splits a line of `keva shell` into words, as other shells do: at white space outside of quotes. A
 * backslash escapes the next character. $'…' is the form in which `keva list` prints some keys.
 *
 * Existing packages are not used, because they guess at ambiguous lines, such as one with an open
 * quote. A wrong guess would change the wrong key or store a wrong value.
 */

import { err, fromUtf8, ok, parseQuotedKey, type Result } from "../../../../base/mod.ts";

const BLANK = /\s/;
const ESCAPED = /\$'(?:[^\\']|\\.)*'/suy;

export function splitWords(line: string): Result<string[], string> {
  const words: string[] = [];
  /** The word being read. It is null between words, because "" is a valid word. */
  let word: string | null = null;
  let quote = "";
  for (let at = 0; at < line.length; at++) {
    const char = line[at] as string;
    if (quote === "" && line.startsWith("$'", at)) {
      const part = escapedPart(line, at);
      if (!part.ok) return part;
      word = (word ?? "") + part.value.text;
      at += part.value.length - 1;
    } else if (quote === "'" && char !== "'") word += char;
    else if (char === "\\" && (quote === "" || isEscapable(line[at + 1]))) {
      if (at + 1 === line.length) return err("the line ends with a backslash");
      word = (word ?? "") + line[++at];
    } else if (char === quote) quote = "";
    else if (quote !== "") word += char;
    else if (char === '"' || char === "'") {
      quote = char;
      word ??= "";
    } else if (!BLANK.test(char)) word = (word ?? "") + char;
    else if (word !== null) {
      words.push(word);
      word = null;
    }
  }
  if (quote !== "") return err(`a ${quote} is open at the end of the line`);
  return ok(word === null ? words : [...words, word]);
}

/** Decodes the $'…' at `at`. If that is not UTF-8, it stays quoted, which is valid as a key. */
function escapedPart(line: string, at: number): Result<{ text: string; length: number }, string> {
  ESCAPED.lastIndex = at;
  const written = ESCAPED.exec(line)?.[0];
  if (written === undefined) return err("a $' is open at the end of the line");
  const bytes = parseQuotedKey(written);
  if (!bytes.ok) return bytes;
  const text = fromUtf8(bytes.value ?? new Uint8Array(0));
  return ok({ text: text.ok ? text.value : written, length: written.length });
}

/** Whether a backslash in double quotes escapes `char`. Otherwise it is an ordinary character. */
function isEscapable(char: string | undefined): boolean {
  return char === '"' || char === "\\";
}
