import assert from "node:assert/strict";
import { type Arrival, REBALANCE_MS, treatmentOf } from "../../../src/api/http/out_of_service.ts";
import { OPERATOR_ROLE } from "../../../src/api/service/mod.ts";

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
const GRPC = { grpcType: "unary" } as const;
const GO = { "client-api-version": "3.6.0" };
const IS_MOVED = "serveAndReconnect serveAndReconnect serveAndClose refuse";

const CASES: [string, Client, string][] = [
  ["the HTTP API", {}, MOVES_ON],
  ["gRPC", { route: GRPC }, STAYS],
  ["gRPC behind a balancer", { route: GRPC, headers: BALANCED }, IS_MOVED],
  ["the Go client", { route: GRPC, headers: GO }, MOVES_ON],
  ["the Go client behind a balancer", { route: GRPC, headers: { ...GO, ...BALANCED } }, IS_MOVED],
  ["gRPC's health check", {
    route: { ...GRPC, permission: "public" },
  }, "serve serve serveAndClose serveAndClose"],
  ["a read through the gateway", { route: { movesOn: "hangUp" } }, MOVES_ON],
  ["a write through the gateway", { route: { movesOn: "hangUp", permission: "write" } }, STAYS],
  ["an HTTP proxy", { headers: { via: "1.1 proxy" } }, STAYS],
  ["a TCP balancer", { headers: BALANCED }, STAYS],
  ["a TCP balancer with IPv6", { headers: { host: "[fd00::1]:3801" } }, STAYS],
  ["a forwarded port", { headers: { host: "localhost:3802" } }, MOVES_ON],
  ["the operator", { roles: [OPERATOR_ROLE] }, STAYS],
  ["Deno KV", { route: { movesOn: "never" } }, "serveAndClose serve serveAndClose refuse"],
  ["a probe", { route: { permission: "public" } }, "serveAndClose ".repeat(4).trim()],
];

for (const [name, { route, headers, roles = [] }, expected] of CASES) {
  Deno.test(`how a node that is out of service treats ${name}`, () => {
    const all: Record<string, string> = { host: "host1:3801", ...headers };
    const request = { minorVersion: 1, isHttp2: true, header: (name: string) => all[name] ?? null };
    const arrival = { route: { permission: "read", ...route }, request } as Arrival;
    const found = OUTAGES.map((outage) =>
      treatmentOf(arrival, { ...outage, roles, sharedHosts: ["keva.example", "fd00::1"] })
    );
    assert.equal(found.join(" "), expected);
  });
}
