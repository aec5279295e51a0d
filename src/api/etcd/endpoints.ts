/** Declares each method of etcd's v3 API as a gRPC endpoint and as a path of the JSON gateway. */

import { err } from "../../base/mod.ts";
import {
  duplexEndpoint,
  type StreamHandler,
  unaryEndpoint,
  type UnaryHandler,
  unimplemented,
} from "../grpc/method.ts";
import { refusal } from "../http/errors.ts";
import { jsonResponse } from "../http/response.ts";
import { type Endpoint, textParameter } from "../http/route.ts";
import type { Schema } from "../protobuf/schema.ts";
import * as cluster from "./cluster.ts";
import { errorTranslator } from "./errors.ts";
import { readWithFailover, writeWithFailover } from "./failover.ts";
import { jsonStream, jsonUnary } from "./gateway.ts";
import * as kv from "./kv.ts";
import * as lease from "./lease.ts";
import * as m from "./messages.ts";
import { watch } from "./watch.ts";

/** An etcd method. `paths` has its gRPC name, followed by its paths in the JSON gateway. */
type Method<In, Out> = Pick<Endpoint, "permission"> & {
  readonly paths: readonly [grpc: string, ...json: string[]];
  readonly input: In;
  readonly output: Out;
};

const COMMON = {
  authorization: cluster.authorization,
  translator: errorTranslator,
  wrapsValues: true,
};

const methods: Endpoint[] = [];
const gateway: Endpoint[] = [];

export const etcdMethods: readonly Endpoint[] = methods;
export const etcdGateway: readonly Endpoint[] = gateway;

function add<In extends Schema, Out extends Schema>(
  { paths: [name, ...paths], ...method }: Method<In, Out>,
  run: NoInfer<UnaryHandler<In, Out>>,
): void {
  methods.push(unaryEndpoint({ ...COMMON, ...method, path: `/etcdserverpb.${name}` }, run));
  for (const path of paths.flatMap(withPrefixes)) {
    gateway.push(jsonUnary({ ...COMMON, ...method, path }, run));
  }
}

function addStream<In extends Schema, Out extends Schema>(
  { paths: [name, ...paths], ...method }: Method<In, Out>,
  open: NoInfer<StreamHandler<In, Out>>,
): void {
  methods.push(duplexEndpoint({ ...COMMON, ...method, path: `/etcdserverpb.${name}` }, open));
  for (const path of paths.flatMap(withPrefixes)) {
    gateway.push(jsonStream({ ...COMMON, ...method, path }, open));
  }
}

/** The gateway paths of a method. Some clients use `/v3beta`, which etcd 3.5 serves too. */
function withPrefixes(path: string): string[] {
  return [`/v3/${path}`, `/v3beta/${path}`];
}

const READ = { permission: "read" } as const;
const WRITE = { permission: "write" } as const;
const KNOWN = { permission: "own" } as const;
const PUBLIC = { permission: "public" } as const;

add(
  { ...READ, paths: ["KV/Range", "kv/range"], input: m.RANGE_REQUEST, output: m.RANGE_RESPONSE },
  readWithFailover(kv.range, ({ serializable }) => serializable),
);
add(
  { ...WRITE, paths: ["KV/Put", "kv/put"], input: m.PUT_REQUEST, output: m.PUT_RESPONSE },
  writeWithFailover(kv.put),
);
add({
  ...WRITE,
  paths: ["KV/DeleteRange", "kv/deleterange"],
  input: m.DELETE_REQUEST,
  output: m.DELETE_RESPONSE,
}, writeWithFailover(kv.deleteRange));
add(
  { ...WRITE, paths: ["KV/Txn", "kv/txn"], input: m.TXN_REQUEST, output: m.TXN_RESPONSE },
  writeWithFailover(kv.txn, kv.hasOnlySerializableReads),
);
add({
  ...WRITE,
  paths: ["KV/Compact", "kv/compaction"],
  input: m.COMPACTION_REQUEST,
  output: m.HEADER_ONLY_RESPONSE,
}, writeWithFailover(kv.compact));
addStream({
  permission: "watch",
  paths: ["Watch/Watch", "watch"],
  input: m.WATCH_REQUEST,
  output: m.WATCH_RESPONSE,
}, watch);
add({
  ...WRITE,
  paths: ["Lease/LeaseGrant", "lease/grant"],
  input: m.GRANT_REQUEST,
  output: m.LEASE_RESPONSE,
}, writeWithFailover(lease.grant));
add({
  ...WRITE,
  paths: ["Lease/LeaseRevoke", "lease/revoke", "kv/lease/revoke"],
  input: m.LEASE_ID,
  output: m.HEADER_ONLY_RESPONSE,
}, writeWithFailover(lease.revoke));
addStream({
  ...WRITE,
  paths: ["Lease/LeaseKeepAlive", "lease/keepalive"],
  input: m.LEASE_ID,
  output: m.LEASE_RESPONSE,
}, lease.keepAlive);
add({
  ...READ,
  paths: ["Lease/LeaseTimeToLive", "lease/timetolive", "kv/lease/timetolive"],
  input: m.TIME_TO_LIVE_REQUEST,
  output: m.TIME_TO_LIVE_RESPONSE,
}, readWithFailover(lease.timeToLive));
add({
  ...READ,
  paths: ["Lease/LeaseLeases", "lease/leases", "kv/lease/leases"],
  input: {},
  output: m.LEASES_RESPONSE,
}, readWithFailover(lease.list));
add({
  ...PUBLIC,
  paths: ["Cluster/MemberList", "cluster/member/list"],
  input: {},
  output: m.MEMBERS_RESPONSE,
}, cluster.memberList);
add({
  ...KNOWN,
  paths: ["Maintenance/Status", "maintenance/status"],
  input: {},
  output: m.STATUS_RESPONSE,
}, cluster.status);
add({
  ...KNOWN,
  paths: ["Maintenance/Alarm", "maintenance/alarm"],
  input: m.ALARM_REQUEST,
  output: m.HEADER_ONLY_RESPONSE,
}, cluster.alarm);
add({
  ...KNOWN,
  paths: ["Maintenance/Defragment", "maintenance/defragment"],
  input: {},
  output: m.HEADER_ONLY_RESPONSE,
}, cluster.defragment);
add({
  ...PUBLIC,
  paths: ["Auth/Authenticate", "auth/authenticate"],
  input: m.AUTHENTICATE_REQUEST,
  output: m.AUTHENTICATE_RESPONSE,
}, cluster.authenticate);

/** The unimplemented methods and their gateway paths, grouped by what to use instead. */
const REPLACED: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  '"keva member invite"': {
    "etcdserverpb.Cluster/MemberAdd": "cluster/member/add",
    "etcdserverpb.Cluster/MemberPromote": "cluster/member/promote",
  },
  '"keva member remove"': { "etcdserverpb.Cluster/MemberRemove": "cluster/member/remove" },
  '"keva member move"': { "etcdserverpb.Cluster/MemberUpdate": "cluster/member/update" },
  '"keva backup"': { "etcdserverpb.Maintenance/Snapshot": "maintenance/snapshot" },
  '"keva drain"': { "etcdserverpb.Maintenance/MoveLeader": "maintenance/transfer-leadership" },
  '"keva upgrade"': { "etcdserverpb.Maintenance/Downgrade": "maintenance/downgrade" },
  '"keva status", which compares the data of the nodes': {
    "etcdserverpb.Maintenance/Hash": "maintenance/hash",
    "etcdserverpb.Maintenance/HashKV": "maintenance/hashkv",
  },
  'access.clients in keva.toml, and "keva token"': {
    "etcdserverpb.Auth/AuthEnable": "auth/enable",
    "etcdserverpb.Auth/AuthDisable": "auth/disable",
    "etcdserverpb.Auth/AuthStatus": "auth/status",
  },
  '"keva token"': {
    "etcdserverpb.Auth/UserAdd": "auth/user/add",
    "etcdserverpb.Auth/UserGet": "auth/user/get",
    "etcdserverpb.Auth/UserList": "auth/user/list",
    "etcdserverpb.Auth/UserDelete": "auth/user/delete",
    "etcdserverpb.Auth/UserChangePassword": "auth/user/changepw",
  },
  '"keva policy"': {
    "etcdserverpb.Auth/UserGrantRole": "auth/user/grant",
    "etcdserverpb.Auth/UserRevokeRole": "auth/user/revoke",
    "etcdserverpb.Auth/RoleAdd": "auth/role/add",
    "etcdserverpb.Auth/RoleGet": "auth/role/get",
    "etcdserverpb.Auth/RoleList": "auth/role/list",
    "etcdserverpb.Auth/RoleDelete": "auth/role/delete",
    "etcdserverpb.Auth/RoleGrantPermission": "auth/role/grant",
    "etcdserverpb.Auth/RoleRevokePermission": "auth/role/revoke",
  },
  '"keva lock", or the locks of your client library': {
    "v3lockpb.Lock/Lock": "lock/lock",
    "v3lockpb.Lock/Unlock": "lock/unlock",
  },
  '"keva elect", or the elections of your client library': {
    "v3electionpb.Election/Campaign": "election/campaign",
    "v3electionpb.Election/Proclaim": "election/proclaim",
    "v3electionpb.Election/Leader": "election/leader",
    "v3electionpb.Election/Observe": "election/observe",
    "v3electionpb.Election/Resign": "election/resign",
  },
  'Range, or "keva list"': { "etcdserverpb.KV/RangeStream": "kv/rangestream" },
};

for (const [replacement, replaced] of Object.entries(REPLACED)) {
  for (const [name, path] of Object.entries(replaced)) {
    const detail = `${name.split("/")[1]} is not implemented; use ${replacement}.`;
    methods.push(unimplemented(`/${name}`, `keva: ${detail}`));
    const route = { ...PUBLIC, path: `/v3/${path}`, input: {}, output: {} };
    gateway.push(jsonUnary(route, () => err(refusal("notImplemented", detail))));
  }
}

const IGNORED = textParameter("It is ignored.", "true");

gateway.push(
  { ...PUBLIC, method: "GET", path: "/version", handle: () => jsonResponse(cluster.VERSION) },
  {
    ...PUBLIC,
    method: "GET",
    path: "/health",
    query: { serializable: IGNORED, exclude: IGNORED },
    async handle(_request, service) {
      const ready = await service.ready();
      if (ready.ok) return jsonResponse({ health: "true", reason: "" });
      return { ...jsonResponse({ health: "false", reason: ready.error.detail }), status: 503 };
    },
  },
);
