/** Declares each method of etcd's v3 API as a gRPC endpoint and as a path of the JSON gateway. */

import { err } from "../../base/mod.ts";
import {
  duplexEndpoint,
  type ServerStreamHandler,
  serverStreamingEndpoint,
  type StreamHandler,
  unaryEndpoint,
  unimplemented,
  type WaitingHandler,
} from "../grpc/method.ts";
import { refusal } from "../http/errors.ts";
import type { Endpoint } from "../http/route.ts";
import type { Schema } from "../protobuf/schema.ts";
import * as auth from "./auth.ts";
import * as cluster from "./cluster.ts";
import { errorTranslator } from "./errors.ts";
import { readWithFailover, writeWithFailover } from "./failover.ts";
import { jsonServerStream, jsonStream, jsonUnary } from "./gateway.ts";
import * as kv from "./kv.ts";
import * as lease from "./lease.ts";
import * as locks from "./locks.ts";
import * as maintenance from "./maintenance.ts";
import * as m from "./messages.ts";
import { etcdProbes } from "./probes.ts";
import { watch } from "./watch.ts";

/** An etcd method. `paths` has its gRPC name, followed by its paths in the JSON gateway. */
type Method<In, Out> = Pick<Endpoint, "permission"> & {
  readonly paths: readonly [grpc: string, ...json: string[]];
  readonly input: In;
  readonly output: Out;
};

const COMMON = {
  authorization: auth.authorization,
  translator: errorTranslator,
  wrapsValues: true,
};

const methods: Endpoint[] = [];
const gateway: Endpoint[] = [];

export const etcdMethods: readonly Endpoint[] = methods;
export const etcdGateway: readonly Endpoint[] = gateway;

function add<In extends Schema, Out extends Schema>(
  { paths: [name, ...paths], ...method }: Method<In, Out>,
  run: NoInfer<WaitingHandler<In, Out>>,
): void {
  methods.push(unaryEndpoint({ ...COMMON, ...method, path: grpcPath(name) }, run));
  for (const path of paths.flatMap(withPrefixes)) {
    gateway.push(jsonUnary({ ...COMMON, ...method, path }, run));
  }
}

function addStream<In extends Schema, Out extends Schema>(
  { paths: [name, ...paths], ...method }: Method<In, Out>,
  open: NoInfer<StreamHandler<In, Out>>,
): void {
  methods.push(duplexEndpoint({ ...COMMON, ...method, path: grpcPath(name) }, open));
  for (const path of paths.flatMap(withPrefixes)) {
    gateway.push(jsonStream({ ...COMMON, ...method, path }, open));
  }
}

function addServerStream<In extends Schema, Out extends Schema>(
  { paths: [name, ...paths], ...method }: Method<In, Out>,
  open: NoInfer<ServerStreamHandler<In, Out>>,
): void {
  methods.push(serverStreamingEndpoint({ ...COMMON, ...method, path: grpcPath(name) }, open));
  for (const path of paths.flatMap(withPrefixes)) {
    gateway.push(jsonServerStream({ ...COMMON, ...method, path }, open));
  }
}

function addAuthChange<In extends Schema>(
  [name, path]: readonly [grpc: string, json: string],
  input: In,
  run: NoInfer<WaitingHandler<In, typeof m.HEADER_ONLY_RESPONSE>>,
): void {
  const paths = [`Auth/${name}`, `auth/${path}`] as const;
  add({ ...ADMIN, paths, input, output: m.HEADER_ONLY_RESPONSE }, run);
}

function grpcPath(name: string): string {
  const service = /^(Lock|Election)\//.exec(name)?.[1];
  return `/${service ? `v3${service.toLowerCase()}pb` : "etcdserverpb"}.${name}`;
}

/** The gateway paths of a method. Some clients use `/v3beta`, which etcd 3.5 serves too. */
function withPrefixes(path: string): string[] {
  return [`/v3/${path}`, `/v3beta/${path}`];
}

const READ = { permission: "read" } as const;
const WRITE = { permission: "write" } as const;
const WATCH = { permission: "watch" } as const;
const ADMIN = { permission: "admin" } as const;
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
  ...WATCH,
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
addServerStream({
  ...READ,
  paths: ["KV/RangeStream"],
  input: m.RANGE_REQUEST,
  output: m.RANGE_STREAM_RESPONSE,
}, kv.rangeStream);
add(
  { ...WRITE, paths: ["Lock/Lock", "lock/lock"], input: m.LOCK_REQUEST, output: m.LOCK_RESPONSE },
  locks.lock,
);
add({
  ...WRITE,
  paths: ["Lock/Unlock", "lock/unlock"],
  input: m.UNLOCK_REQUEST,
  output: m.HEADER_ONLY_RESPONSE,
}, writeWithFailover(locks.unlock));
add({
  ...WRITE,
  paths: ["Election/Campaign", "election/campaign"],
  input: m.CAMPAIGN_REQUEST,
  output: m.CAMPAIGN_RESPONSE,
}, locks.campaign);
add({
  ...WRITE,
  paths: ["Election/Proclaim", "election/proclaim"],
  input: m.PROCLAIM_REQUEST,
  output: m.HEADER_ONLY_RESPONSE,
}, writeWithFailover(locks.proclaim));
add({
  ...WRITE,
  paths: ["Election/Resign", "election/resign"],
  input: m.RESIGN_REQUEST,
  output: m.HEADER_ONLY_RESPONSE,
}, writeWithFailover(locks.resign));
add({
  ...READ,
  paths: ["Election/Leader", "election/leader"],
  input: m.LEADER_REQUEST,
  output: m.LEADER_RESPONSE,
}, readWithFailover(locks.leader));
addServerStream({
  ...WATCH,
  paths: ["Election/Observe", "election/observe"],
  input: m.LEADER_REQUEST,
  output: m.LEADER_RESPONSE,
}, locks.observe);
addServerStream({
  ...ADMIN,
  paths: ["Maintenance/Snapshot", "maintenance/snapshot"],
  input: {},
  output: m.SNAPSHOT_RESPONSE,
}, maintenance.snapshot);
add({
  ...ADMIN,
  paths: ["Maintenance/HashKV", "maintenance/hashkv"],
  input: m.HASH_REQUEST,
  output: m.HASH_RESPONSE,
}, maintenance.hashKv);
add({
  ...ADMIN,
  paths: ["Maintenance/Hash", "maintenance/hash"],
  input: m.HASH_REQUEST,
  output: m.HASH_RESPONSE,
}, maintenance.hashKv);
add({
  ...ADMIN,
  paths: ["Maintenance/MoveLeader", "maintenance/transfer-leadership"],
  input: m.MOVE_REQUEST,
  output: m.HEADER_ONLY_RESPONSE,
}, maintenance.moveLeader);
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
}, auth.authenticate);
add({
  ...KNOWN,
  paths: ["Auth/AuthStatus", "auth/status"],
  input: {},
  output: m.AUTH_STATUS_RESPONSE,
}, auth.status);
add({
  ...KNOWN,
  paths: ["Auth/UserGet", "auth/user/get"],
  input: m.NAME_REQUEST,
  output: m.ROLES_RESPONSE,
}, auth.userGet);
add({
  ...KNOWN,
  paths: ["Auth/RoleGet", "auth/role/get"],
  input: m.ROLE_REQUEST,
  output: m.ROLE_RESPONSE,
}, auth.roleGet);
add(
  { ...ADMIN, paths: ["Auth/UserList", "auth/user/list"], input: {}, output: m.USERS_RESPONSE },
  auth.userList,
);
add(
  { ...ADMIN, paths: ["Auth/RoleList", "auth/role/list"], input: {}, output: m.ROLES_RESPONSE },
  auth.roleList,
);
addAuthChange(["AuthEnable", "enable"], {}, auth.enable);
addAuthChange(["AuthDisable", "disable"], {}, auth.disable);
addAuthChange(["UserAdd", "user/add"], m.USER_ADD_REQUEST, auth.userAdd);
addAuthChange(["UserChangePassword", "user/changepw"], m.PASSWORD_REQUEST, auth.userChangePassword);
addAuthChange(["UserDelete", "user/delete"], m.NAME_REQUEST, auth.userDelete);
addAuthChange(["UserGrantRole", "user/grant"], m.GRANT_ROLE_REQUEST, auth.userGrantRole);
addAuthChange(["UserRevokeRole", "user/revoke"], m.REVOKE_ROLE_REQUEST, auth.userRevokeRole);
addAuthChange(["RoleAdd", "role/add"], m.NAME_REQUEST, auth.roleAdd);
addAuthChange(["RoleDelete", "role/delete"], m.ROLE_REQUEST, auth.roleDelete);
addAuthChange(
  ["RoleGrantPermission", "role/grant"],
  m.GRANT_PERMISSION_REQUEST,
  auth.roleGrantPermission,
);
addAuthChange(
  ["RoleRevokePermission", "role/revoke"],
  m.REVOKE_PERMISSION_REQUEST,
  auth.roleRevokePermission,
);

/** The unimplemented methods and their gateway paths, grouped by what to use instead. */
const REPLACED: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  '"keva member invite"': {
    "Cluster/MemberAdd": "cluster/member/add",
    "Cluster/MemberPromote": "cluster/member/promote",
  },
  '"keva member remove"': { "Cluster/MemberRemove": "cluster/member/remove" },
  '"keva member move"': { "Cluster/MemberUpdate": "cluster/member/update" },
  '"keva upgrade"': { "Maintenance/Downgrade": "maintenance/downgrade" },
};

for (const [replacement, replaced] of Object.entries(REPLACED)) {
  for (const [name, path] of Object.entries(replaced)) {
    const detail = `${name.split("/")[1]} is not implemented; use ${replacement}.`;
    methods.push(unimplemented(grpcPath(name), `keva: ${detail}`));
    const route = { ...PUBLIC, path: `/v3/${path}`, input: {}, output: {} };
    gateway.push(jsonUnary(route, () => err(refusal("notImplemented", detail))));
  }
}

gateway.push(...etcdProbes, {
  ...PUBLIC,
  method: "GET",
  path: "/version",
  isForAnyHost: true,
  handle: cluster.version,
});
