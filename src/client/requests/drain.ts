/** Starts or ends the drain of a node. */

import { parseEndpoint, urlOf } from "../transport/endpoint.ts";
import { KevaError } from "../error.ts";
import { json } from "../transport/json_answer.ts";
import { type Answer, AsOfRevisionHeader, type Transport } from "../transport/transport.ts";
import type { ClusterStatus } from "../types.ts";

const TARGET = "/v1/cluster/drain";

type DrainRequest = {
  /** POST begins the drain, DELETE ends it. */
  readonly method: "POST" | "DELETE";
  readonly node: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
};

/** Lets any node forward the request. If that is impossible or fails, asks the node itself. */
export async function requestDrain(transport: Transport, request: DrainRequest): Promise<Answer> {
  const { method, node, timeoutMs, signal } = request;
  const endsAtMs = performance.now() + timeoutMs;
  const known = await transport.send({
    method: "GET",
    target: "/v1/cluster/status",
    timeoutMs,
    signal,
  });
  const { answeredBy, members } = json(known, "none") as unknown as ClusterStatus;
  const member = members.find(({ id }) => id === node);
  if (member === undefined) throw nodeUnknown(node, members.map(({ id }) => id));
  const forward = member.reachable;
  // A proxy may speak plain HTTP although the nodes do not, and the token must not travel in clear.
  const hasTls = (member.status ? [member] : members).some(({ status }) => status?.certificate);
  const own = parseEndpoint(member.clientAddress, hasTls ? "https" : known.endpoint.scheme);
  const direct = own.ok && urlOf(own.value) !== urlOf(known.endpoint) && transport.mayUse(own.value)
    ? [own.value]
    : [];
  const isKnownUseful = forward || answeredBy === node || direct.length === 0;
  const failures: KevaError[] = [];
  for (const endpoint of isKnownUseful ? [known.endpoint, ...direct] : direct) {
    const answer = await transport.sendTo(endpoint, {
      method,
      target: `${TARGET}?node=${encodeURIComponent(node)}${forward ? "&forward=true" : ""}`,
      sendsTimeout: method === "POST",
      asOf: new AsOfRevisionHeader(),
      timeoutMs: Math.max(1, Math.ceil(endsAtMs - performance.now())),
      signal,
    });
    if (!(answer instanceof KevaError)) return answer;
    if (failures.length === 0 && !isUnanswered(answer)) throw answer;
    failures.push(answer);
    if (signal?.aborted || performance.now() >= endsAtMs) break;
  }
  const note = member.reachable ? "" : `${answeredBy} cannot reach ${node} either. `;
  const doubtful = failures.find(({ effect }) => effect === "unknown");
  if (doubtful) {
    throw withAdvice(
      doubtful,
      `${note}The status of the cluster shows whether the node is drained.`,
    );
  }
  throw failures.find((failure) => !isUnanswered(failure)) ?? withAdvice(
    failures[0] as KevaError,
    `${note}If ${node} is running, do this on its machine, or with only its own endpoint.`,
  );
}

/** Whether the error is about the way to the node, and is not the node's own refusal. */
function isUnanswered({ code, effect, status }: KevaError): boolean {
  return effect === "unknown" || status === undefined || code === "nodeElsewhere";
}

function withAdvice({ code, effect, message, status, cause }: KevaError, next: string): KevaError {
  return new KevaError({ code, effect, message, next, status, cause });
}

function nodeUnknown(node: string, known: readonly string[]): KevaError {
  const message = `the cluster has no node ${node}`;
  const next = `Its nodes are ${known.join(", ")}.`;
  return new KevaError({ code: "nodeUnknown", effect: "none", message, next });
}
