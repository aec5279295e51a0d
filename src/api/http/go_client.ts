/** How etcd's Go client (clientv3) is recognised, and how it is sent to another node. */

import type { Request } from "./request.ts";

/**
 * With the code UNAVAILABLE, this text makes the client send any call again, to its next endpoint.
 * After other texts it repeats only reads. So it must never answer a call that may have had an effect.
 */
export const SEND_AGAIN = "there is no connection available";

/** The client names its version in every call. */
export function isOfGoClient(request: Request): boolean {
  return request.isHttp2 === true && request.header("client-api-version") !== null;
}
