/**
 * `keva restore`: the data directory of a node of a new cluster, from a backup.
 */

import { Command } from "@commander-js/extra-typings";
import {
  CommandError,
  ignoreDiskError,
  listText,
  printableText,
  shellPath,
} from "../../../base/mod.ts";
import { type Config, isJoinedNodeConfig, usesNodeKeys } from "../../../server/config/mod.ts";
import {
  configPath,
  hasKeyFile,
  hasLegacyEnv,
  keyPath,
  type NodeSelectionFlags,
  readConfig,
  selectNodeConfig,
} from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";
import {
  ageIdentityOption,
  atOption,
  clusterIdOption,
  reviveRevokedOption,
} from "../io/backup_options.ts";
import { momentText, restoreConfiguredNode, type RestoredMoment } from "../../backups/mod.ts";
import { withLocalConfig } from "../connect/local_nodes.ts";
import { itemCountText } from "../../common/mod.ts";
import {
  afterRevisionOption,
  configFileOption,
  nodeIdentityOption,
  settingOverrideOption,
  workingDirectoryOption,
} from "../io/options.ts";
import { type BackupContext, backupContextOf } from "../connect/backup_app.ts";

const EPILOGUE = `
For a cluster with a keva.toml that lists its nodes. Otherwise use "keva init --from".

Run it for each node of the new cluster, with the same file and the options that "keva serve" gets. Then
start all nodes. Nodes of the old cluster cannot join them, even if both clusters have the same name.

The nodes in keva.toml bootstrap the new cluster. A node that had joined the old one is restored with its own
keva.toml and key, and the initial members admit it again when it starts. The output names all members.

Nothing is restored over existing data. Items, tokens, policy and remembered requests are kept. Revisions
continue 1,000,000,000,000 higher, and watches from before get a reset. If the cluster has been restored
since this backup was made, give --after-revision, or its revisions are used a second time.

What later backups in the same directory or bucket show as revoked stays revoked, and is listed. Nodes for
which these lists differ do not form a cluster, so restore all from one location, with the old nodes stopped.

Examples:
  keva restore shop.snap --node-identity host1
  zstd -dc shop.snap.zst | keva restore - --node-identity host1
  keva restore s3://backups/shop --at "2026-03-01 14:02:10" --node-identity host1
  keva restore shop.snap --config-file /etc/keva.toml --working-directory /var/lib/keva`;

export function restoreCommand(outer: Context) {
  const context = backupContextOf(outer);
  return new Command("restore")
    .summary("make the data directory of a new cluster's node from a backup")
    .description("Makes the data directory of a node of a new cluster from a backup.")
    .argument("<file>", "a backup, also with gzip, or a backup location; - for standard input")
    .addOption(atOption(context))
    .addOption(clusterIdOption())
    .addOption(ageIdentityOption())
    .addOption(configFileOption())
    .addOption(nodeIdentityOption())
    .addOption(workingDirectoryOption())
    .option(
      "--as-configured",
      "let the nodes in keva.toml bootstrap the cluster, also one that had joined",
    )
    .addOption(afterRevisionOption())
    .addOption(reviveRevokedOption())
    .addOption(settingOverrideOption())
    .addHelpText("after", EPILOGUE)
    .action(async (path, given) => {
      const options = withLocalConfig(context, given);
      checkHasConfig(context, options, path);
      const config = selectNodeConfig(context, readConfig(context, options), options);
      const restored = await restoreConfiguredNode(context, config, {
        argument: path,
        flags: given,
        isOfJoinedNode: isJoinedNodeConfig(config),
        asConfigured: options.asConfigured === true,
        afterRevision: options.afterRevision,
      });
      context.stdout.write(
        resultText(context, config, { ...given, ...restored }),
      );
    });
}

/** A cluster of `keva init` has no configuration file that is left after the loss of its data. */
function checkHasConfig(context: Context, flags: NodeSelectionFlags, backup: string): void {
  const path = configPath(context, flags);
  const isMissing = ignoreDiskError(() => !context.ports.disk.exists(path));
  if (!isMissing || hasLegacyEnv(context, flags)) return;
  throw new CommandError(
    `${path}: there is no such file; name one with --config-file, or make a new cluster that the ` +
      `other machines join: keva init --from ${shellPath(backup)}`,
  );
}

function resultText(
  context: BackupContext,
  config: Config,
  restored: RestoredMoment & { readonly afterRevision?: number; readonly reviveRevoked?: true },
): string {
  const { self: { identity: self }, cluster: { name }, workingDirectory } = config;
  const { size, revision, founders, returning, leftOut, moment, afterRevision } = restored;
  const path = printableText(workingDirectory);
  const members = [...founders, ...returning];
  const others = members.filter((id) => id !== self);
  const lacksKey = usesNodeKeys(config) && !hasKeyFile(context, keyPath(config));
  const again = (moment ? `with --at ${moment.revision}` : "the same file") +
    (afterRevision === undefined
      ? ""
      : ` ${moment ? "and" : "with"} --after-revision ${afterRevision}`) +
    (restored.reviveRevoked ? ", with --revive-revoked," : "");
  const lines = [
    founders.includes(self)
      ? `Restored ${itemCountText(size)} to ${path}, for ${self} of the new cluster ${name}.`
      : `Prepared ${path} for ${self} of the new cluster ${name}. It gets the ${
        itemCountText(size)
      } from the leader.`,
    moment !== undefined && `Its data is that of ${momentText(context, moment)}.`,
    `Its revisions continue after ${revision}.`,
    `The new cluster has ${members.length === 1 ? "one member" : "these members"}: ${
      members.join(", ")
    }.`,
    returning.length > 0 &&
    `It is bootstrapped by ${listText(founders)}, and adds ${
      listText(returning)
    } within a day, at the first start.`,
    leftOut.length > 0 &&
    `It does not have ${
      listText(leftOut)
    } of the old cluster; another keva.toml would make a second cluster there.`,
    lacksKey &&
    `Put the key of ${self} into ${
      printableText(keyPath(config))
    }, or the others will not know it.`,
    others.length > 0 &&
    `Restore ${again} for ${others.join(", ")} too, then start all nodes.`,
  ];
  return lines.flatMap((line) => line === false ? [] : [`${line}\n`]).join("");
}
