/** `keva lock`: runs a program while it holds a lock. */

import { InvalidArgumentError } from "@commander-js/extra-typings";
import { usageError } from "../../../base/mod.ts";
import type { Context } from "../context.ts";
import { parseKey } from "../io/key_argument.ts";
import { parseSecondOrMore } from "../io/options.ts";
import {
  LOCK_HOLDER_HELP,
  lockHolderCommand,
  runWithLock,
  splitAtDoubleDash,
} from "./lock_holder.ts";

const EPILOGUE = `${LOCK_HOLDER_HELP}

With --once-per, start keva on each machine at about the same time, as with cron. One runs COMMAND,
and the others wait and then exit with 0. If COMMAND fails or its machine dies, the next one tries.
The next period's run may begin up to a quarter of the period early.

Examples:
  keva lock migrations -- ./migrate.sh --all
  keva lock nightly --once-per 24h -- sh -c './report.sh "$KEVA_FENCING_TOKEN"'`;

export function lockCommand(context: Context) {
  return lockHolderCommand("lock")
    .summary("run a program while holding a lock")
    .description(
      "Waits for the lock NAME, runs COMMAND and releases the lock. Callers get it in the order " +
        'in which they came, also those of "etcdctl lock".',
    )
    .usage("[options] <name> [-- command...]")
    .argument("<name>", "the name of the lock; all keys under NAME/ count as its queue")
    .option(
      "--once-per <time>",
      "skip COMMAND if it has succeeded in this period, on any machine",
      periodFrom,
    )
    .allowExcessArguments()
    .addHelpText("after", EPILOGUE)
    .action(async (name, options, { args }) => {
      const { before, command } = splitAtDoubleDash(context, args);
      if (before.length > 1) throw usageError("write -- before the command");
      if (options.oncePer && command.length === 0) throw usageError("--once-per needs a command");
      await runWithLock(context, { ...options, name: parseKey(name, {}), value: "", command });
    });
}

/** With 24 seconds in place of 24 hours, the job would silently run on each machine. */
function periodFrom(text: string): number {
  if (/[a-z]$/i.test(text)) return parseSecondOrMore(text);
  throw new InvalidArgumentError("It needs a unit, as in 24h.");
}
