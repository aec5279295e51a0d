/** `keva list`: prints keys in order. */

import { Option } from "@commander-js/extra-typings";
import { escapedValuePreview, limits, printedKey, usageError } from "../../../base/mod.ts";
import type { ListEntry } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { keyValueJsonLine } from "../../common/mod.ts";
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
import { noteIfPartial } from "../io/partial.ts";
import { mayBeEmpty } from "../io/unset_values.ts";

/** The help for the lines of `keva list --values` and `keva get --prefix`. */
export const ITEM_LINES_HELP =
  `Line ends, backslashes and bytes that are not printable are escaped, and on a terminal a value is
cut after 64 bytes. With --json, key and value are exact, in base64; keyText and valueText have
them as text if they are UTF-8.`;

const EPILOGUE = `
Each line is a key, and with --values a space and its value.
${ITEM_LINES_HELP}

A list shows one revision, however long it is and whatever is written meanwhile.

Examples:
  keva list
  keva list app/ --delimiter /
  keva list users/ --values
  keva list logs/ --reverse --limit 10
  keva list users/ --revision 10m
  keva list --start a --end n --json | jq .bytes`;

export function listCommand(context: Context) {
  return clientCommand("list")
    .summary("print keys in order")
    .description("Prints the keys that begin with PREFIX, in the order of their bytes.")
    .addArgument(prefixArgument())
    .option("--prefix", "changes nothing; accepted as in get and delete")
    .option(
      "--delimiter <text>",
      "print one level: group keys into folders that end with this, such as /",
    )
    .addOption(mayBeEmpty(new Option("--start <key>", "begin with this key")))
    .option("--end <key>", "end before this key")
    .option("--reverse", "print the last key first")
    .addOption(
      new Option("--limit <count>", "the maximum number of keys and folders").argParser(
        wholeNumberParser("It must be a whole number above 0.", { min: 1 }),
      ),
    )
    .option("--values", "print the values too")
    .addOption(consistencyOption())
    .addOption(staleOption())
    .option("--json", "print a line of JSON for each item or folder")
    .addOption(pastRevisionOption(context))
    .addOption(itemVersionsOption())
    .addOption(keyBase64Option("PREFIX"))
    .addOption(keyHexOption("PREFIX"))
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options) => {
      const { start, end, limit, reverse = false, values = false } = options;
      const delimiter = options.delimiter === undefined
        ? undefined
        : parseDelimiter(options.delimiter);
      const client = await connect(context, options);
      const items = client.list({
        prefix: parsePrefix(text, options),
        delimiter,
        ...start !== undefined && { start: parsePrefix(start, {}) },
        ...end !== undefined && { end: parsePrefix(end, {}) },
        ...limit !== undefined && { limit },
        reverse,
        values,
        onPartial: noteIfPartial(context),
        ...clientReadOptions(options),
      });
      await printItems(context, items, options);
    });
}

export function staleOption() {
  return new Option("--stale", "the same as --consistency stale").implies({ consistency: "stale" });
}

function parseDelimiter(text: string): Uint8Array {
  const delimiter = parsePrefix(text, {});
  if (delimiter.length > 0 && delimiter.length <= limits.delimiterBytesMax) return delimiter;
  throw usageError(
    `--delimiter must have 1 to ${limits.delimiterBytesMax} bytes, as in --delimiter /`,
  );
}

export async function printItems(
  { stdout }: Context,
  entries: AsyncIterable<ListEntry>,
  { json }: { readonly json?: true },
): Promise<void> {
  for await (const entry of entries) {
    stdout.write(json ? keyValueJsonLine(entry) : lineOf(entry, stdout.isTerminal));
    if (stdout.closed) return;
  }
}

function lineOf(entry: ListEntry, isTerminal: boolean): string {
  const name = printedKey(entry.key);
  if (entry.folder || entry.value === undefined) return `${name}\n`;
  return `${name} ${escapedValuePreview(entry.value, isTerminal ? undefined : Infinity)}\n`;
}
