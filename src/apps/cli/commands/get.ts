/** `keva get`: prints a value. */

import { CommandError, escapeForTerminal, printedKey, usageError } from "../../../base/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { keyValueJsonLine } from "../../common/mod.ts";
import { keyBase64Option, keyHexOption, parseKey, parsePrefix } from "../io/key_argument.ts";
import {
  clientCommand,
  clientReadOptions,
  consistencyOption,
  itemVersionsOption,
  pastRevisionOption,
  timeoutOption,
} from "../io/options.ts";
import { noteIfPartial } from "../io/partial.ts";
import { ITEM_LINES_HELP, printItems, staleOption } from "./list.ts";

const EPILOGUE = `
A file or pipe gets the value unchanged, without an added line end. On a terminal, control
characters are escaped. If the key does not exist, nothing is printed and the exit code is 1.

With --prefix, each line is a key, a space and its value.
${ITEM_LINES_HELP}

Examples:
  keva get greeting
  keva get logo.png > logo.png
  keva get greeting --consistency stale --endpoints host2:3801
  keva get greeting --revision 4711
  keva get --json --key-hex 00ff
  keva get --prefix users/`;

export function getCommand(context: Context) {
  return clientCommand("get")
    .summary("print the value of a key")
    .description("Prints the value of a key, as of the last acknowledged write.")
    .argument("<key>", "the key")
    .addOption(consistencyOption())
    .addOption(staleOption())
    .option("--prefix", "print a line for each item whose key begins with KEY")
    .option("--json", "print key, value, content type and revision as JSON")
    .addOption(pastRevisionOption(context))
    .addOption(itemVersionsOption())
    .addOption(keyBase64Option())
    .addOption(keyHexOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options) => {
      if (options.prefix) {
        const prefix = parsePrefix(text, options);
        if (prefix.length === 0) {
          throw usageError(
            'the prefix is empty; name one, or run "keva list --values" for all keys',
          );
        }
        const client = await connect(context, options);
        const items = client.list({
          prefix,
          values: true,
          onPartial: noteIfPartial(context),
          ...clientReadOptions(options),
        });
        return await printItems(context, items, options);
      }
      const key = parseKey(text, options);
      const client = await connect(context, options);
      const revision = options.revision === "now" ? undefined : options.revision;
      const item = await client.get(key, clientReadOptions({ ...options, revision }));
      if (item === null) {
        const moment = typeof revision === "number" ? `revision ${revision}` : "that time";
        const when = revision === undefined ? "" : ` at ${moment}`;
        throw new CommandError(`the key ${printedKey(key)} does not exist${when}`);
      }
      const { stdout } = context;
      if (options.json) stdout.write(keyValueJsonLine({ key, ...item }));
      else if (stdout.isTerminal) stdout.write(wholeLine(escapeForTerminal(item.value)));
      else stdout.write(item.value);
    });
}

/** Adds a missing final newline, so that the shell's prompt begins on a new line. */
function wholeLine(text: string): string {
  return text.endsWith("\n") ? text : `${text}\n`;
}
