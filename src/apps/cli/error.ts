/** Failures of commands: exit codes and the text for the user. */

import type { Command } from "@commander-js/extra-typings";
import { printableText } from "../../base/mod.ts";
import { printableLines } from "../common/mod.ts";

const KEY_ARGUMENTS = ["key", "prefix"];

/** Formats an error of the argument parser, and escapes control characters in quoted arguments. */
export function formatUsageError(
  complaint: string,
  command: Command,
  args: readonly string[],
): string {
  // Surplus arguments are not repeated: they are often a password that lacks its quotes.
  let text = complaint.replace(/^error: /, "keva: ")
    .replace(/^(keva: too many arguments.*? but got \d+): .*/s, "$1.\n");
  for (const typed of args.flatMap((arg) => [arg, arg.slice(arg.indexOf("=") + 1)])) {
    const safe = printableText(typed);
    if (safe !== typed) text = text.replaceAll(typed, safe);
  }
  const isAboutOption = /^keva: (?:unknown option|option .* argument missing)/.test(text);
  return withoutPrivateKeys(printableLines(text)) + (isAboutOption ? hyphenHint(command) : "");
}

/** Errors quote arguments, and a key of age may have been given in place of its file. */
export function withoutPrivateKeys(text: string): string {
  return text.replace(/(AGE-SECRET-KEY-)[\w-]+/gi, "$1…");
}

/** A hint on how to give a key or value that begins with a hyphen, if the command takes one. */
function hyphenHint(command: Command): string {
  if (command.usage().includes("-- command")) {
    return "(Write -- before a command and its options.)\n";
  }
  const names = command.registeredArguments.map((argument) => argument.name());
  if (!names.some((name) => KEY_ARGUMENTS.includes(name))) return "";
  const parent = command.parent?.parent ? `${command.parent.name()} ` : "";
  const usage = `keva ${parent}${command.name()} -- ${names.join(" ").toUpperCase()}`;
  return `(Write keys and values that begin with a hyphen after --, as in: ${usage})\n`;
}
