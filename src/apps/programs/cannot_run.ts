/** The error for a program of the user that does not start. */

import { CommandError, type ProgramFailure } from "../../base/mod.ts";

/** The exit codes that shells use for a program that cannot run or is not found. */
const EXIT_CANNOT_RUN = 126;
const EXIT_NOT_FOUND = 127;

export function cannotRunError(
  [name]: readonly string[],
  { isMissing, reason }: ProgramFailure,
): CommandError {
  return isMissing
    ? new CommandError(`cannot run ${name}: there is no such program`, EXIT_NOT_FOUND)
    : new CommandError(`cannot run ${name}: ${reason}`, EXIT_CANNOT_RUN);
}
