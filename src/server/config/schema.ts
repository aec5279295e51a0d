/**
 * All keys of `keva.toml` with their units, defaults and bounds. A test compares
 * `keva.toml.example` with this file.
 */

import { DEFAULT_LEADER_PRIORITY, limits } from "../../base/mod.ts";
import { S3_ADDRESSING_STYLES } from "../../model/mod.ts";
import {
  ageRecipientsSetting,
  backupLocationSetting,
  intervalSetting,
  optionalIntervalSetting,
  retentionSetting,
  urlSetting,
} from "./backup_settings.ts";
import {
  booleanSetting,
  choiceSetting,
  hostNamesSetting,
  hostSetting,
  hostType,
  integerSetting,
  millisecondsType,
  nameSetting,
  nameType,
  nodeTablesType,
  optionalByteSizeSetting,
  optionalNameSetting,
  optionalSetting,
  pathSetting,
  pathsSetting,
  publicKeysType,
  secondsType,
  seedsSetting,
  setting,
  type SettingMeta,
  wholeNumberType,
} from "./fields.ts";
import { table, type ValueOf, withDefault } from "./value_types.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
const GIB = 1024 * MIB;

const port = wholeNumberType("a port number", { min: 1, max: 65_535 });
const ABOUT_PORT = { unit: "port", allowed: "1 to 65535" };

/** Heartbeats per election timeout, so that a few lost or late ones do not cause an election. */
export const HEARTBEATS_PER_TIMEOUT = 10;
/** At least this many heartbeats must fit into the shortest election timeout. */
export const HEARTBEATS_PER_TIMEOUT_MIN = 3;

const nodeSchema = table({
  identity: nameType,
  address: hostType,
  /** The port for other nodes. */
  keva_port: port,
  /** The port for clients. */
  user_port: port,
  /** The election timeout, in seconds in the file and in milliseconds once read. */
  wait_time: withDefault(secondsType({ min: 0.1, max: 60 }), 1000),
  /** The public keys by which other nodes authenticate this one. */
  public_key: publicKeysType(),
});

const tables = {
  cluster: table({
    name: nameSetting("keva"),
    may_found: booleanSetting(true),
    bootstrap: choiceSetting(["auto", "all", "majority"], "auto"),
    seeds: seedsSetting(),
    replace_after: optionalIntervalSetting("none, so that no voter is replaced automatically"),
    leader_priority: setting(
      wholeNumberType("a whole number", { min: 0, max: 100 }),
      DEFAULT_LEADER_PRIORITY,
      { unit: "number", allowed: "0 to 100" },
    ),
  }),
  network: table({
    listen: hostSetting("the address of the node"),
    listen_peer_port: optionalSetting(port, "keva_port of the node", ABOUT_PORT),
    listen_client_port: optionalSetting(port, "user_port of the node", ABOUT_PORT),
  }),
  http: table({
    hosts: hostNamesSetting(),
  }),
  keys: table({
    private_key: pathSetting("node.key in the working directory"),
    authorized_keys: pathSetting("none"),
  }),
  tls: table({
    authority: choiceSetting(["none", "cluster"], "none"),
    certificate_lifetime: intervalSetting("30d"),
    certificate: pathSetting("none"),
    private_key: pathSetting("none"),
    client_ca: pathSetting("none"),
    client_certificates: choiceSetting(["optional", "required"], "optional"),
    min_version: choiceSetting(["1.2", "1.3"], "1.2"),
  }),
  access: table({
    clients: choiceSetting(["open", "authenticated"], "open"),
    policy: pathsSetting(),
  }),
  timing: table({
    heartbeat_ms: optionalSetting(
      millisecondsType({ min: 5, max: 20_000 }),
      "a tenth of the shortest wait_time",
      {
        unit: "milliseconds",
        allowed: "5 to 20000, and at most a third of the shortest wait_time",
      },
    ),
  }),
  storage: table({
    segment_bytes: integerSetting("bytes", { defaultValue: 64 * MIB, min: 64 * KIB, max: GIB }),
    snapshot_bytes: integerSetting("bytes", {
      defaultValue: 64 * MIB,
      min: 64 * KIB,
      max: 16 * GIB,
    }),
    snapshot_entries: integerSetting("entries", {
      defaultValue: 100_000,
      min: 100,
      max: 100_000_000,
    }),
    history: intervalSetting("24h"),
    history_bytes: optionalByteSizeSetting("a tenth of the disk, plus the size of the data", {
      min: MIB,
      max: 65_536 * GIB,
    }),
    cache_bytes: optionalByteSizeSetting("a fiftieth of the memory, from 4 to 64 MiB", {
      min: 0,
      max: 64 * GIB,
    }),
    scrub_bytes_per_second: integerSetting("bytes", {
      defaultValue: limits.scrubBytesPerSecond,
      min: 64 * KIB,
      max: GIB,
    }),
    memory_bytes: optionalByteSizeSetting("the limit of the control group, or of the machine", {
      min: 64 * MIB,
      max: 65_536 * GIB,
    }),
    quota_bytes: optionalByteSizeSetting("about a quarter of the disk", {
      min: MIB,
      max: 65_536 * GIB,
    }),
  }),
  backup: table({
    to: backupLocationSetting("none, so that there are no scheduled backups"),
    every: intervalSetting("1h"),
    keep: retentionSetting("48h, 30d"),
    continuous: booleanSetting(true),
    age_recipients: ageRecipientsSetting(),
    clear_text: booleanSetting(false),
    endpoint: urlSetting("Amazon S3, or $AWS_ENDPOINT_URL"),
    region: optionalNameSetting("$AWS_REGION, or us-east-1"),
    addressing: choiceSetting(S3_ADDRESSING_STYLES, "auto"),
    credentials: pathSetting("none, for $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY"),
    instance_role: booleanSetting(false),
  }),
  limits: table({
    value_bytes_max: integerSetting("bytes", {
      defaultValue: limits.valueBytesMax,
      min: 1,
      max: limits.valueBytesCeiling,
    }),
    transaction_operations_max: integerSetting("operations", {
      defaultValue: limits.transactionOperationsMax,
      min: 1,
      max: limits.transactionOperationsCeiling,
    }),
    connections_max: integerSetting("connections", {
      defaultValue: limits.connectionsMax,
      min: 8,
      max: 65_536,
    }),
    connections_per_address_max: integerSetting("connections", {
      defaultValue: limits.connectionsPerAddressMax,
      min: 8,
      max: 65_536,
    }),
    request_timeout_ms: integerSetting("milliseconds", {
      defaultValue: limits.requestTimeoutMs,
      min: 50,
      max: limits.requestTimeoutMsMax,
    }),
  }),
  log: table({
    level: choiceSetting(["debug", "info", "warn", "error"], "info"),
    format: choiceSetting(["text", "json"], "text"),
  }),
};

export const schema = table({
  insecure: booleanSetting(false),
  node: nodeTablesType(nodeSchema),
  ...tables,
});

export type RawConfig = ValueOf<typeof schema>;

/** A setting outside `[[node]]`, which can also be set by a variable or a flag. */
export type Setting = SettingMeta & {
  /** For example `["limits", "value_bytes_max"]`. */
  readonly path: readonly string[];
  /** For example `limits.value_bytes_max`. */
  readonly name: string;
  /** For example `KEVA_LIMITS_VALUE_BYTES_MAX`. */
  readonly variable: string;
};

export function settings(): Setting[] {
  const all = [describe(["insecure"], schema.fields.insecure)];
  for (const [table, { fields }] of Object.entries(tables)) {
    for (const [key, type] of Object.entries(fields)) all.push(describe([table, key], type));
  }
  return all;
}

function describe(path: string[], { unit, defaultValue, allowed }: SettingMeta): Setting {
  const variable = `KEVA_${path.join("_").toUpperCase()}`;
  return { unit, defaultValue, allowed, path, name: path.join("."), variable };
}

/** The keys that are allowed in the table at `path`. */
export function allowedKeysAt(path: readonly PropertyKey[]): string[] {
  const [table] = path;
  if (table === undefined) return Object.keys(schema.fields);
  if (table === "node") return Object.keys(nodeSchema.fields);
  return Object.keys(tables[table as keyof typeof tables]?.fields ?? {});
}

/** Says where a misplaced key belongs, for example "in [limits]". */
export function describeValidKeyPlacements(key: string): string[] {
  const { node: _, ...top } = schema.fields;
  if (Object.hasOwn(top, key) && !Object.hasOwn(tables, key)) {
    return ["above the first table of the file"];
  }
  const all = { node: nodeSchema, ...tables };
  return Object.entries(all).filter(([, { fields }]) => Object.hasOwn(fields, key))
    .map(([name]) => name === "node" ? "in [[node]]" : `in [${name}]`);
}
