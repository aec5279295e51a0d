/**
 * Decides whether a node may deny access. One that is catching up may lack the token, password or
 * rule that allows a request, so it sends the client to another node instead.
 */

import type { Replica } from "../../node/mod.ts";
import { refusal, type ServiceError } from "./errors.ts";

/** Its code makes clients and proxies try another node, which they would not do after 401 or 403. */
const CATCHING_UP = refusal(
  "joining",
  "This node is catching up, and knows no credentials or rule that allow this request so far.",
);

export function deny(replica: Pick<Replica, "isCatchingUp">, reason: ServiceError): ServiceError {
  return replica.isCatchingUp ? CATCHING_UP : reason;
}
