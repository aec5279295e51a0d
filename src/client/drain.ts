/** Starts or ends the drain of a node. The request must go to that node itself. */

import { type Endpoint, endpointText, parseEndpoint } from "./endpoint.ts";
import { KevaError } from "./error.ts";
import { type Answer, AsOfRevisionHeader, type Transport } from "./transport.ts";
import type { ClusterStatus } from "./types.ts";

const TARGET = "/v1/cluster/drain";
const STATUS = { method: "GET", target: "/v1/cluster/status" } as const;
/** The part of the remaining time that one step of the search for the node may take. */
const SEARCH_SHARE = 0.25;

type DrainRequest = {
  /** POST begins the drain, DELETE ends it. */
  readonly method: "POST" | "DELETE";
  readonly node: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
};

/** Looks up the node's address in the cluster status, and sends the request there. */
export async function requestDrain(transport: Transport, request: DrainRequest): Promise<Answer> {
  const { method, node, timeoutMs, signal } = request;
  const endsAtMs = performance.now() + timeoutMs;
  const known = await transport.send({ ...STATUS, timeoutMs, signal });
  const { answeredBy, members } = statusOf(known);
  const member = members.find(({ id }) => id === node);
  if (member === undefined) throw nodeUnknown(node, members.map(({ id }) => id));
  const own = parseEndpoint(member.clientAddress, known.endpoint.scheme);
  const addresses = [endpointText(known.endpoint), ...members.map((one) => one.clientAddress)];
  const forwarded = transport.endpoints.filter((one) => !addresses.includes(endpointText(one)));
  const search = {
    ...request,
    timeoutMs: Math.max(1, (endsAtMs - performance.now()) * SEARCH_SHARE),
  };
  const endpoint = answeredBy === node || !own.ok
    ? known.endpoint
    : await endpointOf(transport, [own.value, ...forwarded], search);
  const answer = await transport.sendTo(endpoint, {
    method,
    target: `${TARGET}?node=${encodeURIComponent(node)}`,
    sendsTimeout: method === "POST",
    asOf: new AsOfRevisionHeader(),
    timeoutMs: Math.max(1, Math.ceil(endsAtMs - performance.now())),
    signal,
  });
  if (!(answer instanceof KevaError)) return answer;
  if (answer.code === "routeUnknown") throw tooOld(node, answer);
  throw answer.effect === "unknown" || answer.code === "unreachable"
    ? unanswered(node, answer)
    : answer;
}

/** Prefers the node's own address. One in a container may answer only at a forwarded port. */
async function endpointOf(
  transport: Transport,
  [own, ...forwarded]: readonly [Endpoint, ...Endpoint[]],
  { node, timeoutMs, signal }: DrainRequest,
): Promise<Endpoint> {
  const isNodeAt = async (endpoint: Endpoint) => {
    const answer = await transport.sendTo(endpoint, { ...STATUS, timeoutMs, signal });
    return !(answer instanceof KevaError) && statusOf(answer).answeredBy === node;
  };
  if (forwarded.length === 0 || await isNodeAt(own)) return own;
  const found = await Promise.all(forwarded.map(isNodeAt));
  return forwarded[found.indexOf(true)] ?? own;
}

function statusOf({ body }: Answer): ClusterStatus {
  return JSON.parse(new TextDecoder().decode(body));
}

function unanswered(node: string, { code, effect, message, status, cause }: KevaError): KevaError {
  const next = effect === "unknown"
    ? "The status of the cluster shows whether the node is drained."
    : `If ${node} is running, do this on its machine, or add an endpoint that leads only to it.`;
  return new KevaError({ code, effect, message, next, status, cause });
}

function nodeUnknown(node: string, known: readonly string[]): KevaError {
  const message = `the cluster has no node ${node}`;
  const next = `Its nodes are ${known.join(", ")}.`;
  return new KevaError({ code: "nodeUnknown", effect: "none", message, next });
}

function tooOld(node: string, { code, status, cause }: KevaError): KevaError {
  const message = `${node} runs a version of Keva that cannot be drained`;
  const next = "Stop it with SIGTERM, which hands leadership over too.";
  return new KevaError({ code, effect: "none", message, next, status, cause });
}
