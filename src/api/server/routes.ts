/** All REST routes, including `/` and `/openapi.json`, which describe the API. */

import * as z from "zod";
import { authorityRoutes } from "../rest/authority_routes.ts";
import { backupRoute } from "../rest/backup_route.ts";
import { clusterRoutes } from "../rest/cluster_routes.ts";
import { drainRoutes } from "../rest/drain_routes.ts";
import { distkvRoutes } from "../distkv/routes.ts";
import { dkvRoutes } from "../dkv/routes.ts";
import { healthRoutes } from "./health_routes.ts";
import { historyRoutes } from "../rest/history_routes.ts";
import { keyRoutes } from "../rest/key_routes.ts";
import { leaseRoutes } from "../rest/lease_routes.ts";
import { listRoute } from "../rest/list_route.ts";
import { memberRoutes } from "../rest/member_routes.ts";
import { openApiDocument } from "./openapi.ts";
import { Accept } from "../http/accept.ts";
import type { Request } from "../http/request.ts";
import { redirectToPage } from "../page/files.ts";
import { quotaRoutes } from "../rest/quota_routes.ts";
import { policyRoutes } from "../rest/policy_routes.ts";
import { writeOutcomeRoute } from "../rest/request_route.ts";
import { jsonResponse, type Response, textResponse } from "../http/response.ts";
import { json, type Route, success, TEXT_CONTENT } from "../http/route.ts";
import { tokenRoutes } from "../rest/token_routes.ts";
import { transactRoute } from "../rest/txn_route.ts";
import { watchRoute } from "../rest/watch_route.ts";

export const routes: readonly Route[] = [
  ...keyRoutes,
  listRoute,
  transactRoute,
  writeOutcomeRoute,
  watchRoute,
  ...historyRoutes,
  ...leaseRoutes,
  backupRoute,
  ...clusterRoutes,
  ...drainRoutes,
  ...memberRoutes,
  ...tokenRoutes,
  ...policyRoutes,
  ...quotaRoutes,
  ...authorityRoutes,
  ...healthRoutes,
  {
    method: "GET",
    path: "/openapi.json",
    id: "describeApi",
    summary: "This API as an OpenAPI document",
    description: "This document, in OpenAPI 3.1.",
    permission: "public",
    handle: describeApi,
    responses: success("The document.", json(() => z.looseObject({ openapi: z.string() }))),
    errors: [],
  },
  {
    method: "GET",
    path: "/",
    id: "describe",
    summary: "What this server is",
    description: "The routes in a few lines of text. Browsers are sent to the web UI.",
    permission: "public",
    handle: describe,
    responses: {
      ...success("The routes.", TEXT_CONTENT),
      302: { description: "For browsers: the web UI is at ui/.", content: TEXT_CONTENT },
    },
    errors: [],
  },
  ...distkvRoutes,
  ...dkvRoutes,
];

/** The OpenAPI document. It is built at the first request, because most nodes never need it. */
let document: Response | null = null;

function describeApi(): Response {
  document ??= jsonResponse(openApiDocument(routes));
  return document;
}

function describe(request: Request): Response {
  // Browsers are recognised by XHTML, because Java's HttpURLConnection also accepts text/html.
  if (new Accept(request.header("accept")).names("application/xhtml+xml")) return redirectToPage();
  const lines = routes.map(({ method, path, summary }) =>
    `  ${method.padEnd(6)} ${path.padEnd(24)}  ${summary}`
  );
  const others =
    "This port also serves etcd's v3 API, gRPC, and databases for Deno.openKv at /deno/NAME.";
  return textResponse(
    200,
    ["Keva, a distributed key-value store.", "", ...lines, "", others, "The web UI is at /ui/."]
      .join("\n"),
  );
}
