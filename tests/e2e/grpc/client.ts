/** Calls every method with `@grpc/grpc-js`, over TLS with client certificates. Runs in Node. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import process from "node:process";
import { promisify } from "node:util";
import { credentials, makeClientConstructor, type ServiceDefinition, status } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";

const [address = "", ...protos] = process.argv.slice(2);
const definitions = loadSync(protos, { defaults: true });

function method(caller: string, service: string, name: string): CallableFunction {
  const tls = credentials.createSsl(
    readFileSync("ca.pem"),
    readFileSync(`${caller}.key`),
    readFileSync(`${caller}.pem`),
  );
  const Client = makeClientConstructor(definitions[service] as ServiceDefinition, service);
  const client = new Client(address, tls);
  return client[name]!.bind(client);
}

const mokv = (name: string, caller = "web") => promisify(method(caller, "api.KV", name));
const dkv = (name: string) => promisify(method("web", "dkv.v0.KVStore", name));
const [key, value] = [Buffer.of(0xff, 0), Buffer.alloc(1_000_000, "value")];

assert.deepEqual(await dkv("Put")({ key, value }), { message: "success" });
assert.deepEqual(await dkv("Get")({ key }), { key, value });
await assert.rejects(dkv("Get")({ key: Buffer.of(1) }), { code: status.NOT_FOUND });
await assert.rejects(dkv("Put")({ value }), { code: status.INVALID_ARGUMENT });
await assert.rejects(dkv("Put")({ key, value: Buffer.alloc(3_000_000) }), {
  code: status.RESOURCE_EXHAUSTED,
  details: /too large/,
});
const askStatus = promisify(method("web", "dkv.v0.ClusterService", "Status"));
type Status = { nodeId: string; cluster: { leader: { id: string }; followers: object } };
const { nodeId, cluster } = await withAllNodes<Status>(
  () => askStatus({}),
  ({ cluster }) => 1 + Object.keys(cluster.followers).length,
);
assert.equal(nodeId, "n2");
assert.deepEqual([cluster.leader.id, ...Object.keys(cluster.followers)].sort(), ["n1", "n2", "n3"]);

const set = mokv("Set");
const keys = Array.from({ length: 1_200 }, (_, at) => `ö${1_000 + at}`);
await Promise.all(keys.map((key, at) => set({ key, value: at < 20 ? value : Buffer.from(key) })));
const listed: { key: string }[] = await method("reader", "api.KV", "List")({}).toArray();
assert.deepEqual(listed.map(({ key }) => key), [...keys, ""]);
assert.deepEqual(await mokv("Get", "reader")({ key: "ö1000" }), { key: "ö1000", value });
await assert.rejects(mokv("Delete", "reader")({ key: "ö1000" }), {
  code: status.PERMISSION_DENIED,
});
for (const _ of [1, 2]) assert.deepEqual(await mokv("Delete")({ key: "ö1000" }), { ok: true });
await assert.rejects(mokv("Get")({ key: "ö1000" }), {
  code: status.NOT_FOUND,
  details: "no value for key: ö1000",
});

const getServers = mokv("GetServers", "reader");
const { servers } = await withAllNodes<{ servers: unknown[] }>(
  () => getServers({}),
  ({ servers }) => servers.length,
);
process.stdout.write(JSON.stringify(servers), () => process.exit(0));

/** A list of nodes leaves out one that is too busy to answer in time, so this waits for all three. */
async function withAllNodes<T>(ask: () => Promise<T>, count: (answer: T) => number): Promise<T> {
  for (const endsAt = Date.now() + 60_000;;) {
    const answer = await ask();
    if (count(answer) === 3 || Date.now() > endsAt) return answer;
  }
}
