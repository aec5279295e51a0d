/** The routes that drain a node, which prepares it for being stopped, and that undo the drain. */

import * as z from "zod";
import { jsonRoute } from "../http/define_route.ts";
import type { Route } from "../http/route.ts";
import { asOfHeader, flag, optionalTextParameter, required, timeout } from "./parameters.ts";

const path = "/v1/cluster/drain";

const node = required(
  optionalTextParameter("The name of the node. Without `forward`, send the request to it.", "n1"),
  "the name of this node",
);

const forward = flag("Pass the request on if it is for another node, as behind a load balancer.");

export const drainRoutes: readonly Route[] = [
  jsonRoute({
    method: "POST",
    path,
    id: "drain",
    summary: "Prepare this node for being stopped",
    description: "Hands leadership over, finishes open requests and refuses new ones, if enough " +
      "other nodes have all data. Otherwise nothing changes. A restart returns the node to service.",
    permission: "admin",
    headers: asOfHeader,
    query: {
      node,
      forward,
      timeout: { ...timeout, description: "How long to wait for the other nodes, in seconds." },
    },
    answer: {
      description: "The node can be stopped. `complete` are the other nodes that have all data.",
      schema: () => z.strictObject({ node: z.string(), complete: z.array(z.string()) }),
    },
    errors: ["nodeNeeded", "nodeElsewhere", "outdated", "timeout"],
    run: ({ service, caller, query, options }) =>
      service.admin.drain(caller, query.node, { ...options, forward: query.forward }),
  }),
  jsonRoute({
    method: "DELETE",
    path,
    id: "endDrain",
    summary: "Return this node to service after a drain",
    description: "Lets a drained node serve clients again. Without a drain, nothing changes.",
    permission: "admin",
    headers: asOfHeader,
    query: { node, forward },
    answer: {
      description: "The node serves clients.",
      schema: () => z.strictObject({ node: z.string() }),
    },
    errors: ["nodeElsewhere", "outdated", "timeout"],
    run: ({ service, caller, query, options }) =>
      service.admin.endDrain(caller, query.node, { ...options, forward: query.forward }),
  }),
];
