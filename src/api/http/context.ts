/** What all connections of a server share. */

import type { Clock, Log } from "../../base/mod.ts";
import type { Http2Budget } from "../http2/budget.ts";
import type { BodyMemory } from "./body_memory.ts";
import type { HttpCounters } from "./counters.ts";
import type { HttpLimits } from "./limits.ts";
import type { RequestLimits } from "./request_reader.ts";
import type { DateHeader } from "./response_writer.ts";
import type { Router } from "./router.ts";

export type ServerContext = {
  readonly clock: Clock;
  readonly date: DateHeader | undefined;
  readonly log: Log;
  readonly limits: HttpLimits;
  readonly requests: RequestLimits;
  readonly memory: BodyMemory;
  readonly http2: Http2Budget;
  readonly router: Router;
  readonly counters: HttpCounters;
  /** True: every response closes its connection. */
  draining: boolean;
};
