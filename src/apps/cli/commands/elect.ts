/** `keva elect`: runs a program as the leader of an election, or shows the leader. */

import { Option } from "@commander-js/extra-typings";
import { CommandError, escapeForTerminal, printedKey, usageError } from "../../../base/mod.ts";
import type { Holder } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { runUntilSignal } from "../io/interruption.ts";
import { keyValueJsonLine } from "../../common/mod.ts";
import { parseKey } from "../io/key_argument.ts";
import { connect } from "../connect/connect.ts";
import { LastingConnection } from "../connect/lasting.ts";
import {
  LOCK_HOLDER_HELP,
  lockHolderCommand,
  runWithLock,
  splitAtDoubleDash,
} from "./lock_holder.ts";

const EPILOGUE = `${LOCK_HOLDER_HELP}

Examples:
  keva elect scheduler host1:8080 -- ./scheduler
  keva elect scheduler --show
  keva elect scheduler --listen --json`;

export function electCommand(context: Context) {
  return lockHolderCommand("elect")
    .summary("run a program as the leader of an election")
    .description(
      "Waits until it leads the election NAME, runs COMMAND and resigns. An election is a lock " +
        'whose holder tells others a value, as with "etcdctl elect".',
    )
    .usage("[options] <name> [value] [-- command...]")
    .argument("<name>", "the name of the election; all keys under NAME/ count as candidates")
    .argument("[value]", "what others see while this candidate leads (default: the host name)")
    .allowExcessArguments()
    .option("--show", "only print the value of the leader; without one, the exit code is 1")
    .addOption(
      new Option("-l, --listen", "only print the value of each leader; an empty line for none")
        .conflicts("show"),
    )
    .option("--json", "with --show or --listen: print key, value and fencing token as JSON")
    .addHelpText("after", EPILOGUE)
    .action(async (first, second, options, { args }) => {
      const name = parseKey(first, {});
      if (!options.show && !options.listen) {
        const { before, command } = splitAtDoubleDash(context, args);
        if (before.length > 2) throw usageError("write -- before the command");
        if (options.json) throw usageError("--json needs --show or --listen");
        // To --listen, an empty value would look like no leader.
        if (before[1] === "") throw usageError("the value is empty; give one, or leave it out");
        const value = before[1] ?? context.hostname();
        return await runWithLock(context, { ...options, name, value, command });
      }
      if (second !== undefined) throw usageError("--show and --listen take only the name");
      const line = options.json ? holderJson : holderText;
      if (options.show) {
        const leader = await (await connect(context, options)).holder(name);
        if (leader === null) throw new CommandError(`${printedKey(name)} has no leader`);
        return context.stdout.write(line(leader));
      }
      await runUntilSignal(context, async (signal) => {
        const connection = await LastingConnection.open(context, options);
        const { client } = connection;
        const leaders = connection.follow(signal, (given) => client.watchHolder(name, given));
        for await (const leader of leaders) {
          context.stdout.write(line(leader));
          if (context.stdout.closed) break;
        }
      });
    });
}

function holderJson(leader: Holder | null): string {
  return leader === null ? "null\n" : keyValueJsonLine(leader);
}

function holderText(leader: Holder | null): string {
  return leader === null ? "\n" : `${escapeForTerminal(leader.value).replaceAll("\n", "\\n")}\n`;
}
