/** Counters of the HTTP server, for metrics. */

import { Histogram, type HistogramSnapshot, type Pool } from "../../base/mod.ts";
import type { RequestCounts } from "../../model/wire/mod.ts";

/** HTTP statuses range from 100 to 599, and each has a slot in an array of counts. */
const STATUS_MIN = 100;
const STATUS_COUNT = 500;

export type AnswerCounter = {
  answered(status: number, durationMs: number): void;
  readonly calls?: CallCounts;
};

/** The calls of a gRPC method. `ended` counts them by their status code. */
export type CallCounts = {
  started: number;
  readonly ended: Map<number, number>;
  receivedBytes: number;
  sentBytes: number;
};

/**
 * Counts the errors and durations of all client reads, or of all client writes, over all routes.
 */
class TrafficCounter {
  readonly #durationMs = Histogram.ofLatency();
  #errors = 0;

  /** Returns a counter that records each response both in this total and in `route`. */
  with(route: RouteCounter): AnswerCounter {
    return {
      calls: route.calls,
      answered: (status, durationMs) => {
        route.answered(status, durationMs);
        if (status >= 500) this.#errors++;
        this.#durationMs.observe(durationMs);
      },
    };
  }

  get counts(): RequestCounts {
    const { counts } = this.#durationMs.snapshot();
    const end = counts.findLastIndex((count) => count > 0) + 1;
    return { errors: this.#errors, durations: [...counts.subarray(0, end)] };
  }
}

/** Counts the responses of one route by status, and their durations. */
export class RouteCounter {
  readonly method: string;
  /** The route's pattern, such as `/key/{key}`. An actual request path could reveal a key. */
  readonly path: string;
  readonly calls: CallCounts = { started: 0, ended: new Map(), receivedBytes: 0, sentBytes: 0 };
  readonly #answers = new Float64Array(STATUS_COUNT);
  readonly #durationMs = Histogram.ofLatency();

  constructor(method: string, path: string) {
    this.method = method;
    this.path = path;
  }

  answered(status: number, durationMs: number): void {
    const at = status - STATUS_MIN;
    this.#answers[at] = (this.#answers[at] as number) + 1;
    this.#durationMs.observe(durationMs);
  }

  /** The number of responses for each status that has occurred. */
  get answers(): { readonly status: number; readonly count: number }[] {
    return [...this.#answers]
      .map((count, at) => ({ status: STATUS_MIN + at, count }))
      .filter(({ count }) => count > 0);
  }

  get durationMs(): HistogramSnapshot {
    return this.#durationMs.snapshot();
  }
}

/** The counters that the TLS listener uses. */
export type TlsCounters = {
  /** The connections that are open, without unfinished handshakes. */
  readonly open: number;
  /** Connections whose TLS handshake failed. */
  handshakesFailed: number;
  /** When the server certificate expires, in milliseconds since 1970; null: there is none. */
  certificateEndsAtMs: number | null;
  /** The unfinished handshakes by address; null without TLS. */
  handshakes?: Pool | null;
};

export class HttpCounters implements TlsCounters {
  /** The connections that are open now. */
  open = 0;
  accepted = 0;
  /** Connections that were refused because of a limit or a shutdown. */
  refused = 0;
  handshakesFailed = 0;
  certificateEndsAtMs: number | null = null;
  handshakes: Pool | null = null;
  /** Requests that were not valid HTTP or exceeded a limit. */
  malformed = 0;
  /** Connections ended because the client took too long. */
  timeouts = 0;
  /** Counts the requests that match no route. */
  readonly other = new RouteCounter("other", "other");
  readonly reads = new TrafficCounter();
  readonly writes = new TrafficCounter();
  readonly #routes: RouteCounter[] = [];

  get routes(): readonly RouteCounter[] {
    return [...this.#routes, this.other];
  }

  add(method: string, path: string): RouteCounter {
    const route = new RouteCounter(method, path);
    this.#routes.push(route);
    return route;
  }
}
