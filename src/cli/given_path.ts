/** Paths from a flag or a variable. */

import { pathFault } from "../base/mod.ts";
import type { Context } from "./context.ts";
import { usageError } from "./error.ts";

export type PathSource = {
  /** As in `--cacert`. */
  readonly flag: string;
  readonly given: string | undefined;
  readonly variable?: string;
};

/** The path from the flag, else from the variable. Throws a CommandError that names its source. */
export function givenPath(context: Pick<Context, "env">, source: PathSource): string | undefined {
  const { flag, given, variable } = source;
  const path = given ?? (variable === undefined ? undefined : context.env[variable]);
  const fault = path === undefined ? null : pathFault(path);
  if (fault !== null) throw usageError(`${given === undefined ? variable : flag} ${fault}`);
  return path;
}
