/**
 * Loads and checks a configuration in two steps: `loadConfig` for the whole cluster, and
 * `nodeConfig` for the node that this process runs.
 */

import {
  assert,
  DEFAULT_LEADER_PRIORITY,
  err,
  hostAndPort,
  isLoopback,
  normalizeHost,
  ok,
  parseAddress,
  pathWarning,
  printableText,
  PROBLEMS_MAX,
  type Result,
} from "../../base/mod.ts";
import { parseBackupLocation } from "../../model/mod.ts";
import { publicKeyLine } from "../../model/keys/mod.ts";
import { parseBackupRetention, parseDurationMs } from "./backup_settings.ts";
import {
  allowedKeysAt,
  describeValidKeyPlacements,
  HEARTBEATS_PER_TIMEOUT,
  HEARTBEATS_PER_TIMEOUT_MIN,
  type RawConfig,
  schema,
  settings,
} from "./schema.ts";
import {
  type ConfigProblem,
  type ConfigSources,
  didYouMean,
  type MergedSources,
  mergeSources,
  originText,
  type SettingOrigin,
  shortenNameForError,
} from "./source.ts";
import {
  howToAuthenticate,
  listenAddresses,
  listenHost,
  requiresClientAuthentication,
  unauthenticatedPorts,
} from "./trust.ts";
import type { BackupConfig, ClusterConfig, Config, TlsConfig } from "./types.ts";
import type { ValueError } from "./value_types.ts";

export type LoadedConfig = {
  readonly config: ClusterConfig;
  /** To be logged when the node starts. */
  readonly warnings: readonly string[];
  /** The value of a setting, including defaults. */
  value(path: readonly PropertyKey[]): unknown;
  /** The source of a setting. */
  origin(path: readonly PropertyKey[]): SettingOrigin;
};

export function loadConfig(sources: ConfigSources): Result<LoadedConfig, ConfigProblem[]> {
  const merged = mergeSources(sources);
  if (!merged.ok) return err(few(merged.error.values(), merged.error.length, sources));
  const { values, origin, warnings } = merged.value;
  const read = schema.read(values);
  if (!read.ok) {
    const problems = read.error.values().map((fault) => problemOf(fault, merged.value));
    return err(few(problems, read.error.length, sources));
  }
  const raw = read.value;
  const problems = crossChecks(raw, merged.value);
  if (problems.length > 0) return err(few(problems.values(), problems.length, sources));
  const config = clusterConfig(raw);
  const derived = { timing: { heartbeat_ms: config.timing.heartbeatIntervalMs } };
  return ok({
    config: deepFreeze(config),
    warnings: [...warnings, ...pathWarnings(raw, origin)],
    value: (path) => valueAt(raw, path) ?? valueAt(derived, path),
    origin: (path) => valueAt(values, path) === undefined ? { kind: "default" } : origin(path),
  });
}

function pathWarnings(raw: RawConfig, origin: MergedSources["origin"]): string[] {
  const paths = settings().filter(({ unit, name }) => unit === "path" || name === "access.policy");
  return paths.flatMap(({ name, path }) =>
    [valueAt(raw, path)].flat().flatMap((value) => {
      const doubt = typeof value === "string" ? pathWarning(value) : null;
      return doubt === null ? [] : `${originText(origin(path))}: ${name} ${doubt}`;
    })
  );
}

/**
 * The configuration of one node. Refuses a node that other machines could reach without
 * authentication, unless `insecure` is set.
 */
export function nodeConfig(
  loaded: LoadedConfig,
  choice: { readonly identity: string; readonly workingDirectory?: string | undefined },
): Result<Config, ConfigProblem> {
  const { config, origin } = loaded;
  const position = config.nodes.findIndex((node) => node.identity === choice.identity);
  const self = config.nodes[position];
  if (self === undefined) {
    const known = config.nodes.map((node) => node.identity).join(", ");
    return err({
      where: originText(origin(["node"])).replace(/:\d+$/, ""),
      message: `no [[node]] has the identity "${printableText(choice.identity)}"; choose one of ` +
        `these with --node-identity: ${known}`,
    });
  }
  const listen = listenHost(config, self);
  if (!isLoopback(listen) && !config.insecure && unauthenticatedPorts(config, self) !== null) {
    const isOwn = config.listen === undefined;
    return err({
      where: originText(origin(isOwn ? ["node", position, "address"] : ["network", "listen"])),
      message: `${self.identity} would listen on ${listen}, where everyone who can reach ` +
        `${unauthenticatedPorts(config, self)} could read and change everything; ` +
        `${howToAuthenticate(config)}, use a loopback address, or accept it by setting ` +
        "insecure = true at the top of the file",
    });
  }
  const { peers, clients } = listenAddresses({ ...config, self });
  if (peers.port === clients.port) {
    const key = config.listenPeerPort === undefined ? "listen_client_port" : "listen_peer_port";
    return err({
      where: originText(origin(["network", key])),
      message:
        `${self.identity} would listen on port ${peers.port} for both nodes and clients; change network.${key}`,
    });
  }
  const workingDirectory = choice.workingDirectory ?? defaultDataDirectory(self.identity);
  return ok(
    deepFreeze({ ...config, self, workingDirectory, sharedSettings: sharedSettings(loaded) }),
  );
}

/** The explicit settings that invited nodes inherit: all except those specific to one machine. */
function sharedSettings({ value, origin }: LoadedConfig): Record<string, string> {
  const shared = settings().filter(({ path }) =>
    origin(path).kind !== "default" && path[0] !== "network" && path[0] !== "keys" &&
    !["leader_priority", "memory_bytes", "cache_bytes", "scrub_bytes_per_second"]
      .includes(
        path[1] as string,
      )
  );
  return Object.fromEntries(shared.map(({ name, path }) => [name, String(value(path))]));
}

export const DEFAULT_DATA_ROOT = "./keva-data";

/** The data directory of a node for which none is given. */
export function defaultDataDirectory(identity: string): string {
  return `${DEFAULT_DATA_ROOT}/${directoryName(identity)}`;
}

/** Converts an identity to a valid file name. Different identities get different names. */
function directoryName(identity: string): string {
  return encodeURIComponent(identity).replace(/^\.+$/, (dots) => dots.replaceAll(".", "%2E"));
}

/** Keeps the first `PROBLEMS_MAX` problems, and adds one that says how many were left out. */
function few(
  problems: IteratorObject<ConfigProblem>,
  count: number,
  { file }: ConfigSources,
): ConfigProblem[] {
  const first = problems.take(PROBLEMS_MAX).toArray();
  const left = count - first.length;
  return left === 0 ? first : [...first, { where: file.path, message: `${left} more problems` }];
}

function problemOf({ path, message }: ValueError, merged: MergedSources): ConfigProblem {
  if (message === null) return unknownKey(path, merged);
  return { where: originText(merged.origin(path)), message: `${fieldName(path)} ${message}` };
}

function unknownKey(path: readonly PropertyKey[], merged: MergedSources): ConfigProblem {
  const table = path.slice(0, -1);
  const key = String(path.at(-1));
  const place = describeValidKeyPlacements(key).join(" or ");
  const hint = place === ""
    ? didYouMean(key, allowedKeysAt(table)) || `; known here: ${allowedKeysAt(table).join(", ")}`
    : `; ${key} belongs ${place}`;
  const where = originText(merged.origin(path));
  return {
    where,
    message: `unknown key ${fieldName([...table, shortenNameForError(key)])}${hint}`,
  };
}

/** A setting's name, as in `limits.value_bytes_max`. List positions are left out. */
function fieldName(path: readonly PropertyKey[]): string {
  return path.filter((part) => typeof part !== "number").join(".");
}

function crossChecks(raw: RawConfig, merged: MergedSources): ConfigProblem[] {
  const problems: ConfigProblem[] = [];
  const at = (...path: PropertyKey[]): string => originText(merged.origin(path));
  // Values that must be unique, with the path of their first use.
  const used = new Map<string, PropertyKey[]>();
  function checkUnique(path: PropertyKey[], value: string, what: string): void {
    const first = used.get(value);
    if (first === undefined) return void used.set(value, path);
    const port = /_port$/.exec(String(first[2])) === null ? "" : `${String(first[2])} in `;
    problems.push({
      where: at(...path),
      message: `${what} is already used: see ${port}${at(...first)}`,
    });
  }
  raw.node.forEach((node, position) => {
    const { identity } = node;
    checkUnique(["node", position, "identity"], `=${identity}`, `node.identity "${identity}"`);
    node.public_key?.forEach((key, rank) => {
      const text = publicKeyLine({ ...key, comment: "" });
      checkUnique(["node", position, "public_key", rank], text, "node.public_key");
    });
    for (const key of ["keva_port", "user_port"] as const) {
      const endpoint = hostAndPort(normalizeHost(node.address), node[key]);
      checkUnique(["node", position, key], endpoint, `node.${key} ${endpoint}`);
    }
  });
  problems.push(...tlsProblems(raw, at));
  if (raw.access.policy.length > 0 && !requiresClientAuthentication(clusterConfig(raw))) {
    problems.push({
      where: at("access", "policy"),
      message: "access.policy would refuse all clients, because they are not authenticated; set " +
        'access.clients = "authenticated"',
    });
  }
  const heartbeatMsMax = Math.floor(shortestWaitMs(raw) / HEARTBEATS_PER_TIMEOUT_MIN);
  if ((raw.timing.heartbeat_ms ?? 0) > heartbeatMsMax) {
    problems.push({
      where: at("timing", "heartbeat_ms"),
      message:
        `timing.heartbeat_ms must be at most ${heartbeatMsMax} milliseconds, a third of the ` +
        `shortest wait_time, not ${raw.timing.heartbeat_ms}`,
    });
  }
  return problems;
}

/** Refuses incomplete settings, with which the node would silently run without TLS. */
function tlsProblems({ tls }: RawConfig, at: (...path: PropertyKey[]) => string): ConfigProblem[] {
  const needs = (key: keyof typeof tls, other: keyof typeof tls): ConfigProblem => ({
    where: at("tls", key),
    message: `tls.${key} has no effect without tls.${other}, which is missing`,
  });
  if (tls.certificate !== undefined && tls.private_key === undefined) {
    return [needs("certificate", "private_key")];
  }
  if (tls.private_key !== undefined && tls.certificate === undefined) {
    return [needs("private_key", "certificate")];
  }
  if (tls.authority === "cluster") return [];
  if (tls.client_ca !== undefined && tls.certificate === undefined) {
    return [needs("client_ca", "certificate")];
  }
  if (tls.min_version === "1.3" && tls.certificate === undefined) {
    return [needs("min_version", "certificate")];
  }
  return tls.client_certificates === "required" && tls.client_ca === undefined
    ? [needs("client_certificates", "client_ca")]
    : [];
}

function tlsConfig({ tls }: RawConfig): TlsConfig | undefined {
  const { certificate, private_key, client_ca, client_certificates } = tls;
  const lifetimeMs = tls.authority === "cluster" ? parseDurationMs(tls.certificate_lifetime) : null;
  const hasFiles = certificate !== undefined && private_key !== undefined;
  if (!hasFiles && lifetimeMs === null) return undefined;
  return {
    ...lifetimeMs !== null && { authority: { lifetimeMs } },
    certificate: hasFiles ? certificate : "",
    privateKey: hasFiles ? private_key : "",
    ...client_ca !== undefined && { clientCa: client_ca },
    clientCertificates: client_certificates,
    ...tls.min_version === "1.3" && { minVersion: tls.min_version },
  };
}

function backupConfig({ backup }: RawConfig): BackupConfig {
  const { to, every, keep, endpoint, region, addressing, credentials } = backup;
  const location = parseBackupLocation(to ?? "");
  const [everyMs, kept] = [parseDurationMs(every), parseBackupRetention(keep)];
  assert(everyMs !== null && kept !== null, "settings are checked when they are read");
  return {
    ...location.ok && { to: location.value },
    everyMs,
    keep: kept,
    ...!backup.continuous && { isContinuous: false },
    ...backup.age_recipients.length > 0 && { ageRecipients: backup.age_recipients },
    ...backup.clear_text && { isClearText: true },
    store: {
      ...endpoint !== undefined && { endpoint },
      ...region !== undefined && { region },
      ...addressing !== "auto" && { addressing },
      ...credentials !== undefined && { credentials },
      ...backup.instance_role && { usesInstanceRole: true },
    },
  };
}

function clusterConfig(raw: RawConfig): ClusterConfig {
  const tls = tlsConfig(raw);
  const { name, may_found, bootstrap, seeds, replace_after = "", leader_priority } = raw.cluster;
  const replaceAfterMs = parseDurationMs(replace_after);
  return {
    cluster: {
      name,
      ...!may_found && { mayFound: false },
      ...bootstrap !== "auto" && { bootstrap },
      ...seeds.length > 0 && { seeds: seeds.flatMap((seed) => parseAddress(seed) ?? []) },
      ...replaceAfterMs !== null && { replaceAfterMs },
      ...leader_priority !== DEFAULT_LEADER_PRIORITY && { leaderPriority: leader_priority },
    },
    nodes: raw.node.map((node) => ({
      identity: node.identity,
      address: node.address,
      peerPort: node.keva_port,
      userPort: node.user_port,
      electionTimeoutMs: node.wait_time,
      publicKeys: node.public_key ?? [],
    })),
    insecure: raw.insecure,
    ...(raw.network.listen !== undefined && { listen: raw.network.listen }),
    ...raw.network.listen_peer_port !== undefined &&
      { listenPeerPort: raw.network.listen_peer_port },
    ...raw.network.listen_client_port !== undefined &&
      { listenClientPort: raw.network.listen_client_port },
    http: {
      hosts: raw.http.hosts,
    },
    keys: {
      ...(raw.keys.private_key !== undefined && { privateKey: raw.keys.private_key }),
      ...(raw.keys.authorized_keys !== undefined && { authorizedKeys: raw.keys.authorized_keys }),
    },
    ...tls !== undefined && { tls },
    access: raw.access,
    timing: {
      heartbeatIntervalMs: raw.timing.heartbeat_ms ??
        Math.round(shortestWaitMs(raw) / HEARTBEATS_PER_TIMEOUT),
    },
    storage: {
      segmentBytes: raw.storage.segment_bytes,
      snapshotBytes: raw.storage.snapshot_bytes,
      snapshotEntries: raw.storage.snapshot_entries,
      historyMs: parseDurationMs(raw.storage.history) as number,
      ...raw.storage.history_bytes !== undefined && { historyBytes: raw.storage.history_bytes },
      ...raw.storage.cache_bytes !== undefined && { cacheBytes: raw.storage.cache_bytes },
      scrubBytesPerSecond: raw.storage.scrub_bytes_per_second,
      ...raw.storage.memory_bytes !== undefined && { memoryBytes: raw.storage.memory_bytes },
      ...raw.storage.quota_bytes !== undefined && { quotaBytes: raw.storage.quota_bytes },
    },
    backup: backupConfig(raw),
    limits: {
      valueBytesMax: raw.limits.value_bytes_max,
      transactionOperationsMax: raw.limits.transaction_operations_max,
      connectionsMax: raw.limits.connections_max,
      connectionsPerAddressMax: raw.limits.connections_per_address_max,
      requestTimeoutMs: raw.limits.request_timeout_ms,
    },
    log: raw.log,
  };
}

/** The shortest election timeout of all nodes, which limits the heartbeat interval. */
function shortestWaitMs(raw: RawConfig): number {
  return Math.min(...raw.node.map((node) => node.wait_time));
}

function valueAt(tree: unknown, path: readonly PropertyKey[]): unknown {
  let at = tree;
  for (const part of path) {
    if (typeof at !== "object" || at === null || !Object.hasOwn(at, part)) return undefined;
    at = (at as Record<PropertyKey, unknown>)[part];
  }
  return at;
}

function deepFreeze<T>(value: T): T {
  const isPlain = typeof value === "object" && value !== null && !ArrayBuffer.isView(value);
  if (isPlain && !Object.isFrozen(value)) {
    Object.freeze(value);
    Object.values(value).forEach(deepFreeze);
  }
  return value;
}
