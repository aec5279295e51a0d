/** `keva watch`: prints changes as they happen, or runs a program for each. */

import { Option } from "@commander-js/extra-typings";
import { escapedValuePreview, printedKey, usageError } from "../../../base/mod.ts";
import type { WatchEvent } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { LastingConnection } from "../connect/lasting.ts";
import { runUntilSignal } from "../io/interruption.ts";
import { keyValueJsonLine } from "../../common/mod.ts";
import { keyBase64Option, keyHexOption, parsePrefix, prefixArgument } from "../io/key_argument.ts";
import { clientCommand, momentOption, timeoutOption, waitOption } from "../io/options.ts";
import { noteIfPartial } from "../io/partial.ts";
import { batchesOf, SIGKILL_GRACE_SECONDS, WatchProgramRunner } from "../../programs/mod.ts";
import { programAppOf } from "../connect/program_app.ts";

const EPILOGUE = `
Each line has the revision, the kind of change, the key and the value; a terminal gets only the
beginning of a long one. If its node fails, the watch continues at another one without gaps or
repetitions. "reset" means that changes are missing, because the nodes no longer have them. Ctrl-C
ends the watch. If its output is closed, it ends at the next change.

With COMMAND, it prints nothing, and runs COMMAND instead of each line: in order, one at a time,
and without a shell. The value is its standard input; with --json, the line of JSON is. It gets:
  KEVA_WATCH_EVENT       put, delete, reset, or with --initial synced
  KEVA_WATCH_KEY         the key; quoted as by "keva list" if a variable cannot hold it
  KEVA_WATCH_KEY_BASE64  the key in base64
  KEVA_WATCH_REVISION    the revision
  KEVA_WATCH_ID          the id for --after

With --batch, COMMAND runs once when changes pause for half a second, at the latest after 10 seconds.
Its event is "batch", with the revision and id of the last change, and without a key or value.

If COMMAND fails, the watch ends with its exit code. If it is too slow for too long, it gets a
reset. Ctrl-C and SIGTERM send it SIGTERM, and SIGKILL after ${SIGKILL_GRACE_SECONDS} seconds.

Examples:
  keva watch
  keva watch users/ --initial
  keva watch --json --from 4711 | jq .key
  keva watch config/ --batch -- systemctl reload app
  keva watch "" --keep-going -- sh -c 'echo "$KEVA_WATCH_KEY has $(wc -c) bytes"'`;

export function watchCommand(context: Context) {
  return clientCommand("watch")
    .summary("print changes as they happen, or run a program for each")
    .description("Prints the changes of all keys that begin with PREFIX, as they happen.")
    .usage("[options] [prefix] [-- command...]")
    .addArgument(prefixArgument())
    .allowExcessArguments()
    .option("--initial", "begin with the existing items")
    .addOption(
      momentOption(
        context,
        "--from",
        "begin with the changes of this revision, or after this time or age",
      ),
    )
    .addOption(
      new Option("--after <id>", "continue after the change with this id").conflicts("from"),
    )
    .option(
      "--json",
      "print a line of JSON for each event, with keys and values in base64 and, if they are text, " +
        "also as keyText and valueText",
    )
    .option("--batch", "run COMMAND once for each batch of changes")
    .option("--keep-going", "if COMMAND fails, warn and continue with the next change")
    .addOption(keyBase64Option("PREFIX"))
    .addOption(keyHexOption("PREFIX"))
    .addOption(waitOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options, { args }) => {
      const command = commandIn(context, args);
      if (options.keepGoing && !command) throw usageError("--keep-going needs a command after --");
      if (options.batch && !command) throw usageError("--batch needs a command after --");
      const program = command &&
        new WatchProgramRunner(programAppOf(context, options), { ...options, command });
      const { initial = false, from, after } = options;
      const bytesMax = context.stdout.isTerminal ? undefined : Infinity;
      const write = options.json
        ? keyValueJsonLine
        : (event: WatchEvent) => textLine(event, bytesMax);
      await runUntilSignal(context, async (signal) => {
        const connection = await LastingConnection.open(context, options);
        const prefix = parsePrefix(text, options);
        const onPartial = noteIfPartial(context);
        const watch = (signal: AbortSignal) =>
          connection.follow(signal, (following) =>
            connection.client.watch({
              prefix,
              initial,
              onPartial,
              ...from !== undefined && { from },
              ...after !== undefined && { after },
              ...options.batch && { transactions: true },
              ...following,
            }));
        if (program && options.batch) {
          const { clock } = context.ports;
          for await (const batch of batchesOf((signal) => [watch(signal)], { clock, signal })) {
            await program.handleBatch(batch, signal);
          }
          return;
        }
        for await (const event of watch(signal)) {
          if (program === undefined) context.stdout.write(write(event));
          else if (signal.aborted) break; // events that have arrived already still follow
          else await program.handle(event, signal);
          if (context.stdout.closed) break;
        }
      });
    });
}

/**
 * Returns the program and its arguments from `keva watch PREFIX -- PROGRAM…`, if any. A prefix that
 * begins with a hyphen needs `--` twice: `keva watch -- -prefix -- PROGRAM…`.
 */
function commandIn({ args }: Context, [, ...rest]: readonly string[]): string[] | undefined {
  if (rest.length === 0) return undefined;
  const command = rest[0] === "--" ? rest.slice(1) : rest;
  const ending = ["--", ...command];
  if (!args.slice(-ending.length).every((arg, i) => arg === ending[i])) {
    throw usageError(
      'too many arguments; a command is written as PREFIX -- COMMAND, with "" for all keys',
    );
  }
  if (!command[0]) throw usageError("there is no command after --");
  return command;
}

function textLine(event: WatchEvent, bytesMax: number | undefined): string {
  const { kind, revision } = event;
  switch (kind) {
    case "put":
      return `${revision} put ${printedKey(event.key)} ${
        escapedValuePreview(event.value, bytesMax)
      }\n`;
    case "delete":
      return `${revision} delete ${printedKey(event.key)}\n`;
    case "progress": // no change
      return "";
    default:
      return `${revision} ${kind}\n`;
  }
}
