/**
 * Sets up a node that joins a cluster: its name, address, key and `keva.toml`. The configuration is
 * a draft until the cluster has answered, so that a repetition applies as the same node.
 */

import { CommandError, hostAndPort, limits, ok, type Result } from "../../../base/mod.ts";
import {
  type Config,
  EMPTY_AUTHORIZED_KEYS_PATH,
  listenAddresses,
  type LoadedConfig,
  requiresClientAuthentication,
  usesNodeKeys,
} from "../../config/mod.ts";
import {
  CONFIG_FILE,
  configFileFromFlagOrEnv,
  type HostContext,
  nodeHostAndPorts,
  openStartupLog,
  readConfig,
  readOrCreateKey,
  selectNodeConfig,
  withReachableListenAddress,
  writeTextFile,
} from "../../host/mod.ts";
import { privateKeyPem } from "../../../model/keys/mod.ts";
import type { Invitation } from "../../../consensus/members/mod.ts";
import { mayHaveJoined } from "../../../storage/mod.ts";
import { DEFAULT_PORTS } from "../new_node/address.ts";
import {
  checkAddressFlags,
  checkNodeCanStart,
  defaultNodeName,
  firstNodeInConfig,
  generateNodeConfig,
  type NewNode,
  type NewNodeConfigOptions,
  type NodeStartFlags,
  withDataDirectoryErrors,
} from "../new_node/new_node.ts";
import { joinCluster, type JoinError } from "./application.ts";
import {
  chooseJoinLocation,
  hasLocalMember,
  type JoinDirectory,
  type JoinOptions,
  PENDING_JOIN_CONFIG_FILE,
} from "./location.ts";

type Joining = JoinOptions & {
  readonly directory: JoinDirectory;
  readonly configFile?: string | undefined;
  readonly learner?: true | undefined;
};

type Joined = { readonly start: NodeStartFlags; readonly config: Config };

export async function setUpJoinedNode(context: HostContext, joining: Joining): Promise<Joined> {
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
  context: HostContext,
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
  context: HostContext,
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
    listen: listenAddresses(config).peers,
    seeds: config.cluster.seeds ?? [],
    version: context.version,
    isSpare: joining.learner ?? false,
    storage: config.storage,
    timeoutMs,
    ...hasKeys(invitation) && {
      keys: {
        own: (await readOrCreateKey(context, config)).key,
        invited: context.ports.secureNetwork.as(privateKeyPem(invitation.secret)),
      },
    },
  });
  return joined.ok ? ok({ start, config }) : joined;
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
