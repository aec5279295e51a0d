/** `keva join`: adds this machine to a running cluster, and then runs its node. */

import { Command } from "@commander-js/extra-typings";
import { readPolicyFiles } from "../../access/mod.ts";
import {
  isSameLocation,
  type Location,
  NetworkError,
  ok,
  readableText,
  type Timer,
} from "../../base/mod.ts";
import { type Config, listenHost, type LoadedConfig, usualDirectory } from "../../config/mod.ts";
import { privateKeyPem } from "../../keys/mod.ts";
import { type Invitation, parseInvitation } from "../../members/mod.ts";
import { joinCluster } from "../../node/mod.ts";
import {
  chooseNode,
  CONFIG_FILE,
  namedFile,
  openFirstLog,
  parseConfig,
  reachable,
  readConfig,
  workingDirectory,
} from "../setup/config_file.ts";
import type { Context, RunningNode } from "../context.ts";
import { CommandError, usageError } from "../error.ts";
import { readWhole } from "../io/input.ts";
import {
  checkJoinConfig,
  flagsOf,
  hasKeys,
  joinConfigText,
  usualLocation,
} from "../setup/join_config.ts";
import { ownKey } from "../setup/node_keys.ts";
import {
  locationOption,
  seedOption,
  setOption,
  timeoutOption,
  withSeeds,
  workingDirectoryOption,
} from "../io/options.ts";
import { runNode } from "./serve.ts";
import { writeTextFile } from "../io/text_file.ts";
import { readCredentials } from "../setup/tls_files.ts";
import { toleranceText } from "../reports/tolerance.ts";

const EPILOGUE = `
"keva member invite" prints the invitation. The node gets the data from the leader, and then becomes a
voter. It makes its own key, and writes keva.toml into its data directory, with the settings of the
inviting node. Files that those name, such as a certificate, must be on this machine too.

To start the node again, repeat the command, or use the "keva serve" that it prints.

Examples:
  keva join keva1_…
  keva join --file invitation --listen host4:379,host4:380 --working-directory /var/lib/keva
  keva join --file invitation --spare`;

const TIMEOUT_SECONDS = 30;
const POLL_MS = 50;

export function joinCommand(context: Context) {
  return new Command("join")
    .summary("add a new node to a running cluster, and run it")
    .description("Joins a running cluster with an invitation, and then runs the new node.")
    .argument(
      "[text...]",
      "the invitation; other users of this machine can see it here, so prefer --file",
    )
    .option("-f, --file <path>", "the file with the invitation; - for standard input")
    .addOption(locationOption(
      "--listen",
      "the addresses of this node (default: its name, with the ports of the inviting node)",
    ))
    .addOption(workingDirectoryOption())
    .option("--spare", "serve clients, but vote only in place of a failed voter")
    .option("--no-serve", "end after joining, so that a service manager can start the node")
    .option("-c, --config-file <path>", "use this configuration, which has a [[node]] for the name")
    .addOption(seedOption())
    .addOption(setOption())
    .addOption(timeoutOption().default(TIMEOUT_SECONDS))
    .addHelpText("after", EPILOGUE)
    .action(async (words, given) => {
      const invitation = await readInvitation(context, words, given.file);
      const options = withSeeds(given);
      const choice = await join(context, invitation, options);
      const { configFile, nodeIdentity, workingDirectory } = choice;
      const command = ["keva serve -c", shellWord(configFile), "-i", shellWord(nodeIdentity), "-w"];
      context.stdout.write(
        `${nodeIdentity} has joined ${invitation.clusterName}. From now on it starts with: ` +
          `${command.join(" ")} ${shellWord(workingDirectory)}\n`,
      );
      if (!options.serve) return;
      await runNode(context, choice, (node) => reportRole(context, node, nodeIdentity));
    });
}

async function readInvitation(
  context: Context,
  words: readonly string[],
  file: string | undefined,
): Promise<Invitation> {
  const missing = 'give the invitation from "keva member invite", as an argument or with --file';
  if ((words.length === 0) === (file === undefined)) throw usageError(missing);
  const text = file === undefined
    ? ok(words.join(""))
    : readableText(await readWhole(context, { file, missing }));
  const invitation = text.ok ? parseInvitation(context.ports.hash, text.value) : text;
  if (invitation.ok) return invitation.value;
  throw new CommandError(file === undefined ? invitation.error : `${file}: ${invitation.error}`);
}

type JoinChoice = {
  readonly listen?: Location | undefined;
  readonly configFile?: string | undefined;
  readonly workingDirectory?: string | undefined;
  readonly spare?: true | undefined;
  readonly set: readonly string[];
  /** Seconds. */
  readonly timeout: number;
};

type Joined = {
  readonly configFile: string;
  readonly nodeIdentity: string;
  readonly workingDirectory: string;
  readonly set: readonly string[];
};

/** Checks all that the node needs before it asks, so that no member is added that cannot start. */
async function join(
  context: Context,
  invitation: Invitation,
  options: JoinChoice,
): Promise<Joined> {
  const { name } = invitation;
  const directory = workingDirectory(context, options) ?? usualDirectory(name);
  const named = namedFile(context, options);
  const configFile = named ?? `${directory}/${CONFIG_FILE}`;
  const choice = { configFile, nodeIdentity: name, workingDirectory: directory, set: options.set };
  openFirstLog(context, choice);
  const isWritten = named !== undefined || context.ports.disk.exists(configFile);
  const { loaded, text } = isWritten
    ? { loaded: readConfig(context, choice), text: undefined }
    : newConfig(context, invitation, { ...options, ...choice });
  const { config } = await reachable(context, chooseNode(context, loaded, choice));
  checkJoinConfig(config, invitation);
  const location = { ...config.self, host: config.self.address };
  if (options.listen !== undefined && !isSameLocation(options.listen, location)) {
    throw usageError(`--listen differs from the address of ${name} in ${configFile}; leave it out`);
  }
  await checkStart(context, config);
  const joined = await joinCluster({
    ports: { ...context.ports, log: context.openLog(config.log) },
    invitation,
    directory,
    location,
    listen: { host: listenHost(config, config.self), port: location.peerPort },
    seeds: config.cluster.seeds ?? [],
    version: context.version,
    isSpare: options.spare === true,
    timeoutMs: options.timeout * 1000,
    ...hasKeys(invitation) && {
      keys: {
        own: (await ownKey(context, config)).key,
        invited: context.ports.secureNetwork.as(privateKeyPem(invitation.secret)),
      },
    },
  });
  if (!joined.ok) throw new CommandError(joined.error.reason);
  if (text !== undefined) await writeTextFile(context, configFile, text);
  return choice;
}

function newConfig(
  context: Context,
  invitation: Invitation,
  { listen, configFile: path, set }: JoinChoice & Joined,
): { readonly loaded: LoadedConfig; readonly text: string } {
  const node = { invitation, location: listen ?? usualLocation(invitation) };
  const first = parseConfig(context, { path, text: joinConfigText(node) }, set);
  const text = joinConfigText(node, flagsOf(first));
  return { loaded: parseConfig(context, { path, text }, set), text };
}

async function checkStart(context: Context, config: Config): Promise<void> {
  const { disk, network } = context.ports;
  if (config.tls !== undefined) readCredentials(context, config.tls);
  const policy = readPolicyFiles(disk, config.access.policy);
  if (!policy.ok) throw new CommandError(policy.error);
  const address = { host: listenHost(config, config.self), port: config.self.userPort };
  try {
    (await network.listen(address, (connection) => connection.close())).close();
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    throw new CommandError(`cannot listen for clients: ${error.reason}; see --listen`);
  }
}

/** Says so when the node has all data. */
function reportRole(context: Context, node: RunningNode, name: string): Timer {
  const timer = context.ports.clock.every(POLL_MS, () => {
    const members = node.members ?? [];
    const role = members.find(({ id }) => id === name)?.role;
    if (role !== "voter" && role !== "spare") return;
    timer.cancel();
    const voters = members.filter((member) => member.role === "voter").length;
    context.stdout.write(`${name} has all data and is a ${role}. ${toleranceText(voters)}\n`);
  });
  return timer;
}

function shellWord(text: string): string {
  return /^[\w./:@%+=-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
