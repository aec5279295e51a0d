/** Paths from a flag or a variable. */

import { ignoreDiskError, pathProblem, pathWarning, usageError } from "../../base/mod.ts";
import type { HostContext } from "./context.ts";

export type PathFlagOrEnvVariable = {
  /** The name of the flag, such as `--cacert`. */
  readonly flag: string;
  readonly given: string | undefined;
  readonly variable?: string;
};

/** The path from the flag, else from the variable. Throws a CommandError that names its source. */
export function pathFromFlagOrEnv(
  context: Pick<HostContext, "env">,
  source: PathFlagOrEnvVariable,
): string | undefined {
  const { given, variable } = source;
  const path = given ?? (variable === undefined ? undefined : context.env[variable]);
  const fault = path === undefined ? null : pathProblem(path);
  if (fault !== null) throw usageError(`${nameOf(source)} ${fault}`);
  return path;
}

/**
 * Like {@link pathFromFlagOrEnv}, but refuses a path that looks like a mistake, unless it exists.
 */
export function checkedPathFromFlagOrEnv(
  context: HostContext,
  source: PathFlagOrEnvVariable,
): string | undefined {
  const path = pathFromFlagOrEnv(context, source);
  if (path === undefined) return undefined;
  const doubt = pathWarning(path);
  if (doubt === null || ignoreDiskError(() => context.ports.disk.exists(path))) return path;
  throw usageError(`${nameOf(source)} ${doubt}`);
}

function nameOf({ flag, given, variable }: PathFlagOrEnvVariable): string | undefined {
  return given === undefined ? variable : flag;
}

/** Whether a command should write to standard output if it is given this path. */
export function isStandardOutput(path: string | undefined): path is undefined {
  return path === undefined || path === "-" || path === "/dev/stdout";
}
