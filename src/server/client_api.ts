/** The client side of a node: the service, its HTTP server, and the API for the program itself. */

import { readPolicyFiles, ruleText, UPGRADE_RULE } from "../model/access/mod.ts";
import {
  type HttpOptions,
  type HttpServer,
  InProcessHttp,
  type LoadingServer,
  serveHttp,
  serveWhileLoading,
} from "../api/mod.ts";
import {
  assert,
  DiskError,
  err,
  FileCopies,
  listenFailureText,
  type MemoryBudget,
  NetworkError,
  ok,
  replaceFileEvenIfFull,
  type Result,
  type TlsCredentials,
  utf8,
} from "../base/mod.ts";
import {
  clientFacingHostNames,
  type Config,
  listenAddresses,
  listenHost,
  requiresClientAuthentication,
} from "./config/mod.ts";
import { ClusterTls, type ClusterTlsOptions, credentialsWhileLoading } from "./cluster_tls.ts";
import type { KevaNodeOptions } from "./options.ts";
import type { Node, StartError } from "../node/mod.ts";
import { certificateSigner } from "./platform/mod.ts";
import {
  Authentication,
  EndingCredentials,
  fullestPrefixes,
  GuardedAccess,
  type KeyRing,
  makeOperatorToken,
  type OperatorToken,
  PolicyInForce,
  Service,
} from "../api/service/mod.ts";
import { hasCertificate, ServerCertificate, type TlsFiles } from "./server_certificate.ts";
import { ClientPort, type ClientPortTls } from "./client_port.ts";

export type ClientApi = {
  readonly service: Service;
  readonly inProcess: InProcessHttp;
  /** The token for local administration. Undefined if clients need not authenticate. */
  readonly operator: OperatorToken | undefined;
  readonly policy: PolicyInForce;
  /** Undefined if the node serves no HTTP. */
  readonly http: HttpServer | undefined;
  /** Undefined if the node serves no HTTP, or has no certificate files. */
  readonly certificate: ServerCertificate | undefined;
  /** Undefined if the node does not use the cluster's own certificate authority. */
  readonly clusterTls: ClusterTls | undefined;
};

/** How many clients may connect. `openFilesMax` is set if the open file limit reduced that. */
export type ClientConnectionLimit = {
  readonly connectionsMax: number;
  readonly openFilesMax?: number;
  readonly budget: MemoryBudget;
};

type Backend = ClientConnectionLimit & {
  readonly node: Node;
  readonly keyRing: KeyRing | undefined;
  /** Closes the temporary server that answers health probes while the node loads. */
  readonly freePort: (service: Service) => Promise<void>;
};

export async function openClientApi(
  options: KevaNodeOptions,
  backend: Backend,
): Promise<Result<ClientApi, StartError>> {
  const { config, ports, log } = options;
  const operator = await operatorToken(config, ports);
  if (!operator.ok) return operator;
  // The log may revoke tokens of the snapshot or switch authentication on, so clients wait for it.
  await backend.node.replayed;
  const policy = await policyOf(options, backend.node);
  if (!policy.ok) return policy;
  const keepRecords = (): void => {
    if (requiresClientAuthentication(config) || policy.value.exists) backend.node.keepRecords();
  };
  keepRecords();
  policy.value.changes.listen(keepRecords);
  const authority = await authorityOptions(options);
  const tls = authority
    ? await ClusterTls.open({ ...authority, replica: backend.node })
    : ok(undefined);
  if (!tls.ok) return err({ reason: tls.error });
  const parts = { operator: operator.value, policy: policy.value, clusterTls: tls.value };
  const service = serviceOf(options, backend, parts);
  backend.node.answerRelayed((request) => service.admin.drains.answerForwarded(request));
  const hold = () => policy.value.reloading;
  const api = { ...parts, service, inProcess: new InProcessHttp({ service, log, hold }) };
  if (options.http === false) {
    tls.value?.start(undefined);
    return ok({ ...api, http: undefined, certificate: undefined });
  }
  await backend.freePort(service);
  const http = await serveClients(options, { ...backend, ...parts, service, hold });
  return http.ok ? ok({ ...api, ...http.value }) : http;
}

/**
 * Opens the port for clients while the node still loads its data, so that health probes get
 * answers.
 */
export async function serveProbesWhileLoading(
  options: KevaNodeOptions,
  limit: ClientConnectionLimit,
): Promise<Result<LoadingServer, string>> {
  const authority = await authorityOptions(options);
  const issued = authority ? await credentialsWhileLoading(authority) : ok(undefined);
  if (!issued.ok) return issued;
  const network = new ClientPort({ ...options, ...limit, tls: portTls(options, issued.value) });
  try {
    return ok(await serveWhileLoading({ ...httpOptions(options, limit), network }));
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    return err(error.reason);
  }
}

async function authorityOptions(
  { config, ports, log, tls }: KevaNodeOptions,
): Promise<Omit<ClusterTlsOptions, "replica"> | undefined> {
  return config.tls?.authority && {
    ...config.tls.authority,
    ports: { certificateSigner, ...ports },
    config,
    log,
    files: tls?.credentials ?? {},
    // If the name has no address, opening the port fails and says so.
    boundHosts: await ports.network.resolve?.(listenHost(config, config.self)).catch(() => []) ??
      [],
  };
}

function httpOptions(
  { config, ports, log }: KevaNodeOptions,
  { connectionsMax, budget }: ClientConnectionLimit,
): Omit<HttpOptions, "network" | "service"> {
  const { connectionsPerAddressMax } = config.limits;
  return {
    dated: true,
    budget,
    clock: ports.clock,
    log,
    address: listenAddresses(config).clients,
    limits: { connectionsMax, connectionsPerAddressMax },
    hosts: config.nodes.flatMap(({ identity, address }) => [identity, address])
      .concat(config.http.hosts),
    sharedHosts: config.http.hosts,
  };
}

/** The client port's TLS settings. Credentials `issued` by the cluster's CA take precedence. */
function portTls(
  { config, tls }: KevaNodeOptions,
  issued: TlsCredentials | undefined,
): ClientPortTls | undefined {
  const clientsCertified = config.tls?.clientCertificates === "required";
  const credentials = issued ?? (tls && complete(tls.credentials));
  return credentials && { credentials, clientsCertified, minVersion: config.tls?.minVersion };
}

function serviceOf(
  { config, ports, log }: KevaNodeOptions,
  { node, keyRing }: Backend,
  { operator, policy, clusterTls }: Pick<ClientApi, "operator" | "policy" | "clusterTls">,
): Service {
  const { valueBytesMax, transactionOperationsMax, requestTimeoutMs } = config.limits;
  const required = requiresClientAuthentication(config);
  const { hash, random } = ports;
  const authentication = new Authentication({ replica: node, hash, required, operator, log });
  const acceptsCertificates = config.tls?.clientCa !== undefined;
  return new Service({
    replica: node,
    clock: ports.clock,
    log,
    valueBytesMax,
    transactionOperationsMax,
    requestTimeoutMs,
    keyRing,
    auth: { hash, random, log, policy, required, acceptsCertificates },
    authority: { certificateSigner, ...ports, log, inUse: clusterTls },
    access: new GuardedAccess(authentication, policy),
  });
}

async function policyOf(
  { config, ports, log }: KevaNodeOptions,
  replica: Node,
): Promise<Result<PolicyInForce, StartError>> {
  const { policy: paths } = config.access;
  const copies = new FileCopies(ports, () => paths.map((path) => ({ path })));
  await copies.refreshPatiently(log);
  const policy = await PolicyInForce.open({
    replica,
    log,
    files: paths.length === 0 ? undefined : () => readPolicyFiles(copies, paths),
    refresh: (again) => copies.refresh(again),
    required: requiresClientAuthentication(config),
  });
  return policy.ok ? policy : err({ reason: policy.error });
}

async function serveClients(
  nodeOptions: KevaNodeOptions,
  { node, service, hold, connectionsMax, budget, openFilesMax, clusterTls, policy }:
    & Backend
    & Pick<ClientApi, "clusterTls" | "policy">
    & Required<Pick<HttpOptions, "service" | "hold">>,
): Promise<Result<Pick<ClientApi, "http" | "certificate">, StartError>> {
  const { config, ports, log, tls: nodeTls } = nodeOptions;
  const options = { ...httpOptions(nodeOptions, { connectionsMax, budget }), service, hold };
  const tls = portTls(nodeOptions, clusterTls?.credentials);
  const network = new ClientPort({ ports, log, tls, connectionsMax, budget });
  try {
    const http = await serveHttp({ ...options, network });
    clusterTls?.start({ listener: network, counters: http.counters });
    const certificate = nodeTls &&
      await ServerCertificate.open({
        ports,
        log,
        tls: nodeTls,
        hosts: clientFacingHostNames(config),
        counters: http.counters,
        listener: clusterTls ?? { use: (files) => network.use(complete(files)) },
      });
    const credentials = new EndingCredentials(node);
    node.reportClients(() => {
      const fullPrefixes = fullestPrefixes(node.state.prefixQuotas.all());
      const endingCredentials = credentials.list(
        ports.clock.wallTime(),
        network.certificateEnds,
        network.endOfUsedCertificate,
      );
      const { open, reads, writes, certificateEndsAtMs: expiresMs } = http.counters;
      const configured = config.limits.connectionsMax;
      const isRenewed = clusterTls?.isRenewing ?? false;
      return {
        connections: { open, max: connectionsMax, configured },
        ...openFilesMax !== undefined && { openFilesMax },
        ...expiresMs !== null && { certificate: { expiresMs, isRenewed } },
        hosts: config.http.hosts,
        ...clusterTls?.isRotating && { isCaRotating: true },
        reads: reads.counts,
        writes: writes.counts,
        pools: [...http.pools(), ...service.pools],
        ...fullPrefixes.length > 0 && { fullPrefixes },
        ...endingCredentials.length > 0 && { endingCredentials },
        ...policy.hasUpgradeRule && { upgradeRule: ruleText(UPGRADE_RULE) },
        ...policy.isOpenUntilUpgrade && { isPolicyOpen: true },
      };
    });
    return ok({ http, certificate });
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    return err({ reason: `cannot listen for clients: ${listenFailureText(error)}` });
  }
}

function complete(files: TlsFiles): TlsCredentials {
  assert(hasCertificate(files), "a node without the cluster's CA has a certificate");
  return files;
}

/**
 * Writes the file `operator.token`, with which a user who can read the files of a node can
 * administer it. If clients need not authenticate, removes the token file of an earlier start.
 */
async function operatorToken(
  config: Config,
  ports: KevaNodeOptions["ports"],
): Promise<Result<OperatorToken | undefined, StartError>> {
  const token = requiresClientAuthentication(config) ? makeOperatorToken(ports) : undefined;
  const path = `${config.workingDirectory}/operator.token`;
  const temporary = `${path}.new`;
  try {
    if (token === undefined) [temporary, path].forEach((one) => ports.disk.remove(one));
    else {
      await replaceFileEvenIfFull(
        ports.disk,
        { path, temporary },
        utf8(`${token.text.reveal()}\n`),
      );
    }
    return ok(token);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return err({ reason: `cannot write ${path}: ${error.reason}` });
  }
}
