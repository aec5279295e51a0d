/**
 * Splits an unfinished line of bash, zsh or fish into words. It expands `~` and plain variables,
 * and runs nothing. Unlike `splitWords` it accepts every line, because it only serves completion.
 */

import { fromUtf8, parseQuotedKey } from "../../../base/mod.ts";

export const SHELLS = ["bash", "zsh", "fish"] as const;
export type Shell = typeof SHELLS[number];

/** The quote that is open, if any. */
export type OpenShellQuote = "" | "'" | '"' | "$'";

export type PartialCommandLine = {
  /** The last word is empty if the line ends with a space. */
  readonly words: readonly string[];
  readonly quote: OpenShellQuote;
  /** The line ends with a backslash, which is not part of the last word. */
  readonly isEscaping: boolean;
};

export type ShellParseOptions = {
  readonly shell: Shell;
  readonly variables: ReadonlyMap<string, string>;
};

/** Matches the next token of a line, for each kind of open quote. `$(…)` stays in one word. */
const PARTS: Readonly<Record<OpenShellQuote, RegExp>> = {
  "": /\\.?|\$'|\$\w+|\$\{\w+\}|\$?\([^()]*\)|`[^`]*`|\s+|./suy,
  '"': /\\(?:[\\"$`]|$)|\$\w+|\$\{\w+\}|./suy,
  "'": /./suy,
  "$'": /(?:\\x[0-9a-fA-F]{2})+|\\.?|./suy,
};
const FISH_SINGLE_QUOTED = /\\[\\']|./suy;

export function parsePartialCommandLine(
  line: string,
  { shell, variables }: ShellParseOptions,
): PartialCommandLine {
  const words: string[] = [];
  let [word, quote, isEscaping] = ["", "" as OpenShellQuote, false];
  for (let at = 0, start = 0; at < line.length;) {
    const pattern = shell === "fish" && quote === "'" ? FISH_SINGLE_QUOTED : PARTS[quote];
    pattern.lastIndex = at;
    const part = pattern.exec(line)?.[0] as string;
    const isFirst = at === start;
    at += part.length;
    if (quote === "" && /^\s/.test(part)) {
      if (!isFirst) words.push(word);
      [word, start] = ["", at];
    } else if (quote === "" && ["'", '"', "$'"].includes(part)) quote = part as OpenShellQuote;
    else if (part === quote.at(-1)) quote = "";
    else if (part === "\\" && at === line.length && quote !== "'") isEscaping = true;
    else if (/^\\./s.test(part)) word += quote === "$'" ? unescaped(part) : part.slice(1);
    else if (/^\$[\w{]/.test(part)) word += variables.get(part.replace(/\W/g, "")) ?? part;
    else if (isFirst && part === "~" && line[at] === "/") word += variables.get("HOME") ?? part;
    else word += part;
  }
  return { words: [...words, word], quote, isEscaping };
}

function unescaped(part: string): string {
  const bytes = parseQuotedKey(`$'${part}'`);
  const text = bytes.ok && bytes.value !== null ? fromUtf8(bytes.value) : undefined;
  return text?.ok ? text.value : part;
}
