/** `keva check-config`: checks a configuration and shows where each value comes from. */

import { Command } from "@commander-js/extra-typings";
import { readPolicyFiles } from "../../../model/access/mod.ts";
import { checkStore, recipientsProblem } from "../../../storage/backup/mod.ts";
import { type CertificateExpiry, CommandError, memoryBudget, orThrow } from "../../../base/mod.ts";
import {
  clientFacingHostNames,
  type Config,
  type LoadedConfig,
  originText,
  securityWarnings,
  settings,
} from "../../../server/config/mod.ts";
import {
  checkNodeKeys,
  configPaths,
  identityFromFlagOrEnv,
  type NodeSelectionFlags,
  readConfig,
  readTlsCredentials,
  selectNodeConfig,
  withReachableListenAddress,
} from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";
import { openBackupStore } from "../connect/backup_app.ts";
import { isOutsideSandbox, withLocalConfig } from "../connect/local_nodes.ts";
import { warn } from "../io/messages.ts";
import {
  configFileOption,
  nodeIdentityOption,
  settingOverrideOption,
  workingDirectoryOption,
} from "../io/options.ts";
import { table } from "../io/table.ts";

const EPILOGUE = `
The exit code is 0 if a node could start with this configuration, and 1 otherwise. Keys,
certificates and policy files are checked as by "keva serve", and so is write access to the directory
for backups, but nothing is left there. The node is the one named by --node-identity,
$KEVA_NODE_IDENTITY or the host name. If there is none, only the settings of the whole cluster are
checked. Without a keva.toml here, it checks the node of this machine, as in /var/lib/keva.

Examples:
  keva check-config
  keva check-config --config-file /etc/keva.toml --node-identity host2`;

export function checkConfigCommand(context: Context) {
  return new Command("check-config")
    .summary("check a configuration and show where each value comes from")
    .description("Checks a configuration and prints the value of every setting with its source.")
    .addOption(configFileOption())
    .addOption(nodeIdentityOption())
    .addOption(workingDirectoryOption())
    .addOption(settingOverrideOption())
    .addHelpText("after", EPILOGUE)
    .action(async (given) => {
      const options = withLocalConfig(context, given);
      const loaded = readConfig(context, options);
      const node = hasNode(context, loaded, options)
        ? await checkNode(context, selectNodeConfig(context, loaded, options))
        : { text: "", warnings: [] };
      const warnings = [...loaded.warnings, ...memoryWarnings(loaded), ...node.warnings];
      for (const warning of warnings) warn(context, warning);
      const { length } = loaded.config.nodes;
      const count = length === 1 ? "1 node" : `${length} nodes`;
      context.stdout.write(
        `${configPaths(context, options).join(" with ")} is valid: ${count}.\n` +
          `\n${nodeTable(loaded)}\n${settingTable(loaded)}${node.text}`,
      );
    });
}

/** Ignores the memory limit of this process, because the node may run under another one. */
function memoryWarnings({ config: { storage, limits } }: LoadedConfig): string[] {
  return memoryBudget({ ...storage, ...limits }).lackingBytes === 0 ? [] : [
    "storage.memory_bytes is too low, so a high load may end the node; raise it, or lower " +
    "storage.cache_bytes and limits.value_bytes_max if they are set",
  ];
}

/** Whether to check a node: one was named, even a wrong one, or the host name is listed. */
function hasNode(
  context: Context,
  { config }: LoadedConfig,
  flags: NodeSelectionFlags,
): boolean {
  return identityFromFlagOrEnv(context, flags) !== undefined ||
    config.nodes.some(({ identity }) => identity === context.hostname());
}

/** Checks the files and names of one node. Throws {@link CommandError}. */
async function checkNode(
  context: Context,
  chosen: Config,
): Promise<{ readonly text: string; readonly warnings: readonly string[] }> {
  const aboutFiles: string[] = [];
  const collect = (warning: string) => void aboutFiles.push(warning);
  const tls = chosen.tls && readTlsCredentials(context, chosen.tls, collect);
  const keys = checkNodeKeys(context, chosen, collect);
  const rules = orThrow(readPolicyFiles(context.ports.disk, chosen.access.policy));
  const backups = await backupText(context, chosen);
  const { config, warnings } = await withReachableListenAddress(context, chosen);
  const faults = tls === undefined ? [] : await certificateWarnings(context, config, tls);
  const facts = [
    `${config.self.identity} would keep its data in ${config.workingDirectory}`,
    ...keys,
    ...tls === undefined ? [] : [expiryText(context, tls.expiry)],
    ...rules.length === 0 ? [] : [`its policy files have ${rules.length} rules`],
    ...backups,
    ...securityWarnings(config),
  ];
  return { text: `\n${facts.join("; ")}.\n`, warnings: [...aboutFiles, ...warnings, ...faults] };
}

/** Says where scheduled backups would go. Throws {@link CommandError} if that place is unusable. */
async function backupText(
  context: Context,
  { backup, workingDirectory }: Config,
): Promise<string[]> {
  if (backup?.to === undefined) return [];
  const store = await openBackupStore(context, backup.to, backup);
  const checked = await checkStore(store);
  if (!checked.ok) throw new CommandError(`backup.to: ${checked.error}`);
  const { ageRecipients: recipients = [] } = backup;
  const keyFault = await recipientsProblem({ age: context.age, recipients });
  if (keyFault !== null) throw new CommandError(`backup.age_recipients: ${keyFault}`);
  const isOutside = backup.to.kind === "path" && isOutsideSandbox(workingDirectory, backup.to.path);
  const need = isOutside
    ? ", where keva.service does not let it write; choose a directory such as /var/backups/keva"
    : "";
  return [
    `one node at a time would store ${
      recipients.length > 0 ? "encrypted " : ""
    }backups in ${store.location}${need}`,
  ];
}

async function certificateWarnings(
  { ports: { clock, tlsNetwork } }: Context,
  config: Config,
  { credentials, expiry }: ReturnType<typeof readTlsCredentials>,
): Promise<string[]> {
  if (credentials.certificate === undefined || expiry === undefined) return [];
  const use = { hosts: clientFacingHostNames(config), nowMs: clock.wallTime() };
  const faults = await tlsNetwork.faults?.(credentials.certificate, use) ?? [];
  if (expiry.atMs <= use.nowMs) {
    faults.push(`the certificate expired on ${expiry.text}; replace it`);
  }
  return faults.map((fault) => `clients may refuse ${config.tls?.certificate}: ${fault}`);
}

function expiryText({ ports: { clock } }: Context, expiry: CertificateExpiry | undefined): string {
  if (expiry === undefined) return "its certificate would come from the cluster's CA";
  const { atMs, text } = expiry;
  return atMs > clock.wallTime()
    ? `its certificate is valid until ${text}`
    : `its certificate expired on ${text}, so clients refuse it`;
}

function nodeTable({ config, origin }: LoadedConfig): string {
  const rows = config.nodes.map((node, position) => [
    node.identity,
    node.address,
    String(node.peerPort),
    String(node.userPort),
    String(node.electionTimeoutMs / 1000),
    originText(origin(["node", position])),
  ]);
  return table([["NODE", "ADDRESS", "KEVA_PORT", "USER_PORT", "WAIT_TIME", "FROM"], ...rows]);
}

function settingTable(loaded: LoadedConfig): string {
  const rows = settings().map(({ name, path, defaultValue }) => [
    name,
    shown(loaded.value(path) ?? defaultValue),
    originText(loaded.origin(path)),
  ]);
  return table([["SETTING", "VALUE", "FROM"], ...rows]);
}

function shown(value: unknown): string {
  return Array.isArray(value) ? `[${value.join(", ")}]` : String(value);
}
