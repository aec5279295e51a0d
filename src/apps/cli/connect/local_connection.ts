/**
 * Connects a command to a node of this machine, with the CA certificate and the operator token in
 * the node's data directory.
 */

import {
  type Address,
  catchCommandError,
  CommandError,
  DiskError,
  hostAndPort,
  ignoreDiskError,
  isLoopback,
  isWildcard,
  NetworkError,
  Secret,
  shellPath,
} from "../../../base/mod.ts";
import { type Fetch, PORT_STANDARD } from "../../../client/mod.ts";
import {
  CA_CERTIFICATE_FILE,
  type Config,
  listenAddresses,
  listenHost,
  requiresClientAuthentication,
} from "../../../server/config/mod.ts";
import {
  configPath,
  dataDirectoryFromFlagOrEnv,
  directoryOf,
  NodeFilesDenied,
  readTextFile,
} from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";
import { printNotice } from "../io/messages.ts";
import { type ClusterConnectionSettings, createClientTls, withoutToken } from "./credentials.ts";
import {
  type Choice,
  localDirectories,
  nodeInDirectory,
  nodeInNamedDirectory,
  severalNodesError,
  twoClustersError,
} from "./local_nodes.ts";

type Settings = ClusterConnectionSettings;

/** The client port of `keva dev` and `keva init`. */
const PORT_USUAL = 3801;
const PROBE_TIMEOUT_MS = 1_000;
const TOKEN_BYTES_MAX = 4096;

/** For `--working-directory`. Endpoints that the user has given too replace that of the node. */
export async function atDirectory(
  context: Context,
  given: Settings,
  directory: string,
): Promise<Settings> {
  const path = dataDirectoryFromFlagOrEnv(context, { workingDirectory: directory }) as string;
  const node = nodeInNamedDirectory(context, path);
  if (!given.isGiven) return await atNodeThatShouldRun(context, given, node);
  const secured = (url: string) => node.tls === undefined ? url : url.replace(/^http:/, "https:");
  return { ...atNode(context, given, node), endpoints: given.endpoints.map(secured) };
}

/**
 * For a command that nothing else has given a cluster: whatever listens on port 380, as in earlier
 * releases; else the node of a data directory; else whatever listens on port 3801.
 */
export async function atThisMachine(
  context: Context,
  given: Settings,
  { first, trustsValues }: {
    readonly first: string | undefined;
    readonly trustsValues?: boolean | undefined;
  },
): Promise<Settings> {
  const isPinned = given.trust?.authorities !== undefined;
  const at = (port: number) => ({
    ...given,
    endpoints: [`${isPinned ? "https" : "http"}://localhost:${port}`],
  });
  if (await listens(context, { host: "localhost", port: PORT_STANDARD })) {
    return await atStandardPort(context, at(PORT_STANDARD));
  }
  try {
    const node = await chooseNode(context, localNodes(context), first);
    if (node !== undefined) return await atNodeThatShouldRun(context, given, node);
  } catch (error) {
    // A user who has the CA certificate does not need the node's files.
    if (!(error instanceof NodeFilesDenied && isPinned)) throw error;
  }
  if (!await listens(context, { host: "localhost", port: PORT_USUAL })) {
    printNotice(context, NOTHING_FOUND);
    return { ...at(PORT_STANDARD), isGuessed: true };
  }
  if (isPinned) return at(PORT_USUAL);
  if (given.token === undefined && !trustsValues) {
    printNotice(context, `no cluster is selected; using localhost:${PORT_USUAL}`);
    return at(PORT_USUAL);
  }
  const what = trustsValues ? "may configure your program" : "gets your token";
  throw new CommandError(
    `any user may listen on localhost:${PORT_USUAL}, so it ${what} only if you name it: ` +
      `give --endpoints ${PORT_USUAL}, or --cacert if the node has TLS`,
  );
}

const NOTHING_FOUND =
  `no cluster is selected, and this machine has no node on port ${PORT_USUAL}; ` +
  'use "keva login" or --endpoints, or start one with "keva dev"';

/** Uses the files of the node that listens on port 380, if they can be found and read. */
async function atStandardPort(context: Context, given: Settings): Promise<Settings> {
  const found = catchCommandError(() => localNodes(context));
  const nodes = found.ok ? found.value : [];
  const node = nodes.find((one) => {
    const { host, port } = listenAddresses(one).clients;
    return port === PORT_STANDARD && (isLoopback(host) || isWildcard(host));
  });
  const atPort = (port: number) => ({ what: `localhost:${port}`, how: `--endpoints ${port}` });
  if (node === undefined && nodes[0] !== undefined) {
    throw twoClustersError(atPort(PORT_STANDARD), nodeAsChoice(nodes[0]));
  }
  if (node === undefined && await listens(context, { host: "localhost", port: PORT_USUAL })) {
    throw twoClustersError(atPort(PORT_STANDARD), atPort(PORT_USUAL));
  }
  const own = node && catchCommandError(() => atNode(context, given, node));
  return own?.ok ? own.value : given;
}

/** For the cluster of a `keva.toml`: uses the operator token of one of its nodes, if one is here. */
export async function asLocalOperator(
  context: Context,
  target: Settings,
  first: string | undefined,
): Promise<Settings> {
  const found = catchCommandError(() => localDirectories(context));
  for (const directory of [directoryOf(configPath(context, {})), ...found.ok ? found.value : []]) {
    const own = catchCommandError(() => {
      const node = nodeInDirectory(context, directory);
      const isMeant = node !== undefined && (first ?? node.self.identity) === node.self.identity &&
        target.endpoints.includes(urlOf(node, node.self.address));
      return isMeant ? atNode(context, target, node) : undefined;
    });
    const { localNode, isOperator } = own.ok && own.value || {};
    if (own.ok && isOperator && await runs(context, localNode as Config)) {
      return own.value as Settings;
    }
  }
  return target;
}

export function nodeAsChoice({ workingDirectory }: Config): Choice {
  const path = shellPath(workingDirectory);
  return { what: `the node in ${path}`, how: `-w ${path}` };
}

export function localNodes(context: Context): Config[] {
  const named = dataDirectoryFromFlagOrEnv(context, {});
  if (named !== undefined) return [nodeInNamedDirectory(context, named)];
  return localDirectories(context).flatMap((path) => nodeInDirectory(context, path) ?? []);
}

/** The node `first`, else one that runs. Throws if nodes of different clusters could be meant. */
async function chooseNode(
  context: Context,
  nodes: readonly Config[],
  first: string | undefined,
): Promise<Config | undefined> {
  const named = nodes.find(({ self }) => self.identity === first);
  if (named !== undefined || nodes.length <= 1) return named ?? nodes[0];
  // Stopped nodes count too, or a command would go to another cluster while its own is down.
  const clusters = nodes.map((node) => `${node.cluster.name} ${caCertificatesOf(context, node)}`);
  if (new Set(clusters).size > 1 || nodes.filter(mayHaveFounded).length > 1) {
    throw severalNodesError(nodes.map((node) => node.workingDirectory));
  }
  for (const node of nodes) if (await runs(context, node)) return node;
  return nodes[0];
}

/** Two such nodes are two clusters even with one CA, as after `keva init --from`. */
function mayHaveFounded({ cluster, nodes }: Config): boolean {
  return nodes.length === 1 && !cluster.seeds?.length;
}

/** Names the directory if its node is down, because the error of the request has only an address. */
async function atNodeThatShouldRun(
  context: Context,
  given: Settings,
  node: Config,
): Promise<Settings> {
  const target = atNode(context, given, node);
  if (!await runs(context, node)) {
    printNotice(
      context,
      `${node.self.identity}, the node in ${node.workingDirectory}, does not run`,
    );
  }
  return target;
}

/** Completes the user's settings from a node's directory. Throws {@link NodeFilesDenied}. */
function atNode(context: Context, given: Settings, node: Config): Settings {
  const authorities = given.trust?.authorities ?? caCertificatesOf(context, node);
  const made = authorities === given.trust?.authorities
    ? undefined
    : createClientTls(context, { authorities, own: given.trust?.own });
  const trust = made?.ok ? made.value : given.trust;
  const stored = {
    ...made?.ok && { caFile: `${node.workingDirectory}/${CA_CERTIFICATE_FILE}` },
    authorities: () => caCertificatesOf(context, node),
  };
  const endpoints = [urlOf(node, localHost(node))];
  const target = { ...given, endpoints, trust, stored, localNode: node };
  const hasCredentials = given.token !== undefined || given.trust?.own !== undefined;
  const readToken = () => readOperatorToken(context, node.workingDirectory);
  if (hasCredentials || !requiresClientAuthentication(node)) return target;
  const token = readToken();
  const own = { stored: { ...stored, token: readToken }, guard: onlyTo(node) };
  return { ...target, ...own, token, isOperator: token !== undefined };
}

/** Undefined if the node has never run. Throws {@link NodeFilesDenied}. */
function readOperatorToken({ ports: { disk } }: Context, directory: string): Secret | undefined {
  const path = `${directory}/operator.token`;
  try {
    const text = new TextDecoder().decode(disk.read(path, TOKEN_BYTES_MAX)).trim();
    // Whoever has made the directory could link to a secret of the user who runs the command.
    const real = (one: string) => ignoreDiskError(() => disk.resolve?.(one).path) ?? one;
    const isOwn = directoryOf(real(path)) === real(directory);
    return isOwn && /^[\x21-\x7e]+$/.test(text) ? new Secret(text) : undefined;
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    if (error.code === "denied") throw new NodeFilesDenied(path);
    return undefined;
  }
}

/** Wraps a `fetch` so that only this node gets the token. */
function onlyTo(node: Config): (send: Fetch) => Fetch {
  const listen = listenHost(node, node.self);
  const loopback = isWildcard(listen) || isLoopback(listen) ? ["localhost"] : [];
  const own = [node.self.address, localHost(node), ...loopback]
    .map((host) => new URL(urlOf(node, host)).origin);
  return (send) => (input, init) =>
    send(input, own.includes(new URL(String(input)).origin) ? init : withoutToken(init));
}

/** The certificates of the cluster's own CA, if that has signed the node's certificate. */
function caCertificatesOf(context: Context, { tls, workingDirectory }: Config): string | undefined {
  if (tls?.certificate !== "") return undefined;
  return readTextFile(context, `${workingDirectory}/${CA_CERTIFICATE_FILE}`);
}

/** Loopback if the node listens there, because a machine behind NAT may not reach its own address. */
function localHost({ self, listen, tls }: Config): string {
  if (listen === undefined || !isWildcard(listen) || tls?.certificate) return self.address;
  return listen.includes(":") ? "::1" : "127.0.0.1";
}

/** With forwarded ports, the node's own address has another port than the one on which it listens. */
function portAt(node: Config, host: string): number {
  const { clients } = listenAddresses(node);
  const isDirect = host === clients.host || (isWildcard(clients.host) && isLoopback(host));
  return isDirect ? clients.port : node.self.userPort;
}

function urlOf(node: Config, host: string): string {
  return `${node.tls === undefined ? "http" : "https"}://${hostAndPort(host, portAt(node, host))}`;
}

/** The URLs under which a node may be known to others. */
export function urlsOf(node: Config): string[] {
  return [node.self.address, localHost(node)].map((host) => urlOf(node, host));
}

function runs(context: Context, node: Config): Promise<boolean> {
  const host = localHost(node);
  return listens(context, { host, port: portAt(node, host) });
}

async function listens({ ports: { network } }: Context, address: Address): Promise<boolean> {
  try {
    (await network.dial(address, PROBE_TIMEOUT_MS)).close();
    return true;
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    // A node that is too busy to accept the connection is still the one that was meant.
    return error.code === "timeout";
  }
}
