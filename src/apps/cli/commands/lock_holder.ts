/** What `keva lock` and `keva elect` share: their flags, and the call that holds the lock. */

import { printedKey, usageError } from "../../../base/mod.ts";
import type { Context } from "../context.ts";
import type { ConnectOptions } from "../connect/connect.ts";
import { LastingConnection } from "../connect/lasting.ts";
import {
  clientCommand,
  parseSecondOrMore,
  parseSecondsOrZero,
  timeoutOption,
} from "../io/options.ts";
import { cannotRunError, EXIT_BUSY, EXIT_LOST, LockHolder } from "../../programs/mod.ts";
import { programAppOf } from "../connect/program_app.ts";

const TTL_SECONDS = 15;

export const LOCK_HOLDER_HELP = `
COMMAND gets the variables KEVA_FENCING_TOKEN, a number that is higher for every later holder,
KEVA_LOCK_KEY and KEVA_LOCK_LEASE. Signals are passed on to it. If the lease cannot be renewed, or
keva is killed or frozen, COMMAND and its children get SIGTERM and then SIGKILL, before the lease
expires. If somebody deletes the key or revokes the lease, they are stopped when that is noticed.
Processes of another user, as under sudo, cannot be stopped; keva says so, and keeps the lock as far
as it can until they end. Without COMMAND, the key is printed and kept until Ctrl-C.

Exit code: that of COMMAND, ${EXIT_BUSY} if the key stayed taken, ${EXIT_LOST} if it was lost.`;

export function lockHolderCommand(name: string) {
  return clientCommand(name)
    .option(
      "--ttl <time>",
      "others wait this long for a holder that has died",
      parseSecondOrMore,
      TTL_SECONDS,
    )
    .option(
      "--wait <time>",
      "give up after this time; 0: do not wait (default: no limit)",
      parseSecondsOrZero,
    )
    .option(
      "--grace <time>",
      "the time between SIGTERM and SIGKILL, at most half of --ttl (default: a third)",
      parseSecondsOrZero,
    )
    .addOption(timeoutOption());
}

/** Separates the arguments before `--` from the command after it. */
export function splitAtDoubleDash(
  { args }: Context,
  words: readonly string[],
): { readonly before: readonly string[]; readonly command: readonly string[] } {
  const at = args.indexOf("--");
  const command = at === -1 ? [] : args.slice(at + 1);
  // An empty command, as from an unset shell variable, would hold the lock forever.
  if (at !== -1 && !command[0]) throw usageError("there is no command after --");
  const before = words.slice(0, words.length - command.length);
  if (before.length === 0) throw usageError("the name is missing; it comes before --");
  return { before, command };
}

type RunWithLockOptions = ConnectOptions & {
  readonly name: Uint8Array;
  readonly value: string;
  readonly command: readonly string[];
  /** `ttl`, `wait`, `grace` and `oncePer` are in seconds. */
  readonly ttl: number;
  readonly wait?: number | undefined;
  readonly grace?: number | undefined;
  readonly oncePer?: number | undefined;
};

export async function runWithLock(context: Context, options: RunWithLockOptions): Promise<void> {
  const { command, ttl, grace = ttl / 3 } = options;
  if (grace > ttl / 2) throw usageError(`--grace must be at most half of --ttl, which is ${ttl}`);
  const connection = await LastingConnection.open(context, options);
  const graceMs = command.length === 0 ? 0 : grace * 1000;
  const prepared = command.length === 0 ? null : await context.prepareProgram({ command, graceMs });
  if (prepared?.ok === false) {
    throw cannotRunError(command, { isMissing: false, reason: prepared.error });
  }
  await new LockHolder(programAppOf(context, options), {
    ...options,
    graceMs,
    program: prepared?.value,
    onHeld: (key) => context.stdout.write(`${printedKey(key)}\n`),
  }).run(connection);
}
