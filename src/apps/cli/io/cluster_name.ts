/** The confirmation of commands that cannot be undone. */

import { CommandError, usageError } from "../../../base/mod.ts";
import type { Context } from "../context.ts";

/**
 * Asks for the cluster's name, so that nobody acts on the wrong one or skips what was printed.
 * `declined` is the error if none is typed.
 */
export async function askClusterName(
  { stdin, stdout, readLine }: Context,
  declined: string,
): Promise<string> {
  if (!stdin.isTerminal || !stdout.isTerminal) {
    throw usageError("name the cluster with --cluster-name, because no terminal can be asked");
  }
  const prompt = "Type the name of the cluster to continue: ";
  const name = await readLine({ prompt, history: [], complete: () => [] });
  if (name === null || name === "") throw new CommandError(declined);
  return name.trim();
}
