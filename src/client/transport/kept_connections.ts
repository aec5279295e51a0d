/**
 * The nodes to which a `fetch` function may have an open keep-alive connection.
 *
 * If such a connection breaks, `fetch` of Deno and Bun sends the request again on a new one, even if the
 * node has already received it, and reports only the result of the second attempt. So if that
 * connection is refused, the first attempt may still have taken effect.
 */

import { type Endpoint, urlOf } from "./endpoint.ts";
import { isBun } from "../runtime.ts";

/** The URLs of nodes that have answered, per `fetch` function, as each has its own connections. */
const nodes = new WeakMap<typeof fetch, Set<string>>();

/** On Bun, functions with equal TLS settings share their connections. */
function poolOf(by: typeof fetch): typeof fetch {
  return isBun() ? fetch : by;
}

export function markConnectionOpen(by: typeof fetch, endpoint: Endpoint): void {
  const known = nodes.get(poolOf(by)) ?? new Set();
  nodes.set(poolOf(by), known.add(urlOf(endpoint)));
}

export function mayHaveOpenConnection(by: typeof fetch, endpoint: Endpoint): boolean {
  return nodes.get(poolOf(by))?.has(urlOf(endpoint)) === true;
}

/** Forgets a node that refused a connection: it is not running, so no connection to it is open. */
export function markConnectionRefused(by: typeof fetch, endpoint: Endpoint): void {
  nodes.get(poolOf(by))?.delete(urlOf(endpoint));
}
