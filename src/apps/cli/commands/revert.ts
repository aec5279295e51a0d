/** `keva revert`: shows what going back to a moment would change, asks, and does it. */

import { Option } from "@commander-js/extra-typings";
import { limits, usageError } from "../../../base/mod.ts";
import type { Context } from "../context.ts";
import { connectAndName } from "../connect/named_cluster.ts";
import { checkReadable, checkWritable, keepInScratch, planUndo } from "../../revert/mod.ts";
import {
  backupOption,
  exactOption,
  jobOption,
  missingMoment,
  MOMENT_HELP,
  parseSelection,
  prefixOption,
  selectionArgument,
} from "../history/selection.ts";
import { keyBase64Option, keyHexOption } from "../io/key_argument.ts";
import {
  clientCommand,
  momentOption,
  previewValuesOption,
  showsValues,
  timeoutOption,
} from "../io/options.ts";
import { allKeysOption, checkPrefixReach, rawPrefixOption } from "../io/prefix_reach.ts";
import { ageIdentityOption, clusterIdOption } from "../io/backup_options.ts";
import { withScratch } from "../../backups/mod.ts";
import { HeldRevert } from "../../../client/mod.ts";
import { revertFromBackup, revertFromHistory } from "../history/reverting.ts";
import { appOf } from "../io/app.ts";
import { backupContextOf } from "../connect/backup_app.ts";

const EPILOGUE = `
KEY stands for all keys that begin with it if it ends with a slash, or with --raw-prefix. You need
the permissions to read and to write all of them. Without a terminal, values need --values.

A revert is an ordinary write: watchers see it, and it can be reverted. With
--from, it undoes only the changes up to that moment. A key that has changed
after that, or since it was shown, is a conflict. The revert then fails, unless
--conflicts says to skip such keys or to overwrite them.

Locks, and items whose lease or lifetime has ended, stay away. A key that has
another lease now belongs to a running program, and is reverted only with
--leased.

Up to ${limits.revertKeysMax} keys and about ${
  limits.revertBytesMax / 2 ** 20
} MiB are reverted at once. More are copied first, and then
reverted in parts, which other clients can see. If that stops half way, the message has the command
that continues it.

With --backup, the earlier items come from a backup location, by default as of its newest state, or
from one file, which takes no moment.

${MOMENT_HELP}

Examples:
  keva revert app/ --to 10m
  keva revert app/db/url --to 4711 --yes
  keva revert app/ --to "2026-03-01 14:02:10" --dry-run
  keva revert app/ --backup s3://backups/shop --to 3d`;

export function revertCommand(context: Context) {
  return clientCommand("revert")
    .summary("undo the changes since a moment")
    .description("Gives keys the items that they had at a moment. It shows the changes, and asks.")
    .addArgument(selectionArgument())
    .addOption(prefixOption())
    .addOption(rawPrefixOption().implies({ prefix: true }))
    .addOption(allKeysOption())
    .addOption(exactOption())
    .addOption(momentOption(context, "--to", "the moment to go back to"))
    .addOption(momentOption(context, "--from", "undo only the changes up to this moment"))
    .addOption(
      new Option("--conflicts <rule>", "what to do with keys that have changed again").choices(
        ["fail", "skip", "overwrite"] as const,
      ),
    )
    .option("--leased", "also revert keys that have another lease now")
    .option("--dry-run", "show all changes, and make none")
    .addOption(previewValuesOption())
    .option("-y, --yes", "do not ask")
    .addOption(jobOption()).addOption(backupOption()).addOption(clusterIdOption()).addOption(
      ageIdentityOption(),
    )
    .addOption(keyBase64Option())
    .addOption(keyHexOption())
    .addOption(timeoutOption())
    .addHelpText("after", EPILOGUE)
    .action(async (text, options) => {
      const { dryRun = false, yes = false } = options;
      const { stdin, stdout } = context;
      if ((options.to ?? options.backup) === undefined) throw missingMoment("--to");
      const selection = parseSelection(text, options);
      if (selection.prefix) {
        checkPrefixReach(selection.prefix, { ...options, all: options.all ?? dryRun });
      }
      if (!dryRun && !yes && !(stdin.isTerminal && stdout.isTerminal)) {
        throw usageError("add --yes or --dry-run, because no terminal can be asked");
      }
      const { client, flags } = await connectAndName(context, options);
      const { job, backup, conflicts, leased, to, from, clusterId, ageIdentity } = options;
      const target = { ...selection, flags, leased };
      const plan = await planUndo(appOf(context), client);
      // The node checks the keys of a job one by one.
      if (job === undefined) {
        checkReadable(plan.permissions, selection);
        if (!dryRun) checkWritable(plan.permissions, selection);
      }
      await withScratch(backupContextOf(context), undefined, async (scratch) => {
        const held = new HeldRevert(keepInScratch(scratch, context.ports.hash));
        const how = {
          context,
          client,
          target,
          plan,
          held,
          conflicts,
          dryRun,
          yes,
          showsValues: showsValues(context, options),
        };
        await (backup === undefined
          ? revertFromHistory(how, { to: to ?? 0, from, job })
          : revertFromBackup(how, { backup, clusterId, ageIdentity, since: to, until: from }));
      });
    });
}
