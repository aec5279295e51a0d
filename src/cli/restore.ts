/**
 * `keva restore`: the data directory of a node of a new cluster, from a backup.
 */

import { Command } from "@commander-js/extra-typings";
import { printableText } from "../base/mod.ts";
import { restoreNode } from "../node/mod.ts";
import { chooseNode, readConfig } from "./config_file.ts";
import type { Context } from "./context.ts";
import { countOf } from "./counter.ts";
import { Interruption } from "./interruption.ts";
import {
  configFileOption,
  nodeIdentityOption,
  setOption,
  workingDirectoryOption,
} from "./options.ts";
import { restorable, restoring } from "./stored_backup.ts";

const EPILOGUE = `
Run it for each node of the new cluster, with the same file and the options that "keva serve" gets. Then
start all nodes. Nodes of the old cluster cannot join them, even if both clusters have the same name.

Nothing is restored over existing data. Items, tokens, policy and remembered requests are kept. Revisions
continue 1,000,000,000,000 higher, and watches from before get a reset.

Examples:
  keva restore shop.snap --node-identity host1
  zstd -dc shop.snap.zst | keva restore - --node-identity host1
  keva restore s3://backups/shop/FILE.snap --node-identity host1
  keva restore shop.snap --config-file /etc/keva.toml --working-directory /var/lib/keva`;

export function restoreCommand(context: Context) {
  return new Command("restore")
    .summary("make the data directory of a new cluster's node from a backup")
    .description("Makes the data directory of a node of a new cluster from a backup.")
    .argument("<file>", 'what "keva backup" has written, also with gzip; - for standard input')
    .addOption(configFileOption())
    .addOption(nodeIdentityOption())
    .addOption(workingDirectoryOption())
    .addOption(setOption())
    .addHelpText("after", EPILOGUE)
    .action(async (path, options) => {
      const config = chooseNode(context, readConfig(context, options), options);
      const interruption = new Interruption(context);
      await interruption.during("nothing was restored", async () => {
        const { signal } = interruption;
        const stored = {
          argument: path,
          config: config.backup,
          signal,
          directory: config.workingDirectory,
        };
        const backup = await restorable(context, stored);
        const restored = await restoring(context, signal, (hooks) =>
          restoreNode({
            ports: context.ports,
            self: config.self.identity,
            clusterName: config.cluster.name,
            members: config.nodes.map(({ identity }) => ({ id: identity })),
            directory: config.workingDirectory,
            ...hooks,
          }, backup));
        const others = config.nodes.filter((node) => node.identity !== config.self.identity);
        const rest = others.map(({ identity }) => identity).join(", ");
        context.stdout.write(
          `Restored ${countOf(restored.size)} to ${printableText(config.workingDirectory)}, for ` +
            `${config.self.identity} of the new cluster ${config.cluster.name}.\n` +
            `Its revisions continue after ${restored.revision}.\n` +
            (rest === "" ? "" : `Restore the same file for ${rest} too, then start all nodes.\n`),
        );
      });
    });
}
