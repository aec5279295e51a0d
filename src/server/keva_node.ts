/** A whole node: the replica and its client API, started and stopped together. */

import manifest from "../../deno.json" with { type: "json" };
import type { InProcessFetch } from "../api/mod.ts";
import {
  openStore,
  recipientsProblem,
  type ScheduledBackupSettings,
} from "../storage/backup/mod.ts";
import { type Address, err, limits, type Log, ok, type Process, type Result } from "../base/mod.ts";
import {
  bootstrapQuorum,
  type Config,
  isNodeKeyInMemberRegistry,
  listenAddresses,
  type NodeConfig,
  requiresClientAuthentication,
  tlsFiles,
} from "./config/mod.ts";
import { KevaClient, type MemberList } from "../client/mod.ts";
import { privateKeyPem } from "../model/keys/mod.ts";
import { age, ed25519, s3FetchAndEnvironment } from "./platform/mod.ts";
import { embeddedOptions, type OpenOptions } from "./embedded_options.ts";
import {
  type ClientApi,
  type ClientConnectionLimit,
  openClientApi,
  serveProbesWhileLoading,
} from "./client_api.ts";
import { LoadProgress } from "./loading.ts";
import { budgetOf, type Node, type NodeMember, type StartError, startNode } from "../node/mod.ts";
import { groupKeysByNode, KeyRing, planUpgradeRule } from "../api/service/mod.ts";
import type { KevaNodeOptions } from "./options.ts";

/** This many clients may always connect, however low the limit on open files is. */
const CONNECTIONS_MIN = 8;
/** How long `stop` waits for pending requests before it fails them. */
const STOP_TIMEOUT_MS = 3_000;
/** How long `stop` waits for HTTP connections: longer, so that failed requests get an answer. */
const DRAIN_TIMEOUT_MS = 4_000;
/** How long a halted node keeps its connections, in order to refuse the requests on them. */
const REFUSING_TIMEOUT_MS = 2_000;

type Parts = {
  readonly config: Config;
  readonly node: Node;
  readonly api: ClientApi;
  readonly keyRing: KeyRing | undefined;
  readonly halt: { isPermanent: boolean };
};

export class KevaNode {
  /** The address for clients, if the node serves HTTP. */
  readonly userAddress: Address;
  /** The address for the other nodes. */
  readonly peerAddress: Address;
  /** Resolves with the reason if the node has to stop by itself, for example after a disk error. */
  readonly done: Promise<string>;
  readonly #parts: Parts;

  private constructor(parts: Parts, done: Promise<string>) {
    const { self } = parts.config;
    this.#parts = parts;
    this.done = done;
    const bound = parts.api.http?.address ?? { host: self.address, port: self.userPort };
    // `listen` can be a wildcard such as 0.0.0.0, so the configured address is reported instead.
    this.userAddress = {
      host: parts.config.listen === undefined ? bound.host : self.address,
      port: parts.config.listenClientPort === undefined ? bound.port : self.userPort,
    };
    this.peerAddress = { host: self.address, port: self.peerPort };
  }

  /**
   * Starts a node in this program: a cluster of one, or a member of a configured cluster. Throws an
   * Error with the reason if that fails.
   */
  static async open(options: OpenOptions): Promise<KevaNode> {
    const started = await KevaNode.start(embeddedOptions(options));
    if (started.ok) return started.value;
    throw new Error(started.error.reason);
  }

  /** Starts the node that `config.self` describes. */
  static async start(options: KevaNodeOptions): Promise<Result<KevaNode, StartError>> {
    const { config, log, keys, tls } = options;
    if (tls === undefined ? tlsFiles(config.tls).length > 0 : config.tls === undefined) {
      return err({ reason: "config.tls and the certificate that it names are given together" });
    }
    const ports = { ...options.ports, log };
    const authorised = keys?.source() ?? ok([]);
    if (!authorised.ok) return err({ reason: authorised.error });
    const halted = Promise.withResolvers<string>();
    const halt = { isPermanent: false };
    const reserved = limits.openFilesReserved +
      (config.tls === undefined ? 0 : limits.halfOpenClientsMax);
    const memory = { ...config.storage, ...config.limits };
    const budget = budgetOf(memory, ports.process);
    const { busyFilesMax, ...opened } = affordable(
      Math.min(config.limits.connectionsMax, budget.connectionsMax),
      reserved,
      ports.process,
      log,
    );
    const files = { ...opened, budget };
    const endpoint = keys && ports.secureNetwork.as(keys.privateKeyPem);
    let privateKey = keys?.privateKeyPem ?? "";
    const backup = backupPlan(options);
    const { ageRecipients: recipients = [], isClearText } = config.backup ?? {};
    const keyFault = await recipientsProblem({ age, recipients });
    if (keyFault) return err({ reason: `backup.age_recipients: ${keyFault}` });
    const loading = new LoadProgress({
      clock: ports.clock,
      log,
      openPort: options.http === false ? undefined : () => serveProbesWhileLoading(options, files),
    });
    const started = await startNode({
      ports,
      self: config.self.identity,
      listen: listenAddresses(config).peers,
      version: manifest.version,
      planUpgrade: (state, level) =>
        planUpgradeRule(state, level, {
          hash: ports.hash,
          hasOtherPolicy: config.access.policy.length > 0 || options.getsFirstPolicy === true,
          acceptsCertificates: config.tls?.clientCa !== undefined,
        }),
      clusterName: config.cluster.name,
      members: config.nodes.map(member),
      mayFound: config.cluster.mayFound,
      bootstrap: bootstrapQuorum(config),
      needsTwoVoters: options.autopilot?.needsTwoVoters,
      mayHaveBalancer: config.http.hosts.length > 0,
      seeds: config.cluster.seeds,
      replaceAfterMs: config.cluster.replaceAfterMs,
      leaderPriority: config.cluster.leaderPriority,
      sharedSettings: {
        ...config.sharedSettings,
        // Invited nodes inherit the need to authenticate even if no file sets it, so that no new
        // member serves anonymous clients.
        ...requiresClientAuthentication(config) && { "access.clients": "authenticated" },
        wait_time: String(config.self.electionTimeoutMs / 1000),
      },
      ...keys && endpoint && {
        keys: {
          endpoint,
          own: keys.own.bytes,
          privateKey: () => privateKey,
          authorised: groupKeysByNode(authorised.value),
          publicKeyOf: (secret) => ed25519.publicKey(privateKeyPem(secret)),
          endpointOf: (secret) => ports.secureNetwork.as(privateKeyPem(secret)),
        },
      },
      directory: config.workingDirectory,
      timing: {
        electionTimeoutMs: config.self.electionTimeoutMs,
        heartbeatIntervalMs: config.timing.heartbeatIntervalMs,
      },
      storage: { ...memory, busyFilesMax },
      ...backup && { backup },
      backupRecipients: recipients.length > 0 ? recipients : isClearText ? null : undefined,
      onLoad: (part, step) => loading.read(part, step),
      onHalt: (reason, permanence) => {
        halt.isPermanent = permanence?.isPermanent ?? false;
        halted.resolve(reason);
      },
    });
    if (!started.ok) {
      await loading.abort();
      return started;
    }
    const node = started.value;
    loading.follow(node);
    const keyRing = keys && endpoint && new KeyRing({
      ...keys,
      endpoint: { use: (pem) => endpoint.use(privateKey = pem) },
      isKeyInRegistry: isNodeKeyInMemberRegistry(config),
      replica: node,
      hash: ports.hash,
      log,
      authorised: authorised.value,
    });
    const freePort = loading.freePort.bind(loading);
    const api = await openClientApi(options, { node, keyRing, ...files, freePort });
    if (!api.ok) {
      await loading.abort();
      await node.stop(0);
      return api;
    }
    if (api.value.clusterTls) node.keepFile(api.value.clusterTls.file);
    options.autopilot?.tend(node);
    const done = halted.promise.then(async (reason) => {
      api.value.inProcess.close();
      void api.value.clusterTls?.stop();
      // A node that is out of service, such as a removed one, can still refuse the requests that
      // are on their way. Their clients would otherwise not know that they had no effect.
      if (node.outage !== null) await api.value.http?.drain(REFUSING_TIMEOUT_MS);
      else api.value.http?.close();
      api.value.service.scheduler.stop();
      return reason;
    });
    return ok(new KevaNode({ config, node, api: api.value, keyRing, halt }, done));
  }

  /** A client that uses only this node, without a connection, and may do everything. */
  client(): KevaClient {
    const { inProcess, operator } = this.#parts.api;
    return new KevaClient({
      endpoints: ["localhost"],
      discover: false,
      fetch: inProcess.fetch,
      ...operator && { token: operator.text.reveal() },
    });
  }

  /** The node's HTTP API without a connection. */
  get fetch(): InProcessFetch {
    return this.#parts.api.inProcess.fetch;
  }

  /** Whether this node considers itself the leader. */
  get leads(): boolean {
    return this.#parts.node.status().role === "leader";
  }

  /**
   * Whether the cluster's bootstrap is over, as far as this node knows. Until then it needs all
   * nodes.
   */
  get isFounded(): boolean {
    return !this.#parts.node.consensus.isBootstrapping;
  }

  /** After `done`: whether starting again cannot help, for example because the node was removed. */
  get isHaltPermanent(): boolean {
    return this.#parts.halt.isPermanent;
  }

  /** The members, as far as this node knows them. Undefined while it serves no clients. */
  get members(): MemberList["members"] | undefined {
    const { node } = this.#parts;
    return node.outage === null ? node.memberList().members : undefined;
  }

  /**
   * Reloads the keys of nodes, the server certificate and the policy, and resolves when they are in
   * force. Errors are logged. A file that hangs counts as an error, and is reloaded when it
   * answers.
   *
   * New requests wait for the policy, for some seconds if a file hangs. With `background` they do
   * not.
   */
  async reload({ background = false }: { readonly background?: boolean } = {}): Promise<void> {
    const { keyRing, api } = this.#parts;
    const policy = background ? api.policy.reload() : api.policy.reloadBeforeRequests();
    await Promise.all([keyRing?.reload(), api.certificate?.reload(), policy]);
  }

  /** Transfers leadership, finishes pending requests, and closes. */
  async stop(): Promise<void> {
    const { node, api } = this.#parts;
    api.inProcess.close();
    const { clock } = node;
    const closeAt = clock.now() + DRAIN_TIMEOUT_MS;
    const dismissClients = async () => await api.http?.drain(Math.max(closeAt - clock.now(), 0));
    await Promise.all([
      node.stop(STOP_TIMEOUT_MS, dismissClients).finally(() => {
        api.http?.noteStop();
        return dismissClients();
      }),
      api.clusterTls?.stop(),
    ]);
    api.service.scheduler.stop();
  }
}

/**
 * Reduces the number of connections if the limit on open files is low. Clients could otherwise use
 * up all file descriptors, and the node could no longer write to its disk or connect to other
 * nodes. Descriptors that clients cannot need go to value files.
 */
function affordable(
  wanted: number,
  reserved: number,
  process: Process,
  log: Log,
): Omit<ClientConnectionLimit, "budget"> & { readonly busyFilesMax: number } {
  const spare = process.spareFiles(wanted + reserved + limits.busyValueFilesMax);
  const connections = Math.max(CONNECTIONS_MIN, spare - reserved);
  if (connections >= wanted) {
    return { connectionsMax: wanted, busyFilesMax: Math.max(0, spare - reserved - wanted) };
  }
  const cure = "fewer clients than limits.connections_max: raise the limit on open files";
  log.warn(cure, { connections, wanted });
  const openFilesMax = spare + (process.usage().openFiles ?? 0);
  return { connectionsMax: connections, openFilesMax, busyFilesMax: 0 };
}

/** The schedule and destination of backups, or undefined if none are configured. */
function backupPlan(options: KevaNodeOptions): ScheduledBackupSettings | undefined {
  const { config: { backup }, ports } = options;
  if (backup?.to === undefined) return undefined;
  const { everyMs, keep, store: settings, isContinuous = true } = backup;
  const reached = { ports, settings, outside: options.outside ?? s3FetchAndEnvironment() };
  return { store: openStore(backup.to, reached), everyMs, keep, isContinuous, age };
}

function member({ identity, address, peerPort, userPort }: NodeConfig): NodeMember {
  return { id: identity, location: { host: address, peerPort, userPort } };
}
