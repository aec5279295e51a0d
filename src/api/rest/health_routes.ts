/** The routes for monitoring: metrics, and the health checks of load balancers. */

import { utf8 } from "../../base/mod.ts";
import { nodeFamilies, renderExposition } from "../metrics/mod.ts";
import { httpFamilies } from "../metrics/http_families.ts";
import { problemResponse, textResponse } from "../http/response.ts";
import { READ_ERRORS, type Route, success, TEXT_CONTENT } from "../http/route.ts";

export const healthRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/metrics",
    id: "metrics",
    summary: "What this node has counted, for Prometheus",
    description: "Counters and gauges of this node in the text format of Prometheus.",
    permission: "inspect",
    async handle(_request, service, caller, _target, counters) {
      const node = service.admin.metrics(caller);
      if (!node.ok) return problemResponse(node.error);
      const families = [...nodeFamilies(node.value), ...httpFamilies(counters)];
      const { contentType, text } = await renderExposition(families);
      return { status: 200, headers: { "Content-Type": contentType }, body: utf8(text) };
    },
    responses: success("The metrics.", { "text/plain": null }),
    errors: [],
  },
  {
    method: "GET",
    path: "/livez",
    id: "live",
    summary: "Whether the process is alive",
    description: "Answers as long as the process does.",
    permission: "public",
    handle: () => textResponse(200, "ok"),
    responses: success("It is alive.", TEXT_CONTENT),
    errors: [],
  },
  {
    method: "GET",
    path: "/readyz",
    id: "ready",
    summary: "Whether linearizable reads work here",
    description: "Whether this node serves linearizable reads just now, and its disk answers.",
    permission: "public",
    async handle(_request, service) {
      const answer = await service.ready();
      if (answer.ok) return textResponse(200, "ready");
      // The error leaves out the leader's name, because this route is public.
      const { code, effect, detail } = answer.error;
      return problemResponse({ code, effect, detail });
    },
    responses: success("It does.", TEXT_CONTENT),
    errors: READ_ERRORS,
  },
];
