/**
 * How a node that is out of service treats requests for data. Its port stays open for probes and
 * administrators, so each client needs a signal that it understands:
 *
 * | client                  | the node still works             | it cannot serve           |
 * | ----------------------- | -------------------------------- | ------------------------- |
 * | gRPC, HTTP API          | an error                         | an error                  |
 * | gRPC's C core (Python)  | is served                        | an error                  |
 * | JSON gateway (`hangUp`) | no response; a write is served   | no response               |
 * | Deno KV (`never`)       | an error at first, then served   | an error, and it retries  |
 * | an HTTP proxy           | is served                        | no response; a POST waits |
 * | behind a TCP balancer   | is served                        | an error                  |
 *
 * By default, nginx passes an error on, and tries another node only if there is no response. It
 * never sends a POST twice.
 */

import { addressOfAccount, isLoopback, normalizeHost } from "../../base/mod.ts";
import { OPERATOR_ROLE, type Service } from "../../service/mod.ts";
import type { ErrorCode, HttpError } from "./errors.ts";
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

const PROXY_HEADERS = ["x-forwarded-for", "x-forwarded-proto", "x-real-ip", "forwarded", "via"];
const HOST_AND_PORT = /^\[?(.*?)\]?(?::(\d{0,5}))?$/;
const OUTAGES: readonly ErrorCode[] = ["stopping", "joining", "dataWrong"];

/** A request with its route. */
export type Arrival = { readonly route: Endpoint; readonly request: Request };

function isForData({ permission }: Endpoint): boolean {
  return permission === "read" || permission === "write" || permission === "watch";
}

/** Only with `serve` does the connection stay open afterwards. */
export type Treatment = "refuse" | "serveAndClose" | "serve";

/** How clients address a node. */
export type Addressing = {
  /** The host names that may stand for all nodes. */
  readonly sharedHosts?: readonly string[] | undefined;
  /** The node's own port, or 0 if the system has chosen it. */
  readonly port?: number | undefined;
};

type Circumstances = Pick<Service, "departure" | "outageMs"> & Addressing & {
  /** The roles of the caller. */
  readonly roles: readonly string[];
};

export function treatmentOf(
  arrival: Arrival,
  { departure, outageMs, roles, ...addressing }: Circumstances,
): Treatment {
  if (!isForData(arrival.route)) return "serveAndClose";
  // No other node accepts the operator token of this one.
  const needsThisNode = roles.includes(OPERATOR_ROLE) || cannotMoveOn(arrival, addressing);
  if (departure === null || !needsThisNode) return "refuse";
  const { movesOn, grpcType } = arrival.route;
  // A connection of gRPC lasts for ever, so a balancer can move it only after a GOAWAY.
  const isRebalancing = (movesOn === "never" && outageMs < REBALANCE_MS) ||
    (grpcType !== undefined && isThroughBalancer(arrival, addressing));
  return departure === "drained" && !isRebalancing ? "serve" : "serveAndClose";
}

/** Whether no refusal would make the client repeat this request on another node. */
function cannotMoveOn(arrival: Arrival, addressing: Addressing): boolean {
  const { movesOn, permission, grpcType } = arrival.route;
  if (grpcType !== undefined) return isFromGrpcCore(arrival.request);
  // Without a response, a client has to assume that its write may have happened.
  return movesOn === "never" || (movesOn === "hangUp" && permission === "write") ||
    isFromProxy(arrival) || isThroughBalancer(arrival, addressing);
}

/** The libraries for Python, Ruby and PHP are built on gRPC's C core, and repeat no call. */
export function isFromGrpcCore(request: Request): boolean {
  return /\bgrpc-c\//.test(request.header("user-agent") ?? "");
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

/** A balancer that passes TCP on shows only in the address that its clients use. */
function isThroughBalancer({ request }: Arrival, { sharedHosts = [], port }: Addressing): boolean {
  const used = sharedHosts.length > 0 && HOST_AND_PORT.exec(request.header("host") ?? "");
  if (!used) return false;
  const [, host = "", usedPort] = used;
  if (sharedHosts.some((name) => normalizeHost(name) === normalizeHost(host))) return true;
  // Every certificate has the loopback addresses, so nothing makes an operator list them.
  const from = addressOfAccount(request.anonymous?.address ?? "");
  const isOtherPort = Boolean(port && usedPort) && Number(usedPort) !== port;
  return isLoopback(host) && (isOtherPort || (from !== null && !isLoopback(from)));
}
