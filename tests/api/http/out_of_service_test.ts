import assert from "node:assert/strict";
import { type Arrival, REBALANCE_MS, treatmentOf } from "../../../src/api/http/out_of_service.ts";
import { OPERATOR_ROLE } from "../../../src/service/mod.ts";
import { Harness, request, statuses } from "../support.ts";

type Client = {
  readonly route?: Partial<Arrival["route"]>;
  readonly headers?: Record<string, string>;
  readonly roles?: string[];
};

/** Just drained, drained for long, stopping, and unable to serve. */
const OUTAGES = [
  { departure: "drained", outageMs: 0 },
  { departure: "drained", outageMs: REBALANCE_MS },
  { departure: "stopping", outageMs: REBALANCE_MS },
  { departure: null, outageMs: REBALANCE_MS },
] as const;

const MOVES_ON = "refuse refuse refuse refuse";
const STAYS = "serve serve serveAndClose refuse";
const BALANCED = { host: "Keva.Example.:3801" };
const PYTHON = { "user-agent": "grpc-python/1.51.1 grpc-c/29.0.0 (linux; chttp2)" };

const CASES: [string, Client, string][] = [
  ["the HTTP API", {}, MOVES_ON],
  ["gRPC behind a balancer", { route: { grpcType: "unary" }, headers: BALANCED }, MOVES_ON],
  ["Python's gRPC", { route: { grpcType: "unary" }, headers: PYTHON }, STAYS],
  ["Python's gRPC behind a balancer", {
    route: { grpcType: "unary" },
    headers: { ...PYTHON, ...BALANCED },
  }, "serveAndClose serveAndClose serveAndClose refuse"],
  ["a read through the gateway", { route: { movesOn: "hangUp" } }, MOVES_ON],
  ["a write through the gateway", { route: { movesOn: "hangUp", permission: "write" } }, STAYS],
  ["an HTTP proxy", { headers: { via: "1.1 proxy" } }, STAYS],
  ["a TCP balancer", { headers: BALANCED }, STAYS],
  ["a TCP balancer with IPv6", { headers: { host: "[fd00::1]:3801" } }, STAYS],
  ["the operator", { roles: [OPERATOR_ROLE] }, STAYS],
  ["Deno KV", { route: { movesOn: "never" } }, "serveAndClose serve serveAndClose refuse"],
  ["a probe", { route: { permission: "public" } }, "serveAndClose ".repeat(4).trim()],
];

for (const [name, { route, headers, roles = [] }, expected] of CASES) {
  Deno.test(`how a node that is out of service treats ${name}`, () => {
    const all: Record<string, string> = { host: "host1:3801", ...headers };
    const request = { minorVersion: 1, header: (name: string) => all[name] ?? null };
    const arrival = { route: { permission: "read", ...route }, request } as Arrival;
    const found = OUTAGES.map((outage) =>
      treatmentOf(arrival, { ...outage, roles, sharedHosts: ["keva.example", "fd00::1"] })
    );
    assert.equal(found.join(" "), expected);
  });
}

Deno.test("a drained node serves the clients of a balancer at a loopback address", async () => {
  const harness = await Harness.start();
  await harness.replica.drain();
  const cases = [
    ["10.0.0.9", "localhost:380", 200],
    ["10.0.0.9", "[::1]:380", 200],
    ["127.0.0.1", "127.0.0.1:2379", 200],
    ["127.0.0.1", "127.0.0.1:380", 503],
    ["10.0.0.9", "n1:2379", 503],
  ] as const;
  for (const [from, host, status] of cases) {
    const client = await harness.connect(from);
    const put = request("PUT /v1/storage/key/a", [], "x").replace("Host: n1", `Host: ${host}`);
    assert.deepEqual(statuses(await client.exchange(put)), [status], `${host} from ${from}`);
    client.close();
  }
  await harness.stop();
});
