/** `keva replica`: one of several identical processes that form a cluster by themselves. */

import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { Autopilot, statefulSetPodNames } from "../../../server/autopilot/mod.ts";
import {
  type Address,
  CommandError,
  decodeTextFile,
  DiskError,
  isNodeName,
  limits,
  NODE_NAME_RULE,
  type NodeLocation,
  orThrow,
  parseAddress,
  printableText,
  readOrFail,
  replaceFileEvenIfFull,
  Secret,
  usageError,
  utf8,
} from "../../../base/mod.ts";
import { type Config, defaultDataDirectory, listenHost } from "../../../server/config/mod.ts";
import {
  checkSecretFilePermissions,
  CONFIG_FILE,
  dataDirectoryFromFlagOrEnv,
  logWarningsOnce,
  openStartupLog,
  readOrCreateKey,
  readTextFile,
  selectNodeConfig,
  type WarningHandler,
  withReachableListenAddress,
  writeTextFile,
} from "../../../server/host/mod.ts";
import { privateKeyPem } from "../../../model/keys/mod.ts";
import type { Node } from "../../../node/mod.ts";
import { storePresetToken } from "../../../api/service/mod.ts";
import {
  addInitialAdminPolicy,
  ADMIN_NAME,
  checkNodeCanStart,
  DEFAULT_PORTS,
  defaultNodeName,
  generateNodeConfig,
  hostListedInDns,
  lockForSetup,
  newNodeNameFromFlagOrEnv,
  type NodeStartFlags,
  SECURE_SETTINGS,
} from "../../../server/setup/mod.ts";
import type { Context } from "../context.ts";
import {
  addressOption,
  locationOption,
  nodeCountOption,
  settingOverrideOption,
  workingDirectoryOption,
} from "../io/options.ts";
import { serveNode } from "./serve.ts";

const DEFAULT_SIZE = 3;
const DEFAULT_PORT = 3821;
const GONE_SECONDS = limits.replicaGoneMs / 1000;
const HEADER =
  "# Written by keva replica at each start; change settings with --set or variables.\n";

const EPILOGUE = `
For Kubernetes and Compose: all replicas run the same command, and their names end in 0, 1, 2 and so on.
The first --size of them are the initial members. They bootstrap a cluster like that of "keva init", but only
when all of them are there and no replica has data. Further replicas join by themselves, leave on SIGTERM,
and are removed when they are gone from DNS for ${GONE_SECONDS} seconds. A replica that has lost its data, or was
removed, joins as a new member. Until then, it logs what it waits for.

Whoever has the secret can join, and read all data. docs/containers.md has recipes and limits.

Example:
  keva replica --dns keva.shop.svc.cluster.local --size 3 --secret-file /run/secrets/keva -w /data/keva`;

const SECRET_LENGTH_MIN = 32;
const SECRET_LENGTH_MAX = 1024;
const SECRET = new RegExp(`^[!-~]{0,${SECRET_LENGTH_MAX}}$`);
const SECRET_FILE_BYTES_MAX = 8 * SECRET_LENGTH_MAX;
/** Matches text that begins like a Keva token, but lacks a valid token id. */
const FOREIGN_ID = /^keva_(?![0-9a-f]{12}_)/;
const SECRET_ADVICE = '"openssl rand -hex 32" prints a good one';

export function replicaCommand(context: Context) {
  return new Command("replica")
    .summary("run one of several identical replicas, which form a cluster")
    .description(
      "Runs one of several identical replicas, which form a secure cluster by themselves.",
    )
    .addOption(dnsOption())
    .addOption(
      nodeCountOption(
        "--size",
        `how many replicas there always are (default: ${DEFAULT_SIZE})`,
        limits.nodesMax,
      ),
    )
    .addOption(initialMembersOption())
    .requiredOption("--secret-file <path>", "the file with the secret that all replicas share")
    .option("--admin-token-file <path>", "a new cluster takes this text as the token admin")
    .option(
      "-i, --node-identity <name>",
      "the name of this replica (default: $KEVA_NODE_IDENTITY, else the host name)",
    )
    .addOption(addressOption("the address of this machine that DNS lists"))
    .addOption(locationOption("--listen", "the address and the ports of this node"))
    .addOption(workingDirectoryOption())
    .addOption(settingOverrideOption())
    .addHelpText("after", EPILOGUE)
    .action(async (flags) => {
      const { dns, set } = flags;
      const name = newNodeNameFromFlagOrEnv(context, flags) ??
        defaultNodeName(context).replace(/\..*/, "");
      const initialMembers = flags.initialMembers ?? seriesOf(name, flags.size ?? DEFAULT_SIZE);
      const directory = dataDirectoryFromFlagOrEnv(context, flags) ?? defaultDataDirectory(name);
      const configFile = `${directory}/${CONFIG_FILE}`;
      const log = openStartupLog(context, { configFile, set });
      const warn = logWarningsOnce(log);
      const [secret, formerSecret] = readSecrets(context, flags.secretFile, { countMax: 2, warn });
      const [token] = flags.adminTokenFile === undefined
        ? []
        : readSecrets(context, flags.adminTokenFile, { countMax: 1, warn });
      if (token !== undefined) checkAdminToken(token, secret);
      const lock = lockForSetup(context, directory);
      try {
        const location = flags.listen ??
          {
            ...DEFAULT_PORTS,
            host: flags.address ?? await hostListedInDns(context, dns.host, log),
          };
        const start = { configFile, nodeIdentity: name, workingDirectory: directory, set };
        const secrets = { secret, formerSecret, token };
        await runReplica(context, { start, location, dns, initialMembers, ...secrets });
      } finally {
        lock.release();
      }
    });
}

function dnsOption() {
  return new Option(
    "--dns <name>",
    "the name that has the addresses of all replicas; they find each other on the port after it " +
      `(default: ${DEFAULT_PORT})`,
  ).makeOptionMandatory().argParser((text): Address => {
    const address = parseAddress(text);
    if (address !== null) return { port: DEFAULT_PORT, ...address };
    throw new InvalidArgumentError("It must be NAME or NAME:PORT.");
  });
}

function initialMembersOption() {
  return new Option(
    "--initial-members <names>",
    "instead of --size, for other names: those that always are there, separated by commas",
  ).conflicts("size").argParser((text) => {
    const names = [...new Set(text.split(",").map((name) => name.trim()))].sort();
    if (names.every(isNodeName) && names.length <= limits.nodesMax) return names;
    throw new InvalidArgumentError(
      `It must have up to ${limits.nodesMax} names of ${NODE_NAME_RULE}.`,
    );
  });
}

function seriesOf(name: string, size: number): string[] {
  const names = statefulSetPodNames(name, size);
  if (names !== null) return names.sort();
  throw usageError(
    `the name ${name} does not end in a number, as keva-0 does; set the host name or ` +
      "--node-identity, or list the names with --initial-members",
  );
}

type Replica = {
  readonly start: NodeStartFlags;
  readonly location: NodeLocation;
  readonly dns: Address;
  readonly initialMembers: readonly string[];
  readonly secret: Secret;
  readonly formerSecret: Secret | undefined;
  readonly token: Secret | undefined;
};

async function runReplica(context: Context, replica: Replica): Promise<void> {
  const { location, dns, initialMembers, secret, formerSecret, token } = replica;
  const { ports, version } = context;
  const { config, set } = await configure(context, replica);
  const start = { ...replica.start, set };
  const autopilot = new Autopilot({
    ports: { ...ports, log: context.openLog(config.log).with({ node: start.nodeIdentity }) },
    self: start.nodeIdentity,
    clusterName: config.cluster.name,
    version,
    directory: start.workingDirectory,
    storage: config.storage,
    location,
    listen: listenHost(config, config.self),
    listenPeerPort: config.listenPeerPort,
    dns,
    initialMembers,
    secret: secret.reveal(),
    formerSecret: formerSecret?.reveal(),
    keys: {
      own: (await readOrCreateKey(context, config)).key,
      publicKeyOf: (key) => ports.ed25519.publicKey(privateKeyPem(key)),
      endpointOf: (key) => ports.secureNetwork.as(privateKeyPem(key)),
    },
  });
  const ended = await autopilot.run({
    found: () => found(context, { start, token }),
    serve: () =>
      serveNode(context, start, {
        autopilot: {
          needsTwoVoters: initialMembers.length > 1,
          tend: (node) => autopilot.tend(node),
        },
        beforeStop: { run: () => autopilot.leave(), timeoutMs: limits.replicaLeaveMs },
      }),
  });
  orThrow(ended);
}

/**
 * Writes `keva.toml`, which the node and commands such as `keva drain` read. Returns the
 * configuration, and the `--set` values with which the node must start.
 */
async function configure(
  context: Context,
  { start, location, dns }: Replica,
): Promise<{ readonly config: Config; readonly set: readonly string[] }> {
  const { configFile: path, nodeIdentity: name } = start;
  const values = { ...SECURE_SETTINGS, "cluster.seeds": dns.host };
  const draft = { header: HEADER, values, name, location, path, set: start.set };
  const given = generateNodeConfig(context, draft).loaded.config;
  // Clients connect to the DNS name, so it is added to the host names of the certificate.
  const hosts = new Set([...given.http.hosts, dns.host]);
  const set = [...start.set, `http.hosts=${[...hosts]}`, "cluster.may_found=false"];
  // One manifest must fit both families of addresses. It cannot say "::" for that, which fails on
  // a kernel without IPv6.
  if (given.listen === "0.0.0.0" && location.host.includes(":")) set.push("network.listen=::");
  const { loaded, text } = generateNodeConfig(context, { ...draft, set });
  const { config } = await withReachableListenAddress(
    context,
    selectNodeConfig(context, loaded, start),
  );
  await checkNodeCanStart(context, config);
  const earlier = readTextFile(context, path);
  if (earlier !== undefined && !earlier.startsWith("# Written by keva ")) {
    throw new CommandError(
      `${path} would be overwritten; give its settings as variables, and move it aside`,
    );
  }
  if (earlier !== undefined && !earlier.startsWith(HEADER)) {
    // `keva init` or `keva join` wrote the file. It may have the operator's edits, so keep a copy.
    const copy = `${path}.old`;
    await writeTextFile(context, copy, earlier);
    context.openLog(config.log).warn(
      "settings in this file no longer apply; give them as variables",
      { path: copy },
    );
  }
  if (text !== earlier) await writeConfig(context, path, text);
  return { config, set };
}

/** Replaces `keva.toml`, even on a full disk: a restarted pod must record its new address. */
async function writeConfig(context: Context, path: string, text: string): Promise<void> {
  try {
    await replaceFileEvenIfFull(context.ports.disk, { path, temporary: `${path}.new` }, utf8(text));
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    throw new CommandError(`cannot write ${path}: ${error.reason}`);
  }
}

/** Founds the cluster: runs the node without a client port, to store the first policy and token. */
function found(
  context: Context,
  { start, token }: Pick<Replica, "start" | "token">,
): Promise<void> {
  let replica: Node;
  return serveNode(
    context,
    { ...start, set: [...start.set, "cluster.may_found=true"] },
    {
      isBrief: true,
      autopilot: { tend: (node) => replica = node },
      work: async (node) => {
        await addInitialAdminPolicy(node);
        if (token === undefined) return;
        const admin = { name: ADMIN_NAME, roles: [ADMIN_NAME], text: token };
        const log = context.openLog(node.config.log).with({ node: replica.id });
        const stored = await storePresetToken({ ...context.ports, replica, log }, admin);
        if (!stored.ok) {
          throw new CommandError(`the first token was not stored: ${stored.error.detail}`);
        }
      },
    },
  );
}

/** Returns the secret of each line, without the white space that editors and `echo` add. */
function readSecrets(
  context: Context,
  path: string,
  { countMax, warn }: { readonly countMax: 1 | 2; readonly warn: WarningHandler },
): [Secret, ...Secret[]] {
  const shown = printableText(path);
  const what = `the secret in ${shown}`;
  const bytes = readOrFail(what, () => context.ports.disk.read(path, SECRET_FILE_BYTES_MAX));
  const read = decodeTextFile(bytes);
  const lines = read.ok ? read.value.trim().split(/\s*\n\s*/) : [];
  if (!read.ok || lines.length > countMax || !lines.every((line) => SECRET.test(line))) {
    const second = countMax === 1 ? "" : ", and may have the former secret on a second line";
    throw new CommandError(
      `${shown} must have one word of at most ${SECRET_LENGTH_MAX} visible ASCII characters${second}; ${SECRET_ADVICE}`,
    );
  }
  const length = Math.min(...lines.map((line) => line.length));
  if (length < SECRET_LENGTH_MIN) {
    throw new CommandError(
      `${what} has ${length} characters, and needs ${SECRET_LENGTH_MIN}; ${SECRET_ADVICE}`,
    );
  }
  readOrFail(what, () => checkSecretFilePermissions(context, path, warn));
  return lines.map((line) => new Secret(line)) as [Secret];
}

function checkAdminToken(token: Secret, clusterSecret: Secret): void {
  if (token.reveal() === clusterSecret.reveal()) {
    throw new CommandError(
      "--admin-token-file and --secret-file have the same text, so revoking the token would not " +
        `lock its holder out; ${SECRET_ADVICE}`,
    );
  }
  if (FOREIGN_ID.test(token.reveal())) {
    throw new CommandError(
      `the token of --admin-token-file must not begin with "keva_"; ${SECRET_ADVICE}`,
    );
  }
}
