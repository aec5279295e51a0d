/** Paths from a flag or a variable. */

import { DiskError, pathProblem, pathWarning } from "../../base/mod.ts";
import type { Context } from "../context.ts";
import { usageError } from "../error.ts";

export type PathSource = {
  /** As in `--cacert`. */
  readonly flag: string;
  readonly given: string | undefined;
  readonly variable?: string;
};

/** The path from the flag, else from the variable. Throws a CommandError that names its source. */
export function givenPath(context: Pick<Context, "env">, source: PathSource): string | undefined {
  const { given, variable } = source;
  const path = given ?? (variable === undefined ? undefined : context.env[variable]);
  const fault = path === undefined ? null : pathProblem(path);
  if (fault !== null) throw usageError(`${nameOf(source)} ${fault}`);
  return path;
}

/** Like {@link givenPath}, but refuses a path that looks like a mistake, unless it exists. */
export function givenFile(context: Context, source: PathSource): string | undefined {
  const path = givenPath(context, source);
  if (path === undefined) return undefined;
  const doubt = pathWarning(path);
  if (doubt === null || exists(context, path)) return path;
  throw usageError(`${nameOf(source)} ${doubt}`);
}

function nameOf({ flag, given, variable }: PathSource): string | undefined {
  return given === undefined ? variable : flag;
}

function exists({ ports: { disk } }: Context, path: string): boolean {
  try {
    return disk.exists(path);
  } catch (error) {
    if (error instanceof DiskError) return false;
    throw error;
  }
}
