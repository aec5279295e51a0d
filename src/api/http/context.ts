/** What all connections of a server share. */

import type { Clock, Log } from "../../base/mod.ts";
import type { Http2Budget } from "./http2_budget.ts";
import type { BodyMemory } from "./body_memory.ts";
import type { HttpCounters, RouteCounter } from "./counters.ts";
import type { HttpError } from "./errors.ts";
import type { HttpLimits } from "./limits.ts";
import type { ArrivingRequest } from "./request.ts";
import type { RequestLimits } from "./limits.ts";
import type { Response } from "./response.ts";
import type { DateHeader } from "./date_header.ts";

/** The `Router`, which answers later if it is in another thread. */
export interface Routing {
  readonly counter: Pick<RouteCounter, "answered">;
  refuse(request: ArrivingRequest): Response | null | Promise<Response | null>;
  problem(request: ArrivingRequest, error: HttpError): Response | Promise<Response>;
  handle(request: ArrivingRequest): Response | Promise<Response>;
}

/** What new requests must wait for before they are handled, or null. It takes seconds at most. */
export type Hold = () => Promise<void> | null;

export type ServerContext = {
  readonly clock: Clock;
  readonly date: DateHeader | undefined;
  readonly log: Log;
  readonly limits: HttpLimits;
  readonly requests: RequestLimits;
  readonly memory: BodyMemory;
  readonly http2: Http2Budget;
  readonly router: Routing;
  readonly hold?: Hold | undefined;
  readonly counters: HttpCounters;
  /** True: every response closes its connection. */
  draining: boolean;
};
