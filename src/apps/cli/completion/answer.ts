/**
 * Answers the script of a shell when Tab is pressed.
 *
 * The question has these fields, each ended by a zero byte: the command line up to the cursor, the
 * rest of it, the text that bash will replace, and NAME=VALUE for the variables in the line. It
 * comes on standard input, because the line may have a token, and other users can see arguments.
 *
 * The first line of the answer is `files` if the shell should offer files too, and `words` if not.
 * Each further line is a candidate: `whole` or `partial`, its text and its description, with tabs
 * between them.
 */

import type { Command } from "@commander-js/extra-typings";
import type { Context } from "../context.ts";
import { lookUpCandidates } from "./lookup.ts";
import { analyzeCursorPosition } from "./cursor_context.ts";
import { type OpenShellQuote, parsePartialCommandLine, type Shell } from "./typed_line.ts";

/** Loads the definition of the command named `first`, or of all if there is no such command. */
export type CommandDefinitionLoader = (first: string) => Promise<Command>;

export type CompletionRequest = {
  readonly load: CommandDefinitionLoader;
  readonly shell: Shell;
  readonly text: string;
};

export async function answerCompletion(
  context: Context,
  { load, shell, text }: CompletionRequest,
): Promise<string> {
  const [left = "", right = "", replaced = "", ...assignments] = text.split("\0");
  const variables = new Map(assignments.map((one) => one.split(/=(.*)/s, 2) as [string, string]));
  const { words, quote, isEscaping } = parsePartialCommandLine(left, { shell, variables });
  const after = parsePartialCommandLine(left + right, { shell, variables }).words.slice(
    words.length,
  );
  const before = words.slice(1, -1);
  const place = analyzeCursorPosition(await load(before[0] ?? ""), {
    before,
    word: words.at(-1) ?? "",
    after,
  });
  const lines = [place.kind === "path" ? "files" : "words"];
  for (const candidate of [...place.candidates, ...await lookUpCandidates(context, place)]) {
    const { text, isPartial, description = "" } = candidate;
    // zsh and fish quote what they insert, and bash does not.
    let inserted: string | undefined = place.lead + text;
    if (shell === "bash") {
      const rest = quotedForBash(text.slice(place.typed.length), quote);
      inserted = rest === undefined ? rest : (isEscaping ? replaced.slice(0, -1) : replaced) + rest;
    }
    if (inserted) lines.push([isPartial ? "partial" : "whole", inserted, description].join("\t"));
  }
  return `${lines.join("\n")}\n`;
}

/**
 * Escapes `text` for bash inside `quote`. Undefined if a character would require closing the quote:
 * Readline adds and drops quotes around what it inserts, which could leave part of a key unquoted.
 */
function quotedForBash(text: string, quote: OpenShellQuote): string | undefined {
  switch (quote) {
    case "":
      return text.replace(/[^\w/.,:=+%\-\P{ASCII}]/gu, "\\$&");
    case '"':
      return /["!]/.test(text) ? undefined : text.replace(/[\\$`]/g, "\\$&");
    case "'":
      return text.includes("'") ? undefined : text;
    case "$'":
      return /['\\]/.test(text) ? undefined : text;
  }
}
