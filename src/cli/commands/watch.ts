/** `keva watch`: prints changes as they happen. */

import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { printedKey, printedValue } from "../../base/mod.ts";
import type { WatchEvent } from "../../client/mod.ts";
import { connect } from "../setup/connect.ts";
import type { Context } from "../context.ts";
import { untilSignal } from "../io/interruption.ts";
import { jsonLine } from "../io/json_line.ts";
import { keyBase64Option, keyHexOption, parsePrefix, prefixArgument } from "../io/key_argument.ts";
import { clientCommand, jsonOption, timeoutOption, wholeNumber } from "../io/options.ts";

const EPILOGUE = `
Each line has the revision, the kind of change, the key and the beginning of the value. If its
node fails, the watch continues at another one without gaps or repetitions. "reset" means that
changes are missing, because the nodes no longer have them. Ctrl-C ends the watch. If its output
is closed, it ends at the next change.

Examples:
  keva watch
  keva watch users/ --initial
  keva watch --json --from 4711 | jq .key`;

export function watchCommand(context: Context) {
  return clientCommand("watch")
    .summary("print changes as they happen")
    .description("Prints the changes of all keys that begin with PREFIX, as they happen.")
    .addArgument(prefixArgument())
    .option("--initial", "begin with the existing items")
    .addOption(
      new Option("--from <revision>", "begin with the changes of this revision")
        .argParser(revisionFrom),
    )
    .addOption(
      new Option("--after <id>", "continue after the change with this id").conflicts("from"),
    )
    .addOption(
      jsonOption(
        "print a line of JSON for each event, with keys and values in base64 and, if they are text, " +
          "also as keyText and valueText",
      ),
    )
    .addOption(keyBase64Option("PREFIX"))
    .addOption(keyHexOption("PREFIX"))
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options) => {
      const { initial = false, from, after } = options;
      const write = options.json ? jsonLine : textLine;
      await untilSignal(context, async (signal) => {
        const client = await connect(context, options);
        const events = client.watch({
          prefix: parsePrefix(text, options),
          initial,
          ...from !== undefined && { from },
          ...after !== undefined && { after },
          signal,
        });
        for await (const event of events) {
          context.stdout.write(write(event));
          if (context.stdout.closed) break;
        }
      });
    });
}

function revisionFrom(text: string): number {
  const complaint = "It must be a revision above 0.";
  const revision = wholeNumber(complaint)(text);
  if (revision > 0) return revision;
  throw new InvalidArgumentError(complaint);
}

function textLine(event: WatchEvent): string {
  const { kind, revision } = event;
  switch (kind) {
    case "put":
      return `${revision} put ${printedKey(event.key)} ${printedValue(event.value)}\n`;
    case "delete":
      return `${revision} delete ${printedKey(event.key)}\n`;
    case "progress": // no change
      return "";
    default:
      return `${revision} ${kind}\n`;
  }
}
