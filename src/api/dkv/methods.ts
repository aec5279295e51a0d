/** The gRPC services of dkv, another key-value store, as in `docs/proto/dkv.proto`. */

import { err, ok } from "../../base/mod.ts";
import { refusal } from "../http/errors.ts";
import type { Endpoint } from "../http/route.ts";
import { unaryEndpoint } from "../grpc/method.ts";

const PAIR = { key: [1, "bytes"], value: [2, "bytes"] } as const;
const NODE = { id: [1, "string"], addr: [2, "string"] } as const;
/** Protocol Buffers encode a map such as `followers` as a list of key-value pairs. */
const CLUSTER = {
  leader: [1, NODE],
  followers: [2, { key: [1, "string"], value: [2, NODE] }, Infinity],
} as const;

const put = unaryEndpoint({
  path: "/dkv.v0.KVStore/Put",
  permission: "write",
  input: PAIR,
  output: { message: [1, "string"] },
}, async (pair, { service, caller, options }) => {
  const put = await service.put(caller, { ...pair, contentType: "", keepsType: "ifFits" }, options);
  return put.ok ? ok({ message: "success" }) : put;
});

const get = unaryEndpoint({
  path: "/dkv.v0.KVStore/Get",
  permission: "read",
  input: { key: PAIR.key },
  output: PAIR,
}, async ({ key }, { service, caller, options }) => {
  const read = await service.read(caller, key, { ...options, consistency: "linearizable" });
  if (!read.ok) return read;
  const { item } = read.value;
  if (item === null) return err(refusal("keyMissing", "There is no value for this key."));
  return ok({ key, value: item.value });
});

const status = unaryEndpoint({
  path: "/dkv.v0.ClusterService/Status",
  permission: "inspect",
  input: {},
  output: { nodeId: [1, "string"], cluster: [2, CLUSTER] },
}, async (_input, { service, caller }) => {
  const allowed = service.admin.status(caller);
  const servers = allowed.ok ? await service.members.servers(caller) : allowed;
  if (!servers.ok) return servers;
  const nodes = servers.value.map(({ id, clientAddress }) => ({ id, addr: clientAddress }));
  const leader = nodes[servers.value.findIndex(({ isLeader }) => isLeader)];
  const followers = nodes.filter((node) => node !== leader).map((node) => ({
    key: node.id,
    value: node,
  }));
  return ok({ nodeId: service.members.self, cluster: { leader, followers } });
});

export const dkvMethods: readonly Endpoint[] = [put, get, status];
