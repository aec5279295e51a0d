/** `keva join`: adds this machine to a running cluster, and then runs its node. */

import { Command } from "@commander-js/extra-typings";
import { hostAndPort, limits, ok, type Result, type Timer } from "../../base/mod.ts";
import {
  type Config,
  EMPTY_AUTHORIZED_KEYS_PATH,
  listenHost,
  type LoadedConfig,
  requiresClientAuthentication,
  usesNodeKeys,
} from "../../config/mod.ts";
import { faultToleranceText, roleText } from "../../diagnosis/mod.ts";
import { privateKeyPem } from "../../keys/mod.ts";
import { ANY_NODE_NAME, type Invitation, parseInvitation } from "../../members/mod.ts";
import { joinCluster, type JoinError } from "../../node/mod.ts";
import { mayHaveJoined } from "../../storage/mod.ts";
import type { Context, RunningNode } from "../context.ts";
import { CommandError, usageError } from "../error.ts";
import {
  CONFIG_FILE,
  configFileFromFlagOrEnv,
  nodeHostAndPorts,
  openStartupLog,
  readConfig,
  selectNodeConfig,
  withReachableListenAddress,
} from "../config/config_file.ts";
import { readOrCreateKey } from "../config/node_keys.ts";
import { readInvitation } from "../io/input.ts";
import {
  addressOption,
  locationOption,
  seedFlagsToSetting,
  seedOption,
  settingOverrideOption,
  timeoutOption,
  workingDirectoryOption,
} from "../io/options.ts";
import { writeTextFile } from "../io/text_file.ts";
import {
  chooseJoinDirectory,
  chooseJoinLocation,
  hasLocalMember,
  type JoinDirectory,
  type JoinOptions,
  PENDING_JOIN_CONFIG_FILE,
} from "../setup/join_location.ts";
import { DEFAULT_PORTS } from "../setup/new_address.ts";
import {
  addressesText,
  checkAddressFlags,
  checkNodeCanStart,
  defaultNodeName,
  firstNodeInConfig,
  generateNodeConfig,
  type NewNode,
  type NewNodeConfigOptions,
  type NewNodeFlags,
  newNodeNameFromFlagOrEnv,
  type NodeStartFlags,
  serveCommandText,
  withDataDirectoryErrors,
} from "../setup/new_node.ts";
import { runNode } from "./serve.ts";

const EPILOGUE = `
"keva init" and "keva member invite" print the invitation. The node gets the data from the leader, and
then becomes a voter. It makes its own key, and writes keva.toml into its data directory, with the
settings of the inviting node. Files that those name, such as a policy, must be on this machine too.

If the invitation has no name, the node takes the host name, with a number if a member has it already.
It takes the ports of the inviting node, or the next free ones.

To start the node again, repeat the command, or use the "keva serve" that it prints.

Examples:
  keva join keva1_…
  keva join --file invitation --listen host4:379,host4:380 --working-directory /var/lib/keva
  keva join --file invitation --learner`;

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
    .option(
      "-i, --node-identity <name>",
      "the name of this node, if the invitation has none (default: $KEVA_NODE_IDENTITY, else the " +
        "host name)",
    )
    .addOption(
      addressOption("the name in the invitation, else the address that reaches the cluster"),
    )
    .addOption(locationOption("--listen", "the address and the ports of this node"))
    .addOption(workingDirectoryOption())
    .option("--learner", "serve clients, but vote only in place of a failed voter")
    .option("--spare", "the same as --learner")
    .option("--no-serve", "end after joining, so that a service manager can start the node")
    .option("-c, --config-file <path>", "use this configuration, which has a [[node]] for the name")
    .addOption(seedOption())
    .addOption(settingOverrideOption())
    .addOption(timeoutOption().default(TIMEOUT_SECONDS))
    .addHelpText("after", EPILOGUE)
    .action(async (words, given) => {
      const invitation = await readInvitation(context, { words, file: given.file }, {
        madeBy: "keva member invite",
        parse: parseInvitation,
      });
      const name = fixedName(context, invitation, given);
      const options = {
        ...seedFlagsToSetting(given),
        invitation,
        name,
        timeoutMs: given.timeout * 1000,
      };
      const directory = await chooseJoinDirectory(context, options);
      try {
        const start = await join(context, { ...options, directory });
        const { nodeIdentity, addresses } = start;
        context.stdout.write(
          `${nodeIdentity} has joined ${invitation.clusterName}. From now on it starts with: ` +
            `${serveCommandText(context, start)}\n${addresses}\n`,
        );
        if (!given.serve) return;
        await runNode(context, start, {
          observe: (node) => reportRole(context, node, nodeIdentity),
        });
      } finally {
        directory.lock.release();
      }
    });
}

function fixedName(
  context: Context,
  { name }: Invitation,
  flags: NewNodeFlags,
): string | undefined {
  if (name === ANY_NODE_NAME) return newNodeNameFromFlagOrEnv(context, flags);
  if ((flags.nodeIdentity ?? name) === name) return name;
  throw usageError(`this invitation is for a node named ${name}; leave out --node-identity`);
}

type Joining = JoinOptions & {
  readonly directory: JoinDirectory;
  readonly configFile?: string | undefined;
  readonly learner?: true | undefined;
  readonly spare?: true | undefined;
};

type Joined = NodeStartFlags & { readonly addresses: string };

async function join(context: Context, joining: Joining): Promise<Joined> {
  const { directory: { path }, set } = joining;
  const { disk } = context.ports;
  const named = configFileFromFlagOrEnv(context, joining);
  const configFile = named ?? `${path}/${CONFIG_FILE}`;
  openStartupLog(context, { configFile, set });
  const own = named === undefined ? firstNodeInConfig(context, configFile) : undefined;
  try {
    const joined = named === undefined && own === undefined
      ? await joinAsNew(context, joining, configFile)
      : await apply(context, joining, {
        configFile,
        name: joining.name ?? own?.name ?? defaultNodeName(context),
        loaded: readConfig(context, { configFile, set }),
      });
    if (!joined.ok) throw new CommandError(joined.error.reason);
    return joined.value;
  } finally {
    withDataDirectoryErrors(() => {
      const isOpen = !disk.exists(configFile) && mayHaveJoined({ disk, path });
      if (!isOpen) disk.remove(`${path}/${PENDING_JOIN_CONFIG_FILE}`);
    });
  }
}

/** Joins and writes `keva.toml`. If a member has the chosen name or address, it tries another. */
async function joinAsNew(
  context: Context,
  joining: Joining,
  configFile: string,
): Promise<Result<Joined, JoinError>> {
  const { invitation, directory, listen, address, set } = joining;
  const draftFile = `${directory.path}/${PENDING_JOIN_CONFIG_FILE}`;
  const configOf = (node: NewNode) =>
    generateNodeConfig(context, { ...joinSettings(invitation), ...node, path: configFile, set });
  // An earlier run may have been admitted with the name and address in its draft, so reuse them.
  const draft = firstNodeInConfig(context, draftFile);
  let { number } = directory;
  let name = joining.name ?? draft?.name ?? defaultNodeName(context, number);
  const usesDraft = listen === undefined &&
    (address ?? draft?.location.host) === draft?.location.host;
  let location = usesDraft ? draft?.location : undefined;
  const { config } = configOf({ name, location: { host: "localhost", ...DEFAULT_PORTS } }).loaded;
  const search = { ...joining, config, log: context.openLog(config.log), portOffset: number - 1 };
  const refused: number[] = [];
  while (true) {
    location ??= await chooseJoinLocation(context, { ...search, name, refused });
    const { loaded, text } = configOf({ name, location });
    await writeTextFile(context, draftFile, text);
    const joined = await apply(context, joining, { configFile, name, loaded });
    if (joined.ok) await writeTextFile(context, configFile, text);
    if (joined.ok || number + refused.length >= 2 * limits.nodesMax) return joined;
    const { conflict } = joined.error;
    if (conflict === "name" && joining.name === undefined) {
      name = defaultNodeName(context, ++number);
      continue;
    }
    // If the address is taken, other ports are tried only when a member runs on this machine.
    // Otherwise the address belongs to an earlier node of this machine, and the join fails.
    if (conflict !== "address" || listen || !await hasLocalMember(context, invitation)) {
      return joined;
    }
    refused.push(location.peerPort);
    location = undefined;
  }
}

async function apply(
  context: Context,
  joining: Joining,
  { configFile, name, loaded }: { configFile: string; name: string; loaded: LoadedConfig },
): Promise<Result<Joined, JoinError>> {
  const { invitation, directory: { path }, set, timeoutMs } = joining;
  const start = { configFile, nodeIdentity: name, workingDirectory: path, set };
  const { config } = await withReachableListenAddress(
    context,
    selectNodeConfig(context, loaded, start),
  );
  checkJoinConfig(config, invitation);
  checkAddressFlags(config, joining, configFile);
  await checkNodeCanStart(context, config);
  const location = nodeHostAndPorts(config.self);
  const joined = await joinCluster({
    ports: { ...context.ports, log: context.openLog(config.log) },
    invitation: { ...invitation, name },
    directory: path,
    location,
    listen: { host: listenHost(config, config.self), port: location.peerPort },
    seeds: config.cluster.seeds ?? [],
    version: context.version,
    isSpare: joining.learner ?? joining.spare ?? false,
    storage: config.storage,
    timeoutMs,
    ...hasKeys(invitation) && {
      keys: {
        own: (await readOrCreateKey(context, config)).key,
        invited: context.ports.secureNetwork.as(privateKeyPem(invitation.secret)),
      },
    },
  });
  return joined.ok ? ok({ ...start, addresses: addressesText(config) }) : joined;
}

/** Prints a line once the new node has caught up and become a voter or a spare. */
function reportRole(context: Context, node: RunningNode, name: string): Timer {
  const timer = context.ports.clock.every(POLL_MS, () => {
    const members = node.members ?? [];
    const role = members.find(({ id }) => id === name)?.role;
    if (role !== "voter" && role !== "spare") return;
    timer.cancel();
    const voters = members.filter((member) => member.role === "voter").length;
    context.stdout.write(
      `${name} has all data and is a ${roleText(role)}. ${faultToleranceText(voters)}\n`,
    );
  });
  return timer;
}

function joinSettings(invitation: Invitation): Pick<NewNodeConfigOptions, "header" | "values"> {
  const { clusterName, contacts } = invitation;
  const seeds = contacts.map(({ location }) => hostAndPort(location.host, location.peerPort));
  return {
    header: "# Written by keva join, with the settings of the inviting node.\n",
    values: {
      "cluster.name": clusterName,
      "cluster.seeds": seeds.join(","),
      ...invitation.settings,
      "cluster.may_found": "false",
      ...hasKeys(invitation) && { "keys.authorized_keys": EMPTY_AUTHORIZED_KEYS_PATH },
    },
  };
}

function hasKeys({ contacts }: Invitation): boolean {
  return contacts.some(({ keys }) => keys.length > 0);
}

/** Refuses a configuration with which the node could not take part, or would expose the data. */
function checkJoinConfig(config: Config, invitation: Invitation): void {
  const { clusterName, settings } = invitation;
  const demands: [isBroken: boolean, problem: string][] = [
    [
      config.cluster.name !== clusterName,
      `the invitation is for the cluster ${clusterName}, but cluster.name is ${config.cluster.name}`,
    ],
    [
      hasKeys(invitation) && !usesNodeKeys(config),
      `the nodes of ${clusterName} have keys; set keys.authorized_keys to a file, which may be empty`,
    ],
    [
      !hasKeys(invitation) && usesNodeKeys(config),
      `the nodes of ${clusterName} have no keys; remove them from this node's configuration`,
    ],
    [
      settings["access.clients"] === "authenticated" && !requiresClientAuthentication(config),
      `clients of ${clusterName} must authenticate; set access.clients = "authenticated"`,
    ],
    [
      Boolean(settings["access.policy"]) && config.access.policy.length === 0,
      `${clusterName} has policy files; copy them, and name them in access.policy`,
    ],
  ];
  const problems = demands.flatMap(([isBroken, problem]) => isBroken ? [problem] : []);
  if (problems.length > 0) throw new CommandError(problems.join("\n"));
}
