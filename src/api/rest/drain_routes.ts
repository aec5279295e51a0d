/** The routes that drain a node, which prepares it for being stopped, and that undo the drain. */

import * as z from "zod";
import { jsonRoute } from "../http/define_route.ts";
import type { Route } from "../http/route.ts";
import { asOfHeader, optionalTextParameter, required, timeout } from "./parameters.ts";

const path = "/v1/cluster/drain";

const node = required(
  optionalTextParameter("The name of the node that the request is sent to.", "n1"),
  "the name of this node",
);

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
      timeout: { ...timeout, description: "How long to wait for the other nodes, in seconds." },
    },
    answer: {
      description: "The node can be stopped. `complete` are the other nodes that have all data.",
      schema: () => z.strictObject({ node: z.string(), complete: z.array(z.string()) }),
    },
    errors: ["nodeNeeded", "nodeElsewhere", "outdated", "timeout"],
    run: ({ service, caller, query, options }) => service.admin.drain(caller, query.node, options),
  }),
  jsonRoute({
    method: "DELETE",
    path,
    id: "endDrain",
    summary: "Return this node to service after a drain",
    description: "Lets a drained node serve clients again. Without a drain, nothing changes.",
    permission: "admin",
    headers: asOfHeader,
    query: { node },
    answer: {
      description: "The node serves clients.",
      schema: () => z.strictObject({ node: z.string() }),
    },
    errors: ["nodeElsewhere", "outdated", "timeout"],
    run: ({ service, caller, query, options }) =>
      service.admin.endDrain(caller, query.node, options),
  }),
];
