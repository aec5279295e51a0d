/**
 * Makes etcd's Go client fail over quickly from a node that cannot serve it. By itself, the client
 * also picks nodes that are cut off, and spends its whole timeout on the first attempt.
 */

import { err } from "../../base/mod.ts";
import type { GrpcCallContext, Reply, UnaryHandler } from "../grpc/method.ts";
import { isFromGoClient } from "../http/go_client.ts";
import type { Decoded } from "../protobuf/schema.ts";
import { clientRequiresLeader } from "./errors.ts";

type IsStale<In> = (request: Decoded<In>) => boolean;

/** A read's timeout is not cut below this, or a healthy node could time out too. */
const READ_MS_MIN = 500;

/** Makes a write of etcd's Go client fail fast without a leader, so it tries another node. */
export function writeWithFailover<In, Out>(
  run: UnaryHandler<In, Out>,
  isStale?: NoInfer<IsStale<In>>,
): UnaryHandler<In, Out> {
  return (input, call) => {
    if (isStale?.(input)) return runStale(call, () => run(input, call));
    // A client that sets `hasleader` wants the error "no leader" instead of a failover.
    return isFromGoClient(call.request) && !clientRequiresLeader(call.request)
      ? runIfLeaderReachable(call, () => run(input, call))
      : run(input, call);
  };
}

/** Gives a read of etcd's Go client half of its timeout, leaving time to try another node. */
export function readWithFailover<In, Out>(
  run: UnaryHandler<In, Out>,
  isStale?: NoInfer<IsStale<In>>,
): UnaryHandler<In, Out> {
  return (input, call) => {
    if (isStale?.(input)) return runStale(call, () => run(input, call));
    if (!isFromGoClient(call.request)) return run(input, call);
    const { timeoutMs = 0 } = call.options;
    const options = timeoutMs > 2 * READ_MS_MIN
      ? { ...call.options, timeoutMs: timeoutMs / 2 }
      : call.options;
    return runIfLeaderReachable(call, () => run(input, { ...call, options }));
  };
}

/** A serializable read needs a leader only if its client asks for one, to avoid very old data. */
function runStale<T>(
  call: GrpcCallContext,
  run: () => Reply<T> | Promise<Reply<T>>,
): Reply<T> | Promise<Reply<T>> {
  return clientRequiresLeader(call.request) ? runIfLeaderReachable(call, run) : run();
}

/** Refuses a call if the node cannot serve, or does not reach a leader soon. */
export function runIfLeaderReachable<T>(
  { service }: Pick<GrpcCallContext, "service">,
  run: () => Reply<T> | Promise<Reply<T>>,
): Reply<T> | Promise<Reply<T>> {
  if (service.reachesLeader && !service.isOut) return run();
  return service.awaitLeader().then((refused) => refused === null ? run() : err(refused));
}
