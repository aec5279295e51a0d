/** Preparing a node for being stopped. */

import * as z from "zod";
import { ok, type Result } from "../../base/mod.ts";
import type { Caller, Service } from "../../service/mod.ts";
import { asOfHeader, asOfIn } from "./as_of.ts";
import type { HttpError } from "../http/errors.ts";
import { timeout, timeoutOf, wrong } from "./parameters.ts";
import type { Request } from "../http/request.ts";
import { problemResponse, type Response, resultResponse } from "../http/response.ts";
import { json, type ParameterDocs, type Route, success, textParameter } from "../http/route.ts";
import type { Parameters, Target } from "../http/target.ts";

const path = "/v1/cluster/drain";

const node: ParameterDocs = {
  node: {
    ...textParameter("The name of the node that the request is sent to.", "n1"),
    required: true,
  },
};

export const drainRoutes: readonly Route[] = [
  {
    method: "POST",
    path,
    id: "drain",
    summary: "Prepare this node for being stopped",
    description: "Hands leadership over, finishes open requests and refuses new ones, if enough " +
      "other nodes have all data. Otherwise nothing changes. A restart returns the node to service.",
    permission: "admin",
    handle: drain,
    headers: asOfHeader,
    query: {
      ...node,
      timeout: { ...timeout, description: "How long to wait for the other nodes, in seconds." },
    },
    responses: success(
      "The node can be stopped. `complete` are the other nodes that have all data.",
      json(() => z.strictObject({ node: z.string(), complete: z.array(z.string()) })),
    ),
    errors: ["nodeNeeded", "nodeElsewhere", "outdated", "timeout"],
  },
  {
    method: "DELETE",
    path,
    id: "endDrain",
    summary: "Return this node to service after a drain",
    description: "Lets a drained node serve clients again. Without a drain, nothing changes.",
    permission: "admin",
    handle: endDrain,
    headers: asOfHeader,
    query: node,
    responses: success(
      "The node serves clients.",
      json(() => z.strictObject({ node: z.string() })),
    ),
    errors: ["nodeElsewhere", "outdated", "timeout"],
  },
];

async function drain(
  request: Request,
  service: Service,
  caller: Caller,
  { parameters }: Target,
): Promise<Response> {
  const name = nodeOf(parameters);
  if (!name.ok) return problemResponse(name.error);
  const options = timeoutOf(parameters, service);
  if (!options.ok) return problemResponse(options.error);
  const terms = { ...options.value, ...asOfIn(request) };
  return resultResponse(await service.admin.drain(caller, name.value, terms));
}

async function endDrain(
  request: Request,
  service: Service,
  caller: Caller,
  { parameters }: Target,
): Promise<Response> {
  const name = nodeOf(parameters);
  if (!name.ok) return problemResponse(name.error);
  return resultResponse(await service.admin.endDrain(caller, name.value, asOfIn(request)));
}

function nodeOf(parameters: Parameters): Result<string, HttpError> {
  const name = parameters.get("node");
  return name === undefined ? wrong("node is missing: it is the name of this node.") : ok(name);
}
