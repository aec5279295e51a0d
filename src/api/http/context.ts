/** What all connections of a server share. */

import type { Clock, Log } from "../../base/mod.ts";
import type { Http2Budget } from "./http2_budget.ts";
import type { BodyMemoryBudget } from "./body_memory.ts";
import type { AnswerCounter, HttpCounters } from "./counters.ts";
import type { HttpError } from "./errors.ts";
import type { HttpLimits, RequestLimits } from "./limits.ts";
import type { Request } from "./request.ts";
import type { Response } from "./response.ts";
import type { DateHeader } from "./date_header.ts";

/** Answers requests. A running node, a node that is loading, and `keva ui` each have their own. */
export interface RequestRouter {
  readonly counter: AnswerCounter;
  /** Returns the response to a request that is refused before its body is read, or null. */
  checkHead(request: Request): Response | null;
  problem(request: Request, error: HttpError): Response;
  handle(request: Request): Response | Promise<Response>;
}

/** Returns a promise that requests must await while the access policy reloads, or else null. */
export type WaitForPolicyReload = () => Promise<void> | null;

export type ServerContext = {
  readonly clock: Clock;
  readonly date: DateHeader | undefined;
  readonly log: Log;
  readonly limits: HttpLimits;
  readonly requests: RequestLimits;
  readonly memory: BodyMemoryBudget;
  readonly http2: Http2Budget;
  readonly router: RequestRouter;
  readonly hold?: WaitForPolicyReload | undefined;
  readonly counters: HttpCounters;
  /**
   * True during a shutdown or while the node is out of service: responses close their connection.
   */
  draining: boolean;
};
