/**
 * Splits a line of `keva shell` into words, as other shells do: at white space outside of quotes. A
 * backslash escapes the next character. $'…' is the form in which `keva list` prints some keys.
 *
 * This is not a package, because they accept ambiguous lines, for example with an open quote, and
 * guess what is meant. A wrong guess would change the wrong key or store a wrong value.
 */

import { err, fromUtf8, ok, parseQuotedKey, type Result } from "../../../base/mod.ts";

const BLANK = /\s/;
const ESCAPED = /\$'(?:[^\\']|\\.)*'/suy;

export function splitWords(line: string): Result<string[], string> {
  const words: string[] = [];
  /** Null between words, since a word can be empty, as in "". */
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

/** If the bytes are not text, the quoted form remains, which commands accept as a key. */
function escapedPart(line: string, at: number): Result<{ text: string; length: number }, string> {
  ESCAPED.lastIndex = at;
  const written = ESCAPED.exec(line)?.[0];
  if (written === undefined) return err("a $' is open at the end of the line");
  const bytes = parseQuotedKey(written);
  if (!bytes.ok) return bytes;
  const text = fromUtf8(bytes.value ?? new Uint8Array(0));
  return ok({ text: text.ok ? text.value : written, length: written.length });
}

/** In double quotes, a backslash is an ordinary character unless one of these follows. */
function isEscapable(char: string | undefined): boolean {
  return char === '"' || char === "\\";
}
