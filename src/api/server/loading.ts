/**
 * The temporary HTTP server that runs while a starting node loads its data. `/livez` succeeds, and
 * other requests are refused in the format of their protocol, unless they have to wait for the node.
 */

import { limits, untilDeadline } from "../../base/mod.ts";
import type { Service } from "../service/mod.ts";
import type { RoutedRequest } from "../http/context.ts";
import { HttpCounters } from "../http/counters.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { httpLimits } from "../http/limits.ts";
import { isUnrepeatable, PROXY_WAIT_MS, refusalFor } from "../http/out_of_service.ts";
import type { Request } from "../http/request.ts";
import { problemResponse, type Response, textResponse } from "../http/response.ts";
import type { Endpoint } from "../http/route.ts";
import { Router } from "../http/router.ts";
import { KEY_PLACEHOLDER, splitTarget } from "../http/target.ts";
import { endpoints, pathsByEndpointFlag } from "./endpoints.ts";
import { type HttpOptions, type HttpServer, serveConnections } from "./server.ts";

/** The error while loading. Its code `joining` makes clients of all versions try another node. */
const LOADING = refusal("joining", "The node has started, and is loading its data.");

/** How long the last answers may take after a failed start. */
const ABORT_TIMEOUT_MS = 500;

export type LoadingServer = Pick<HttpServer, "address" | "close"> & {
  /** Frees the port. `service` answers the waiting requests; it is absent after a failed start. */
  finish(service?: Service): Promise<void>;
};

/** Starts the temporary server. Rejects with a NetworkError if it cannot listen on `address`. */
export async function serveWhileLoading(
  options: Omit<HttpOptions, "service">,
): Promise<LoadingServer> {
  const { clock, log } = options;
  const counters = new HttpCounters();
  const loaded = Promise.withResolvers<void>();
  let successor: Router | undefined;
  const routeRequest = (request: Request): RoutedRequest => {
    const route = routeOf(request);
    const waits = route !== undefined && isUnrepeatable({ route, request });
    const problem = (error: HttpError): Response =>
      route ? refusalFor({ route, request }, error) : problemResponse(error);
    const answer = (): Response => isProbe(request) ? textResponse(200, "ok") : problem(LOADING);
    return {
      request,
      counter: counters.other,
      checkHead: () => waits ? null : answer(),
      delay: () => waits ? untilDeadline(clock, loaded.promise, clock.now() + PROXY_WAIT_MS) : null,
      handle: () => successor && waits ? successor.route(request).handle() : answer(),
      problem,
    };
  };
  const server = await serveConnections({
    ...options,
    limits: httpLimits(limits.valueBytesCeiling, options.limits ?? {}, options.budget),
    paths: pathsByEndpointFlag,
    router: { route: routeRequest },
    counters,
  });
  server.setOutage(true); // so that no client keeps a connection to this server
  const finish = (service?: Service): Promise<void> => {
    successor = service && new Router({ routes: endpoints, service, log, counters });
    loaded.resolve();
    const drained = server.drain(ABORT_TIMEOUT_MS + (service?.requestTimeoutMs ?? 0));
    return service ? server.portFreed : drained;
  };
  return { address: server.address, close: server.close, finish };
}

function isProbe({ target, method }: Request): boolean {
  return /^\/livez(\/serializable_read)?$/.test(splitTarget(target).path) &&
    ["GET", "HEAD"].includes(method);
}

function routeOf({ target, method }: Request): Endpoint | undefined {
  const wanted = splitTarget(target).path;
  const routes = endpoints.filter(({ path }) =>
    path.endsWith(KEY_PLACEHOLDER)
      ? wanted.startsWith(path.slice(0, -KEY_PLACEHOLDER.length))
      : wanted === path
  );
  return routes.find((route) => route.method === method) ?? routes[0];
}
