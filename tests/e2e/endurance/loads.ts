/** The kinds of load. A round of each makes a few requests, and throws if an answer is wrong. */

import assert from "node:assert/strict";
import * as denoKv from "../../../src/api/deno_kv/messages.ts";
import { encodeMessage } from "../../../src/api/protobuf/codec.ts";
import { concat } from "../../../src/base/mod.ts";
import { pause } from "../../support/wait.ts";
import type { Cluster } from "../support/cluster.ts";
import { HttpClient } from "../support/http.ts";
import { bytesOf, textOf } from "../support/kv.ts";
import {
  type Caller,
  type Chunks,
  connectionsFor,
  decoded,
  framesOf,
  nextOf,
  Unavailable,
  unavailable,
  type Version,
} from "./caller.ts";

export type Round = {
  readonly cluster: Cluster;
  readonly caller: Caller;
  /** Counts the rounds of this kind. */
  readonly number: number;
  /** No other round that runs has this key, or one that begins with it. */
  readonly key: string;
  /** No other round has this value. */
  readonly value: string;
};

export type Load = {
  readonly name: string;
  readonly everyMs: number;
  /** By default the rounds take turns. */
  readonly version?: Version;
  readonly run: (round: Round) => Promise<void>;
};

export const LOADS: readonly Load[] = [
  { name: "REST", everyMs: 500, run: rest },
  { name: "REST watches", everyMs: 1_000, run: restWatch },
  { name: "REST leases and locks", everyMs: 2_000, run: restLease },
  { name: "expiry", everyMs: 3_000, run: expiry },
  { name: "etcd gRPC", everyMs: 1_000, version: "2", run: etcd },
  { name: "etcd watches and leases", everyMs: 1_000, version: "2", run: etcdStreams },
  { name: "etcd gateway", everyMs: 2_000, run: gateway },
  { name: "dkv", everyMs: 2_000, version: "2", run: dkv },
  { name: "distkv", everyMs: 2_000, run: distkv },
  { name: "mökv", everyMs: 2_000, version: "2", run: mokv },
  { name: "Deno KV with watches", everyMs: 1_000, version: "2", run: denoKvWatch },
  { name: "metrics and status", everyMs: 3_000, run: monitoring },
  { name: "refused requests", everyMs: 1_000, run: refused },
  { name: "short connections", everyMs: 250, run: shortConnection },
  { name: "connections without a request", everyMs: 500, run: uselessConnection },
  { name: "backups", everyMs: 40_000, run: backup },
];

const LONG_MS = 300_000;
/** Fills the history and the log within minutes. */
const LARGE_BYTES = 24 * 1024;

async function rest({ caller: { keva }, key, value, number }: Round): Promise<void> {
  const large = value.padEnd(number * 7_919 % LARGE_BYTES, ".");
  const once = { idempotencyKey: value };
  const { revision } = await keva.put(key, large, once);
  assert.equal((await keva.put(key, large, once)).revision, revision);
  assert.deepEqual((await keva.get(key))?.value, bytesOf(large));
  const { branch } = await keva.txn({
    checks: [{ check: "exists", key }],
    then: [{ op: "append", key, value: "!" }],
  });
  assert.equal(branch, "then");
  const listed = await Array.fromAsync(keva.list({ prefix: key }));
  assert.deepEqual(listed.map((item) => textOf(item.key)), [key]);
}

async function restWatch({ caller, key, value }: Round): Promise<void> {
  const events = caller.keva.watch({ prefix: key, initial: true, signal: caller.signal });
  while ((await nextOf(events)).kind !== "synced");
  await caller.keva.put(key, value);
  for await (const event of events) {
    if (event.kind === "put") return assert.equal(textOf(event.value), value);
    if (event.kind === "reset") break;
  }
  throw new Unavailable("the watch was interrupted");
}

async function restLease({ caller: { keva, signal }, key, value }: Round): Promise<void> {
  const { id } = await keva.grantLease(LONG_MS);
  await keva.put(key, value, { lease: id });
  await keva.renewLease(id);
  await keva.revokeLease(id);
  assert.equal(await keva.get(key), null);
  const lock = await keva.lock(`${key}lock`, { signal });
  try {
    assert.equal((await keva.holder(`${key}lock`))?.fencingToken, lock.fencingToken);
  } finally {
    await lock.release();
  }
}

async function expiry({ caller, key, value }: Round): Promise<void> {
  const { keva } = caller;
  const { id } = await keva.grantLease(1_000);
  await keva.put(`${key}leased`, value, { lease: id }).catch((error) => {
    if (error.code !== "leaseMissing") throw error; // a slow write may come too late
  });
  await keva.put(key, value, { ttlMs: 1_000 });
  do {
    await pause(600);
    assert.ok(!caller.signal.aborted, "items or a lease do not expire");
  } while ((await Array.fromAsync(keva.list({ prefix: key }))).length > 0 || await keva.lease(id));
}

const KEY = { key: [1, "bytes"] } as const;
const PAIR = { ...KEY, value: [2, "bytes"] } as const;
const ITEM = { ...KEY, value: [5, "bytes"] } as const;
const LEASE = { id: [2, "bigint"], ttl: [3, "int"] } as const;
const LEASE_ID = { id: [1, "bigint"] } as const;
const ETCD = {
  put: ["/etcdserverpb.KV/Put", { ...PAIR, lease: [3, "bigint"] }, {}],
  range: ["/etcdserverpb.KV/Range", KEY, { items: [2, ITEM, 1] }],
  delete: ["/etcdserverpb.KV/DeleteRange", KEY, { deleted: [2, "int"] }],
  grant: ["/etcdserverpb.Lease/LeaseGrant", { ttl: [1, "int"] }, LEASE],
  keepAlive: ["/etcdserverpb.Lease/LeaseKeepAlive", LEASE_ID, LEASE],
  revoke: ["/etcdserverpb.Lease/LeaseRevoke", LEASE_ID, {}],
  watch: [
    "/etcdserverpb.Watch/Watch",
    { create: [1, KEY] },
    { created: [3, "bool"], events: [11, { item: [2, ITEM] }, 100] },
  ],
} as const;

function pairOf({ key, value }: Round): { key: Uint8Array; value: Uint8Array } {
  return { key: bytesOf(key), value: bytesOf(value) };
}

async function etcd(round: Round): Promise<void> {
  const [{ caller }, pair] = [round, pairOf(round)];
  await caller.grpc(ETCD.put, pair);
  assert.deepEqual((await caller.grpc(ETCD.range, pair)).items, [pair]);
  assert.equal((await caller.grpc(ETCD.delete, pair)).deleted, 1);
}

async function etcdStreams(round: Round): Promise<void> {
  const [{ caller }, pair] = [round, pairOf(round)];
  const { id } = await caller.grpc(ETCD.grant, { ttl: LONG_MS / 1000 });
  await caller.grpc(ETCD.range, pair); // so that the watch begins after earlier rounds
  const watch = caller.grpcStream(ETCD.watch, { create: pair }, { staysOpen: true });
  assert.ok((await nextOf(watch)).created);
  await caller.grpc(ETCD.put, { ...pair, lease: id });
  // The lease of a round that has failed may end first.
  while (!(await nextOf(watch)).events.some(({ item }) => textOf(item.value) === round.value));
  const renewals = caller.grpcStream(ETCD.keepAlive, { id }, { staysOpen: true });
  assert.deepEqual(await nextOf(renewals), { id, ttl: LONG_MS / 1000 });
  await caller.grpc(ETCD.revoke, { id });
  assert.deepEqual((await caller.grpc(ETCD.range, pair)).items, []);
}

async function gateway({ caller, ...round }: Round): Promise<void> {
  const [key, value] = [btoa(round.key), btoa(round.value)];
  const body = JSON.stringify({ create_request: { key } });
  const watch = await caller.send("/v3/watch", { body });
  let seen = textOf(await nextOf(watch));
  await caller.json("/v3/kv/put", { key, value });
  assert.equal((await caller.json("/v3/kv/range", { key })).kvs[0].value, value);
  while (!seen.includes(value)) seen += textOf(await nextOf(watch));
}

async function dkv(round: Round): Promise<void> {
  const [{ caller }, pair] = [round, pairOf(round)];
  const [key, value] = [btoa(round.key), btoa(round.value)];
  await caller.json("/v0/kv", { key, value });
  assert.deepEqual(await caller.grpc(["/dkv.v0.KVStore/Get", KEY, PAIR], pair), pair);
  await caller.grpc(["/dkv.v0.KVStore/Put", PAIR, {}], { ...pair, value: pair.key });
  assert.deepEqual(await caller.json(`/v0/kv/key/${key}`), { key, value: key });
}

async function distkv({ caller, key, value }: Round): Promise<void> {
  await caller.text("/key", { body: JSON.stringify({ [key]: value }) });
  assert.deepEqual(await caller.json(`/key/${key}`), { [key]: value });
  await caller.text(`/key/${key}`, { method: "DELETE" });
}

async function mokv(round: Round): Promise<void> {
  const [{ caller }, pair] = [round, pairOf(round)];
  await caller.grpc(["/api.KV/Set", PAIR, {}], pair);
  assert.deepEqual(await caller.grpc(["/api.KV/Get", KEY, PAIR], pair), pair);
  if (round.number % 5 === 0) {
    const listed = await Array.fromAsync(caller.grpcStream(["/api.KV/List", {}, KEY], {}));
    // `fetch` does not show the error in the trailers.
    if (!listed.some(({ key }) => textOf(key) >= round.key)) {
      throw new Unavailable("a list broke off");
    }
    assert.ok(listed.some(({ key }) => textOf(key) === round.key));
  }
  await caller.grpc(["/api.KV/Delete", KEY, {}], pair);
}

async function denoKvWatch(round: Round): Promise<void> {
  const [{ caller }, { key, value }] = [round, pairOf(round)];
  const post = (path: string, parts: Uint8Array[]): Promise<Chunks> =>
    caller.send(`/deno/endurance/${path}`, { body: concat(parts).slice() });
  const bodyOf = async (chunks: Chunks): Promise<Uint8Array> =>
    concat(await Array.fromAsync(chunks));
  assert.equal((await caller.json("/deno/endurance", { supportedVersions: [3] })).version, 3);
  const watching = await post("watch", encodeMessage(denoKv.WATCH_INPUT, { keys: [{ key }] }));
  const frames = framesOf(watching, 4, (head) => head.getUint32(0, true));
  const change = async () => {
    // Empty messages keep the connection alive.
    let keys;
    do ({ keys } = decoded(denoKv.WATCH_OUTPUT, await nextOf(frames))); while (keys.length === 0);
    return keys[0]?.entry.value;
  };
  await change(); // the present value
  const stored = { data: value, encoding: denoKv.ValueEncoding.bytes };
  const mutations = [{ key, value: stored, type: denoKv.MutationType.set }];
  const written = await post("atomic_write", encodeMessage(denoKv.WRITE_INPUT, { mutations }));
  if (decoded(denoKv.WRITE_OUTPUT, await bodyOf(written)).status !== denoKv.Status.success) {
    throw new Unavailable("the outcome of a write is unknown");
  }
  const ranges = [{ start: key, end: bytesOf(`${round.key}!`), limit: 1 }];
  const read = await bodyOf(
    await post("snapshot_read", encodeMessage(denoKv.READ_INPUT, { ranges })),
  );
  assert.deepEqual(decoded(denoKv.READ_OUTPUT, read).ranges[0]?.entries[0]?.value, value);
  assert.deepEqual(await change(), value);
}

async function monitoring({ caller, cluster }: Round): Promise<void> {
  assert.match(await caller.text("/metrics"), /^keva_items \d+$/m);
  assert.equal((await caller.keva.status()).members.length, cluster.nodes.length);
  await caller.text("/readyz");
}

async function refused({ caller, key, value }: Round): Promise<void> {
  const path = `/v1/storage/key/${key}`;
  await caller.text(`/nothing/${value}`, {}, 404);
  await caller.text("/v1/storage/txn", { body: value }, 400);
  await caller.text(path, { method: "PUT", body: value, headers: { "if-match": '"1"' } }, 412);
  await caller.text(path, { headers: { authorization: `Bearer ${value}` } }, 401);
}

/** With HTTP/2, or with HTTP/1.1 until the node or the client closes it. */
async function shortConnection({ caller: { node, access }, number }: Round): Promise<void> {
  const tls = access.authority === undefined ? undefined : { caCerts: [access.authority] };
  if (number % 4 === 0) {
    using client = connectionsFor(access, "2");
    const url = `${tls ? "https" : "http"}://${node.endpoint}/livez`;
    const response = await fetch(url, { client }).catch(unavailable);
    await response.body?.cancel();
    return assert.equal(response.status, 200);
  }
  const client = new HttpClient(node.userPort, node.address, tls);
  client.token = access.token;
  const headers = number % 4 === 1 ? { connection: "close" } : {};
  const { status } = await client.request("GET", "/v1/members/endpoints", { headers })
    .catch(unavailable);
  client.close();
  if (status === 503) throw new Unavailable("the node does not serve");
  assert.equal(status, 200);
}

/** As from health checks by TCP, and from programs that speak something else. To both ports. */
async function uselessConnection({ caller: { node }, number }: Round): Promise<void> {
  const port = number % 4 === 3 ? node.peerPort : node.userPort;
  using tcp = await Deno.connect({ hostname: node.address, port }).catch(unavailable);
  if (number % 5 < 3) await tcp.write(bytesOf("PING me\r\n\r\n"));
}

async function backup({ caller, cluster, number }: Round): Promise<void> {
  const { chunks } = await caller.keva.backup({ signal: caller.signal });
  if (number % 2 === 1) {
    await nextOf(chunks);
    return void await chunks.return(); // the client gives up
  }
  const file = `${cluster.directory}/fetched.snap`;
  await Deno.writeFile(file, ReadableStream.from(chunks));
  const { code, stderr } = await cluster.keva(["backup", "verify", file]);
  assert.equal(code, 0, stderr);
}
