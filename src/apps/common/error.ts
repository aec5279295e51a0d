/** Failures as exit codes and text for the user. */

import {
  CommandError,
  DiskError,
  EXIT_FAILED,
  OutputError,
  printableText,
} from "../../base/mod.ts";
import { KevaError } from "../../client/mod.ts";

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

/** Escapes control characters except line ends. */
export function printableLines(text: string): string {
  return text.split("\n").map(printableText).join("\n");
}

/** Adds a full stop, and escapes control characters, because the text can come from a server. */
function sentence(text: string): string {
  const safe = printableText(text);
  return /[.!?]$/.test(safe) ? safe : `${safe}.`;
}
