/** Recognises etcd's Go client (clientv3), and makes it retry on another node. */

import type { Request } from "./request.ts";

/**
 * The error text that, with the code UNAVAILABLE, makes the Go client repeat any call on its next
 * endpoint. It must never be sent for a call that may have had an effect.
 */
export const ETCD_GO_CLIENT_RETRY_MESSAGE = "there is no connection available";

/** Recognises the Go client by the version header that it sends with every gRPC call. */
export function isFromGoClient(request: Request): boolean {
  return request.isHttp2 === true && request.header("client-api-version") !== null;
}
