/** `keva diff`: what differs between two moments. */

import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { differenceJsonLine, differenceLines } from "../history/difference_lines.ts";
import {
  exactOption,
  MOMENT_HELP,
  parseSelection,
  prefixOption,
  SELECTION_HELP,
  selectionArgument,
} from "../history/selection.ts";
import { keyBase64Option, keyHexOption } from "../io/key_argument.ts";
import { clientCommand, consistencyOption, momentOption, timeoutOption } from "../io/options.ts";
import { staleOption } from "./list.ts";

const EPILOGUE = `
${SELECTION_HELP}

A line with - has the earlier value of a key, and one with + the later one. A line with ~ is followed
by the changed lines of a longer text. Bytes that are not printable are escaped. Keys that have changed
back, or that you may not read, are left out.

${MOMENT_HELP}

Examples:
  keva diff app/ --since 10m
  keva diff app/db/url --since 4711 --until 4800
  keva diff "" --since "2026-03-01 14:00" --json`;

export function diffCommand(context: Context) {
  return clientCommand("diff")
    .summary("print what has changed since a moment")
    .description("Prints the keys whose items differ between two moments, with both values.")
    .addArgument(selectionArgument())
    .addOption(prefixOption())
    .addOption(exactOption())
    .addOption(momentOption(context, "--since", "the earlier moment").makeOptionMandatory())
    .addOption(momentOption(context, "--until", "the later moment (default: now)"))
    .option("--json", "print a line of JSON for each key, with its items before and after")
    .addOption(consistencyOption())
    .addOption(staleOption())
    .addOption(keyBase64Option())
    .addOption(keyHexOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options) => {
      const { since, until, consistency, json } = options;
      const selection = parseSelection(text, options);
      const client = await connect(context, options);
      const zone = context.timeZone();
      for await (
        const one of client.diff({ ...selection, since, until, consistency, values: true })
      ) {
        await context.stdout.send(json ? differenceJsonLine(one) : differenceLines(one, zone));
      }
    });
}
