/** Failures of commands: exit codes and the text for the user. */

import type { Command } from "@commander-js/extra-typings";
import {
  CommandError,
  DiskError,
  EXIT_FAILED,
  OutputError,
  printableText,
} from "../../base/mod.ts";
import { KevaError } from "../../client/mod.ts";

const KEY_ARGUMENTS = ["key", "prefix"];

/** Replaces the advice of a node where that names a header or a field of the HTTP API. */
const OWN_ADVICE = new Map([
  [
    "unauthenticated",
    'Run "keva login" with an invitation, or give --token-file; on the ' +
    "machine of a node, give its data directory with -w.",
  ],
  ["conditionFailed", "Read the key again."],
  [
    "typeMismatch",
    "Correct it, or name another type, as with keva put --content-type text/plain or application/json.",
  ],
]);

/** Ends the command without a message, as with the exit code of a program that it has run. */
export class QuietExit extends Error {
  /** With `signal`, the process ends by that if it can. */
  constructor(readonly exitCode: number, readonly signal?: string) {
    super(`exit code ${exitCode}`);
  }
}

/** The text for standard error and the exit code, for any exception of a command. */
export function describeError(error: unknown, trace: boolean): { text: string; exitCode: number } {
  if (error instanceof CommandError) {
    return { text: printableLines(error.message), exitCode: error.exitCode };
  }
  if (error instanceof KevaError) {
    const next = OWN_ADVICE.get(error.code) ?? error.next;
    return { text: `${sentence(error.message)} ${next}`.trim(), exitCode: EXIT_FAILED };
  }
  if (error instanceof OutputError) return { text: error.message, exitCode: EXIT_FAILED };
  if (error instanceof DiskError) {
    const text = `cannot ${error.operation} ${error.path}: ${error.reason}`;
    return { text: printableText(text), exitCode: EXIT_FAILED };
  }
  const detail = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
  const text = trace && error instanceof Error
    ? `internal error: ${error.stack}`
    : `internal error: ${printableText(detail)} (set KEVA_TRACE=1 and run it again for the ` +
      `stack trace, and report it)`;
  return { text, exitCode: EXIT_FAILED };
}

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

/** Escapes control characters except line ends. */
function printableLines(text: string): string {
  return text.split("\n").map(printableText).join("\n");
}

/** Adds a full stop, and escapes control characters, because the text can come from a server. */
function sentence(text: string): string {
  const safe = printableText(text);
  return /[.!?]$/.test(safe) ? safe : `${safe}.`;
}
