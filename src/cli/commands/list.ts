/** `keva list`: prints keys in order. */

import { Option } from "@commander-js/extra-typings";
import { escapedValuePreview, printedKey } from "../../base/mod.ts";
import type { Listed } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { keyValueJsonLine } from "../io/json_line.ts";
import { keyBase64Option, keyHexOption, parsePrefix, prefixArgument } from "../io/key_argument.ts";
import {
  clientCommand,
  clientReadOptions,
  consistencyOption,
  itemVersionsOption,
  pastRevisionOption,
  timeoutOption,
  wholeNumberParser,
} from "../io/options.ts";

const EPILOGUE = `
Each line is a key, and with --values the beginning of its value. The list is read page by page,
so later pages may contain writes that happened after the command was started. With
--revision, all pages show one state.

Examples:
  keva list
  keva list users/ --values
  keva list logs/ --reverse --limit 10
  keva list users/ --revision now
  keva list --start a --end n --json | jq .bytes`;

export function listCommand(context: Context) {
  return clientCommand("list")
    .summary("print keys in order")
    .description("Prints the keys that begin with PREFIX, in the order of their bytes.")
    .addArgument(prefixArgument())
    .option("--start <key>", "begin with this key")
    .option("--end <key>", "end before this key")
    .option("--reverse", "print the last key first")
    .addOption(
      new Option("--limit <count>", "the maximum number of keys").argParser(
        wholeNumberParser("It must be a whole number above 0.", { min: 1 }),
      ),
    )
    .option("--values", "print the values too")
    .addOption(consistencyOption())
    .option("--json", "print a line of JSON for each item, keys and values in base64")
    .addOption(pastRevisionOption())
    .addOption(itemVersionsOption())
    .addOption(keyBase64Option("PREFIX"))
    .addOption(keyHexOption("PREFIX"))
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options) => {
      const { start, end, limit, reverse = false, values = false } = options;
      const client = await connect(context, options);
      const items = client.list({
        prefix: parsePrefix(text, options),
        ...start !== undefined && { start: parsePrefix(start, {}) },
        ...end !== undefined && { end: parsePrefix(end, {}) },
        ...limit !== undefined && { limit },
        reverse,
        values,
        ...clientReadOptions(options),
      });
      await printItems(context, items, options.json ? keyValueJsonLine : formatListedItem);
    });
}

export async function printItems(
  { stdout }: Context,
  items: AsyncIterable<Listed>,
  write: (item: Listed) => string,
): Promise<void> {
  for await (const item of items) {
    stdout.write(write(item));
    if (stdout.closed) return;
  }
}

export function formatListedItem({ key, value }: Listed): string {
  const name = printedKey(key);
  return value === undefined ? `${name}\n` : `${name} ${escapedValuePreview(value)}\n`;
}
