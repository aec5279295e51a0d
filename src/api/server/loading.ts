/**
 * The temporary HTTP server that runs while a starting node loads its data. `/livez` succeeds, and
 * every other request is refused in the format of its protocol.
 */

import { limits } from "../../base/mod.ts";
import type { RequestRouter } from "../http/context.ts";
import { HttpCounters } from "../http/counters.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { httpLimits } from "../http/limits.ts";
import type { Request } from "../http/request.ts";
import { problemResponse, type Response, textResponse } from "../http/response.ts";
import { KEY_PLACEHOLDER, splitTarget } from "../http/target.ts";
import { endpoints, pathsByEndpointFlag } from "./endpoints.ts";
import { type HttpOptions, type HttpServer, serveConnections } from "./server.ts";

/** The error while loading. Its code `joining` makes clients of all versions try another node. */
const LOADING = refusal("joining", "The node has started, and is loading its data.");

/** Starts the temporary server. Rejects with a NetworkError if it cannot listen on `address`. */
export async function serveWhileLoading(
  options: Omit<HttpOptions, "service">,
): Promise<Pick<HttpServer, "drain">> {
  const counters = new HttpCounters();
  const router: RequestRouter = {
    counter: counters.other,
    closingError: LOADING,
    checkHead: answer,
    handle: answer,
    problem,
  };
  const server = await serveConnections({
    ...options,
    limits: httpLimits(limits.valueBytesCeiling, options.limits ?? {}),
    paths: pathsByEndpointFlag,
    router,
    counters,
  });
  server.setOutage(true); // so that no client keeps a connection to this server
  return server;
}

function answer(request: Request): Response {
  const isProbe = /^\/livez(\/serializable_read)?$/.test(splitTarget(request.target).path) &&
    ["GET", "HEAD"].includes(request.method);
  return isProbe ? textResponse(200, "ok") : problem(request, LOADING);
}

function problem(request: Request, error: HttpError): Response {
  const wanted = splitTarget(request.target).path;
  const endpoint = endpoints.find(({ path }) =>
    path.endsWith(KEY_PLACEHOLDER)
      ? wanted.startsWith(path.slice(0, -KEY_PLACEHOLDER.length))
      : wanted === path
  );
  return endpoint?.problem?.(error, request) ?? problemResponse(error);
}
