/**
 * How a node that is out of service treats requests for data. Its port stays open for probes and
 * administrators, so each client needs a signal that it understands:
 *
 * | client                  | the node still works             | it cannot serve           |
 * | ----------------------- | -------------------------------- | ------------------------- |
 * | HTTP API, etcd for Go   | an error                         | an error                  |
 * | any other gRPC client   | is served                        | an error                  |
 * | JSON gateway (`hangUp`) | no response; a write is served   | no response               |
 * | Deno KV (`never`)       | an error at first, then served   | an error, and it retries  |
 * | an HTTP proxy           | is served                        | no response; a POST waits |
 * | behind a TCP balancer   | is served                        | an error                  |
 *
 * gRPC picks a node by the state of its connections, not by their answers, so a client returns to
 * an open port after every error and GOAWAY. Only etcd's Go client has a signal that means "repeat
 * this call on the next node".
 *
 * By default, nginx passes an error on, and tries another node only if there is no response. It
 * never sends a POST twice.
 */

import { normalizeHost } from "../../base/mod.ts";
import { OPERATOR_ROLE, type Service } from "../service/mod.ts";
import type { ErrorCode, HttpError } from "./errors.ts";
import { isFromGoClient } from "./go_client.ts";
import type { Request } from "./request.ts";
import { problemResponse, type Response } from "./response.ts";
import type { Endpoint } from "./route.ts";

/** How long a proxy's POST waits for a node that loads or joins. nginx gives up after a minute. */
export const PROXY_WAIT_MS = 30_000;

/**
 * How long clients with only one address are refused. Behind a load balancer, their retries reach
 * another node meanwhile, before the balancer breaks their connections. The others are then served.
 */
export const REBALANCE_MS = 3_000;

/**
 * How long a node that is being removed keeps its port open for a load balancer. With a balancer it
 * can serve for three seconds, and closing the port takes a moment.
 */
export const LEAVING_NOTICE_MS = 2_500;

const PROXY_HEADERS = ["x-forwarded-for", "x-forwarded-proto", "x-real-ip", "forwarded", "via"];
const OUTAGES: readonly ErrorCode[] = ["stopping", "joining", "dataWrong"];

/** A request with its route. */
export type Arrival = { readonly route: Endpoint; readonly request: Request };

export function isForData({ permission }: Endpoint): boolean {
  return permission === "read" || permission === "write" || permission === "watch";
}

/**
 * Only with `serve` does the connection take further requests. `serveAndClose` also ends a stream at
 * once, whereas `serveAndReconnect` lets it go on.
 */
export type Treatment = "refuse" | "serveAndClose" | "serveAndReconnect" | "serve";

type Circumstances = Pick<Service, "departure" | "outageMs"> & {
  /** The host names that may stand for all nodes. */
  readonly sharedHosts: readonly string[];
  /** The roles of the caller. */
  readonly roles: readonly string[];
};

export function treatmentOf(
  arrival: Arrival,
  { departure, outageMs, sharedHosts, roles }: Circumstances,
): Treatment {
  const { movesOn, grpcType } = arrival.route;
  const isGrpc = grpcType !== undefined;
  if (!isForData(arrival.route) && !isGrpc) return "serveAndClose";
  // No other node accepts the operator token of this one.
  const needsThisNode = roles.includes(OPERATOR_ROLE) || cannotMoveOn(arrival, sharedHosts);
  if (departure === null || !needsThisNode) {
    return isForData(arrival.route) ? "refuse" : "serveAndClose";
  }
  const isRebalancing = movesOn === "never" && outageMs < REBALANCE_MS;
  if (departure !== "drained" || isRebalancing) return "serveAndClose";
  // A connection of gRPC lasts for ever, so a balancer can move it only after a GOAWAY. The streams
  // must go on, because the name may also be one in DNS, which leads back to this node.
  return isGrpc && isThroughBalancer(arrival, sharedHosts) ? "serveAndReconnect" : "serve";
}

/** Whether no refusal would make the client repeat this request on another node. */
function cannotMoveOn(arrival: Arrival, sharedHosts: readonly string[]): boolean {
  const { movesOn, permission, grpcType } = arrival.route;
  if (isThroughBalancer(arrival, sharedHosts)) return true;
  if (grpcType !== undefined) return returnsToOpenPort(arrival);
  // Without a response, a client has to assume that its write may have happened.
  return movesOn === "never" || (movesOn === "hangUp" && permission === "write") ||
    isFromProxy(arrival);
}

/** Whether this is a gRPC call whose client leaves a node only if it cannot connect. */
export function returnsToOpenPort({ route, request }: Arrival): boolean {
  return route.grpcType !== undefined && !isFromGoClient(request);
}

/** Whether the request fails for good unless this node serves it. */
export function isUnrepeatable(arrival: Arrival): boolean {
  const { method, movesOn } = arrival.route;
  return method === "POST" && movesOn !== "never" && isFromProxy(arrival);
}

/** The response for `error` in the format of the route, with the signal that an outage needs. */
export function refusalFor(arrival: Arrival, error: HttpError): Response {
  const { route, request } = arrival;
  const response = route.problem?.(error, request) ?? problemResponse(error);
  if (!OUTAGES.includes(error.code)) return response;
  // Patroni would stay with a node that answers its login with an error.
  if (!isForData(route) && (route.movesOn !== "hangUp" || error.code !== "joining")) {
    return response;
  }
  const isWithheld = isFromProxy(arrival) ? route.method !== "POST" : route.movesOn === "hangUp";
  return { ...response, isWithheld };
}

/**
 * Without settings, nginx adds no header, but speaks HTTP/1.0 and leaves the port out of `Host`.
 * Only handwritten requests do the latter too, and those name no user agent.
 */
function isFromProxy({ route, request }: Arrival): boolean {
  if (route.grpcType !== undefined || !isForData(route)) return false;
  const lacksPort = /(^[^:]+|\])$/.test(request.header("host") ?? "");
  return request.minorVersion === 0 || (lacksPort && request.header("user-agent") !== null) ||
    PROXY_HEADERS.some((name) => request.header(name) !== null);
}

/**
 * A balancer that passes TCP on shows only in the name that its clients use. That name must be
 * configured, because a port that is forwarded to this node alone looks the same.
 */
function isThroughBalancer({ request }: Arrival, sharedHosts: readonly string[]): boolean {
  const host = (request.header("host") ?? "").replace(/:\d*$/, "").replace(/^\[|\]$/g, "");
  return sharedHosts.some((name) => normalizeHost(name) === normalizeHost(host));
}
