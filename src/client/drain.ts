/** Starts or ends the drain of a node. */

import { parseEndpoint } from "./endpoint.ts";
import { KevaError } from "./error.ts";
import { json } from "./json_answer.ts";
import { type Answer, AsOfRevisionHeader, type Transport } from "./transport.ts";
import type { ClusterStatus } from "./types.ts";

const TARGET = "/v1/cluster/drain";

type DrainRequest = {
  /** POST begins the drain, DELETE ends it. */
  readonly method: "POST" | "DELETE";
  readonly node: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
};

/** Sends the request to any node if that can forward it, and otherwise to the node's own address. */
export async function requestDrain(transport: Transport, request: DrainRequest): Promise<Answer> {
  const { method, node, timeoutMs, signal } = request;
  const endsAtMs = performance.now() + timeoutMs;
  const known = await transport.send({
    method: "GET",
    target: "/v1/cluster/status",
    timeoutMs,
    signal,
  });
  const { answeredBy, members } = json(known) as unknown as ClusterStatus;
  const member = members.find(({ id }) => id === node);
  if (member === undefined) throw nodeUnknown(node, members.map(({ id }) => id));
  const own = parseEndpoint(member.clientAddress, known.endpoint.scheme);
  // A load balancer may choose another node for each request, so all must be able to forward it.
  const forward = member.reachable &&
    members.every(({ reachable, status }) => !reachable || status?.forwardsDrains);
  const endpoint = forward || answeredBy === node || !own.ok ? known.endpoint : own.value;
  const answer = await transport.sendTo(endpoint, {
    method,
    target: `${TARGET}?node=${encodeURIComponent(node)}${forward ? "&forward=true" : ""}`,
    sendsTimeout: method === "POST",
    asOf: new AsOfRevisionHeader(),
    timeoutMs: Math.max(1, Math.ceil(endsAtMs - performance.now())),
    signal,
  });
  if (!(answer instanceof KevaError)) return answer;
  if (answer.code === "routeUnknown") throw tooOld(node, answer);
  const isMissed = answer.code === "unreachable" || answer.code === "nodeElsewhere";
  throw answer.effect === "unknown" || isMissed ? unanswered(node, answer) : answer;
}

function unanswered(node: string, { code, effect, message, status, cause }: KevaError): KevaError {
  const next = effect === "unknown"
    ? "The status of the cluster shows whether the node is drained."
    : `If ${node} is running, do this on its machine, or with only its own endpoint.`;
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
