/**
 * Makes etcd's Go client fail over quickly from a node that cannot serve it. By itself, the client
 * also picks nodes that are cut off, and spends its whole timeout on the first attempt.
 */

import { err } from "../../base/mod.ts";
import type { Call, Reply, UnaryHandler } from "../grpc/method.ts";
import { isFromGoClient } from "../http/go_client.ts";
import type { Decoded } from "../protobuf/schema.ts";
import { needsLeader } from "./errors.ts";

type IsStale<In> = (request: Decoded<In>) => boolean;

/** The shortest timeout for a read attempt. With less, a healthy node could time out too. */
const READ_MS_MIN = 500;

/** Adds failover to a write handler. A write is unsafe to repeat, so its timeout is not cut. */
export function writeWithFailover<In, Out>(
  run: UnaryHandler<In, Out>,
  isStale?: NoInfer<IsStale<In>>,
): UnaryHandler<In, Out> {
  return (input, call) =>
    // A client that sets `hasleader` wants the error "no leader" instead of a failover.
    isFromGoClient(call.request) && !isStale?.(input) && !needsLeader(call.request)
      ? withLeader(call, () => run(input, call))
      : run(input, call);
}

/** Adds failover to a read handler: it gets half the timeout, leaving time for another node. */
export function readWithFailover<In, Out>(
  run: UnaryHandler<In, Out>,
  isStale?: NoInfer<IsStale<In>>,
): UnaryHandler<In, Out> {
  return (input, call) => {
    if (!isFromGoClient(call.request) || isStale?.(input)) return run(input, call);
    const { timeoutMs = 0 } = call.options;
    const options = timeoutMs > 2 * READ_MS_MIN ? { timeoutMs: timeoutMs / 2 } : call.options;
    return withLeader(call, () => run(input, { ...call, options }));
  };
}

/** Refuses a call if the node is out of service, or does not reach a leader soon. */
export function withLeader<T>(
  { service }: Pick<Call, "service">,
  run: () => Reply<T> | Promise<Reply<T>>,
): Reply<T> | Promise<Reply<T>> {
  if (service.reachesLeader && !service.isOut) return run();
  return service.awaitLeader().then((refused) => refused === null ? run() : err(refused));
}
