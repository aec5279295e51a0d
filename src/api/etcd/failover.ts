/**
 * Keeps calls of etcd's Go client from waiting on a node that cannot serve them. The client takes its
 * endpoints in turn, also those that are cut off, and gives all of its time to the first attempt.
 */

import { err } from "../../base/mod.ts";
import type { Call, Reply, UnaryHandler } from "../grpc/method.ts";
import { isOfGoClient } from "../http/go_client.ts";
import type { Decoded } from "../protobuf/schema.ts";
import { needsLeader } from "./errors.ts";

type IsStale<In> = (request: Decoded<In>) => boolean;

/** A shorter attempt could fail on a healthy node too. */
const READ_MS_MIN = 500;

/** A write that may have been sent cannot be repeated, so it keeps all of its time. */
export function writing<In, Out>(
  run: UnaryHandler<In, Out>,
  isStale?: NoInfer<IsStale<In>>,
): UnaryHandler<In, Out> {
  return (input, call) =>
    // A caller that needs a leader has asked for the error "no leader".
    isOfGoClient(call.request) && !isStale?.(input) && !needsLeader(call.request)
      ? withLeader(call, () => run(input, call))
      : run(input, call);
}

/** A read gets half of its time, so that another node can be tried if this one is behind. */
export function reading<In, Out>(
  run: UnaryHandler<In, Out>,
  isStale?: NoInfer<IsStale<In>>,
): UnaryHandler<In, Out> {
  return (input, call) => {
    if (!isOfGoClient(call.request) || isStale?.(input)) return run(input, call);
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
