/**
 * `keva init`: makes a secure cluster of one node, runs that node, and invites the others.
 *
 * The configuration is a draft until the cluster has its policy, and the node opens no port for clients
 * until then. Only the draft may bootstrap: with `keva.toml`, a node without data does not start.
 */

import { Command } from "@commander-js/extra-typings";
import { isLoopback, limits, listText, printableText } from "../../base/mod.ts";
import { type Config, usualDirectory } from "../../config/mod.ts";
import {
  checkUnused,
  describeStorageError,
  mayHaveJoined,
  ownerName,
  removeUnfinished,
} from "../../storage/mod.ts";
import type { Context } from "../context.ts";
import { CommandError, usageError } from "../error.ts";
import { restorable, restoreDirectory } from "../backup/stored_backup.ts";
import {
  chooseNode,
  CONFIG_FILE,
  openFirstLog,
  readConfig,
  workingDirectory,
} from "../config/config_file.ts";
import { ownKey } from "../config/node_keys.ts";
import { countOf } from "../io/counter.ts";
import { interruptible } from "../io/interruption.ts";
import {
  addressOption,
  afterRevisionOption,
  locationOption,
  nodeCountOption,
  setOption,
  workingDirectoryOption,
} from "../io/options.ts";
import { writeTextFile } from "../io/text_file.ts";
import { admitsLogins, prepareCluster, printInvitations } from "../setup/first_access.ts";
import { readInitNote, writeInitNote } from "../setup/init_note.ts";
import { firstHost, freePorts, USUAL_PORTS } from "../setup/new_address.ts";
import {
  addressesText,
  checkFlags,
  checkStart,
  claim,
  givenName,
  inUse,
  locationOf,
  newConfig,
  type NewNode,
  type NewNodeFlags,
  nodeIn,
  type NodeStart,
  onDisk,
  SECURE_SETTINGS,
  serveText,
  usualName,
} from "../setup/new_node.ts";
import { refuseRunningNode, refuseStoppedNode } from "../setup/other_nodes.ts";
import { runNode } from "./serve.ts";

const EPILOGUE = `
The cluster has keys for its nodes, HTTPS with its own certificate authority, and a policy in which the
role admin may do everything. Clients need a token. The command prints a "keva join" for the other
machines and a "keva login" for the first administrator. It writes keva.toml into the data directory.

It is safe to repeat: it then runs the same node, and prints the invitations that are still open. If they
have expired unused, it makes new ones. Without --listen, it refuses to make a cluster beside a node that
has the usual ports or has data in ./keva-data. It cannot see other nodes, so let service managers run
the "keva serve" that it prints.

Examples:
  keva init
  keva init --address 10.0.0.1 --working-directory /var/lib/keva --nodes 5
  keva init --from /backup/shop.snap`;

const DRAFT_FILE = `${CONFIG_FILE}.init`;
const USUAL_NODES = 3;

export function initCommand(context: Context) {
  return new Command("init")
    .summary("make a secure cluster, and run its first node")
    .description(
      "Makes a secure cluster, runs its first node, and invites nodes and an administrator.",
    )
    .option(
      "-i, --node-identity <name>",
      "the name of this node (default: $KEVA_NODE_IDENTITY, else the host name)",
    )
    .addOption(addressOption("the address of this machine"))
    .addOption(locationOption("--listen", "the address and the ports of this node"))
    .addOption(workingDirectoryOption())
    .addOption(
      nodeCountOption("--nodes", "how many nodes the cluster will have", limits.nodesMax)
        .default(USUAL_NODES),
    )
    .option("--from <backup>", 'begin with the data of a backup, as for "keva restore"')
    .addOption(afterRevisionOption())
    .option("--no-serve", "end after printing, so that a service manager can start the node")
    .addOption(setOption())
    .addHelpText("after", EPILOGUE)
    .action(async (flags) => {
      if (flags.afterRevision !== undefined && flags.from === undefined) {
        throw usageError("--after-revision is for a restore; give the backup with --from.");
      }
      const name = givenName(context, flags);
      const directory = workingDirectory(context, flags) ??
        usualDirectory(name ?? usualName(context));
      const lock = claim(context, directory);
      if (lock === null) throw inUse(directory);
      try {
        const start = await setUp(context, { ...flags, name, directory });
        await runNode(context, { ...start, set: flags.set }, {
          isBrief: !flags.serve,
          work: (node) =>
            printInvitations(context, { ...node, nodes: flags.nodes, waits: flags.serve }),
        });
      } finally {
        lock.release();
      }
    });
}

type Wish = NewNodeFlags & {
  readonly name: string | undefined;
  readonly directory: string;
  readonly from?: string | undefined;
  readonly afterRevision?: number | undefined;
};

/** Does what earlier runs have not done. */
async function setUp(context: Context, wish: Wish): Promise<NodeStart> {
  const { disk } = context.ports;
  const { directory, set } = wish;
  const [configFile, draftFile] = [`${directory}/${CONFIG_FILE}`, `${directory}/${DRAFT_FILE}`];
  openFirstLog(context, { configFile, set });
  const stage = onDisk(() => stageOf(context, wish));
  const news = stage === "empty" ? await prepare(context, wish, draftFile) : [];
  const file = stage === "complete" ? configFile : draftFile;
  const nodeIdentity = wish.name ?? (nodeIn(context, file) as NewNode).name;
  const start = { configFile, nodeIdentity, workingDirectory: directory };
  const config = chooseNode(context, readConfig(context, { configFile: file, set }), start);
  checkFlags(config, wish, file);
  if (stage !== "complete") {
    const draft = { ...start, configFile: draftFile, set: [...set, "cluster.may_found=true"] };
    await runNode(context, draft, { isBrief: true, work: prepareCluster });
    onDisk(() => disk.rename(draftFile, configFile));
    await disk.syncDirectory(directory);
  }
  const state = stage === "complete" ? "exists already" : "is ready";
  const lines = [
    `The cluster ${config.cluster.name} ${state}. Its node ${nodeIdentity} starts with: ` +
    serveText(context, start),
    addressesText(config),
    ...news,
  ];
  context.stdout.write(lines.map((line) => `${printableText(line)}\n`).join(""));
  return start;
}

/** `begun`: there is data, but still only the draft. Refuses the directories of other commands. */
function stageOf(
  context: Context,
  { directory, from, afterRevision }: Wish,
): "empty" | "begun" | "complete" {
  const { disk } = context.ports;
  const place = { disk, path: directory };
  const note = readInitNote(context, directory);
  const hasConfig = disk.exists(`${directory}/${CONFIG_FILE}`);
  const hasDraft = !hasConfig && disk.exists(`${directory}/${DRAFT_FILE}`);
  const hasData = ownerName(context.ports, directory) !== undefined;
  const refusal = (what: string, remedy: string) =>
    new CommandError(`${directory} ${what}; ${remedy}, or use another --working-directory`);
  if (mayHaveJoined(place)) {
    throw refusal('belongs to a node of "keva join"', "repeat that command");
  }
  if (
    hasConfig ? note === undefined : !hasDraft && (note !== undefined || !checkUnused(place).ok)
  ) {
    throw refusal("has the files of a node already", 'start it with "keva serve"');
  }
  if (hasConfig && !hasData && checkUnused(place).ok) {
    throw new CommandError(
      `${directory} has lost its data, and a new cluster could run beside the old one; see "A node ` +
        'lost its data" in docs/runbooks.md, or, if no other node is left, move the directory ' +
        "aside, and give --from if you have a backup",
    );
  }
  if (!hasConfig && !hasData) return "empty";
  if (from !== undefined && (from !== note?.from || afterRevision !== note.afterRevision)) {
    throw refusal("has a cluster already, so nothing was restored", "leave out --from");
  }
  return hasConfig ? "complete" : "begun";
}

/** Writes the draft and the key, and restores the backup. Returns what the user should know. */
async function prepare(context: Context, wish: Wish, draftFile: string): Promise<string[]> {
  const { directory, from, set } = wish;
  const name = wish.name ?? usualName(context);
  const given = wish.listen?.host ?? wish.address;
  const { host, others } = given === undefined
    ? await firstHost(context)
    : { host: given, others: [] };
  const configOf = (ports: typeof USUAL_PORTS) =>
    newConfig(context, {
      header: "# Written by keva init.\n",
      values: SECURE_SETTINGS,
      name,
      location: { ...ports, host },
      path: `${directory}/${CONFIG_FILE}`,
      set,
    });
  const listen = configOf(USUAL_PORTS).loaded.config.listen ?? host;
  const ports = wish.listen ?? await freePorts(context, { listen, first: USUAL_PORTS });
  if (wish.listen === undefined) {
    await refuseRunningNode(context, { listen, chosen: ports });
    if (workingDirectory(context, wish) === undefined) refuseStoppedNode(context);
  }
  const { loaded, text } = configOf(ports);
  const config = chooseNode(context, loaded, { nodeIdentity: name, workingDirectory: directory });
  checkAccess(config);
  await checkStart(context, config);
  await writeTextFile(context, draftFile, text);
  await writeInitNote(context, directory, { from, afterRevision: wish.afterRevision });
  await ownKey(context, config);
  const removed = removeUnfinished({ disk: context.ports.disk, path: directory });
  if (!removed.ok) throw new CommandError(describeStorageError(removed.error));
  const change = `For another address, edit ${directory}/${CONFIG_FILE} and repeat this command.`;
  return [
    ...others.length > 0 ? [`This machine also has ${listText(others)}. ${change}`] : [],
    ...given === undefined && isLoopback(host)
      ? [`Only this machine can reach it, because the machine has no other address. ${change}`]
      : [],
    ...from === undefined ? [] : [await restore(context, config, { ...wish, from })],
  ];
}

function checkAccess(config: Config): void {
  if (admitsLogins(config)) return;
  throw new CommandError(
    '"keva login" needs tokens and the authority of the cluster, so leave access.clients, ' +
      "tls.authority, tls.certificate and tls.client_certificates alone; you can change them in " +
      "keva.toml after the first login",
  );
}

function restore(
  context: Context,
  config: Config,
  { from, afterRevision }: Wish & { from: string },
): Promise<string> {
  const { self, cluster, workingDirectory: directory } = config;
  return interruptible(context, "nothing was restored", async (signal) => {
    const backup = await restorable(context, {
      argument: from,
      config: config.backup,
      signal,
      directory,
    });
    const { size, revision } = await restoreDirectory(context, backup, {
      self: self.identity,
      clusterName: cluster.name,
      members: [{ id: self.identity, location: locationOf(self) }],
      asConfigured: true,
      afterRevision,
      directory,
      signal,
    });
    return `It has the ${
      countOf(size)
    } of the backup, and its revisions continue after ${revision}.`;
  });
}
