/**
 * The exception that ends a command with a message for its user. `host/`, `setup/` and `cli/` throw
 * it, and the command line prints it.
 */

import { DiskError } from "./ports.ts";
import { err, ok, type Result } from "./result.ts";
import { printableText } from "./text.ts";

export const EXIT_FAILED = 1;
export const EXIT_USAGE = 2;

/** Ends the command. The message is one sentence, or one line per problem. */
export class CommandError extends Error {
  override readonly name = "CommandError";
  readonly exitCode: number;

  constructor(message: string, exitCode = EXIT_FAILED) {
    super(message);
    this.exitCode = exitCode;
  }
}

/** An error for wrong arguments, which gives exit code 2. */
export function usageError(message: string): CommandError {
  return new CommandError(message, EXIT_USAGE);
}

/** Returns the value of `result`, or throws its error as a {@link CommandError}. */
export function orThrow<T>(result: Result<T, string>): T {
  if (result.ok) return result.value;
  throw new CommandError(result.error);
}

/** Runs `read`, and returns a {@link CommandError} as an error result instead of throwing it. */
export function catchCommandError<T>(read: () => T): Result<T, string> {
  try {
    return ok(read());
  } catch (error) {
    if (error instanceof CommandError) return err(error.message);
    throw error;
  }
}

/** Runs `read`. A disk error ends the command with the message "cannot read WHAT: REASON". */
export function readOrFail<T>(what: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    throw new CommandError(`cannot read ${printableText(what)}: ${error.reason}`);
  }
}

/** Returns the result of `act`, or undefined if it fails with a disk error. */
export function ignoreDiskError<T>(act: () => T): T | undefined {
  try {
    return act();
  } catch (error) {
    if (error instanceof DiskError) return undefined;
    throw error;
  }
}
