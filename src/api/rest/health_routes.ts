/** For monitoring: metrics and the probes of load balancers. */

import { utf8 } from "../../base/mod.ts";
import type { Caller, Service } from "../../service/mod.ts";
import { exposition, nodeFamilies } from "../metrics/mod.ts";
import type { HttpCounters } from "../http/counters.ts";
import { httpFamilies } from "../metrics/http_families.ts";
import type { Request } from "../http/request.ts";
import { problemResponse, type Response, textResponse } from "../http/response.ts";
import { READ_ERRORS, type Route, success, TEXT } from "../http/route.ts";
import type { Target } from "../http/target.ts";

export const healthRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/metrics",
    id: "metrics",
    summary: "What this node has counted, for Prometheus",
    description: "Counters and gauges of this node in the text format of Prometheus.",
    permission: "inspect",
    handle: metrics,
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
    responses: success("It is alive.", TEXT),
    errors: [],
  },
  {
    method: "GET",
    path: "/readyz",
    id: "ready",
    summary: "Whether linearizable reads work here",
    description: "Whether this node serves linearizable reads just now, and its disk answers.",
    permission: "public",
    handle: ready,
    responses: success("It does.", TEXT),
    errors: READ_ERRORS,
  },
];

async function metrics(
  _request: Request,
  service: Service,
  caller: Caller,
  _target: Target,
  counters: HttpCounters,
): Promise<Response> {
  const node = service.admin.metrics(caller);
  if (!node.ok) return problemResponse(node.error);
  const families = [...nodeFamilies(node.value), ...httpFamilies(counters)];
  const { contentType, text } = await exposition(families);
  return { status: 200, headers: { "Content-Type": contentType }, body: utf8(text) };
}

/** Leaves out the leader, because everybody may call this route. */
async function ready(_request: Request, service: Service): Promise<Response> {
  const answer = await service.ready();
  if (answer.ok) return textResponse(200, "ready");
  const { code, effect, detail } = answer.error;
  return problemResponse({ code, effect, detail });
}
