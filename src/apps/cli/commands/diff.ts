/** `keva diff`: what differs between two moments. */

import type { Difference } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { connect } from "../connect/connect.ts";
import { differenceJsonLine, differenceLines } from "../history/difference_lines.ts";
import {
  backupOption,
  exactOption,
  jobOption,
  missingMoment,
  MOMENT_HELP,
  parseSelection,
  prefixOption,
  SELECTION_HELP,
  selectionArgument,
} from "../history/selection.ts";
import { keyBase64Option, keyHexOption } from "../io/key_argument.ts";
import { clientCommand, consistencyOption, momentOption, timeoutOption } from "../io/options.ts";
import { staleOption } from "./list.ts";
import { ageIdentityOption, clusterIdOption } from "../io/backup_options.ts";
import { compareWithBackup } from "../../revert/mod.ts";
import { runInterruptibly } from "../io/interruption.ts";
import { printNotice } from "../io/messages.ts";
import { noteIfPartial } from "../io/partial.ts";
import { backupContextOf } from "../connect/backup_app.ts";

const EPILOGUE = `
${SELECTION_HELP}

A line with - has the earlier value of a key, and one with + the later one. A line with ~ is followed
by the changed lines of a longer text. Bytes that are not printable are escaped. Keys that have changed
back are left out.

With --backup, the earlier values come from there, and the later ones are those of the cluster now.
--until then leaves out the keys that have changed only after that moment.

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
    .addOption(momentOption(context, "--since", "the earlier moment"))
    .addOption(momentOption(context, "--until", "the later moment (default: now)"))
    .option("--json", "print a line of JSON for each key, with its items before and after")
    .addOption(consistencyOption())
    .addOption(staleOption())
    .addOption(jobOption())
    .addOption(backupOption())
    .addOption(clusterIdOption())
    .addOption(ageIdentityOption())
    .addOption(keyBase64Option())
    .addOption(keyHexOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options) => {
      const { since, until, job, backup, consistency, json } = options;
      if ((since ?? backup) === undefined) throw missingMoment("--since");
      const selection = parseSelection(text, options);
      const client = await connect(context, options);
      const zone = context.timeZone();
      let isEmpty = true;
      const visit = async (one: Difference) => {
        isEmpty = false;
        await context.stdout.send(
          json ? differenceJsonLine(one) : differenceLines(one, { zone, showsValues: true }),
        );
      };
      if (backup === undefined) {
        const span = {
          since: since ?? 0,
          until,
          ...job && { job },
          onPartial: noteIfPartial(context),
        };
        for await (const one of client.diff({ ...selection, ...span, consistency, values: true })) {
          await visit(one);
        }
      } else {
        const { clusterId, ageIdentity } = options;
        const flagNames = { since: "--since", until: "--until" };
        const source = { ...selection, backup, clusterId, ageIdentity, since, until, flagNames };
        await runInterruptibly(
          context,
          "the output is incomplete",
          (signal) =>
            compareWithBackup(backupContextOf(context), client, { ...source, signal, visit }),
        );
      }
      if (isEmpty && selection.key && !json) {
        printNotice(
          context,
          "this key does not differ; for all keys that begin like this, add --prefix",
        );
      }
    });
}
