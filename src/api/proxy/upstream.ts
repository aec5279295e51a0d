/**
 * Forwards requests to one node of a cluster, and moves to the next when that one fails.
 *
 * Invariant: a request that may change something is sent once. If it fails, its effect is reported
 * as unknown, and the page's client decides whether it can be repeated.
 */

import {
  abortableBody,
  type Clock,
  NetworkError,
  type Secret,
  type Timer,
} from "../../base/mod.ts";
import { refusal } from "../http/errors.ts";
import type { Request } from "../http/request.ts";
import { problemResponse, type Response, type ResponseStream } from "../http/response.ts";
import { hasReasonPhrase } from "../http1/response_writer.ts";
import type { InProcessFetch as Fetch } from "../server/in_process.ts";

type Cluster = {
  /** The URLs of the nodes. */
  readonly endpoints: readonly string[];
  /**
   * A `fetch` that is set up with the trusted certificate authorities and the client certificate.
   */
  readonly fetch: Fetch;
  readonly token: Secret | undefined;
};

export type UpstreamOptions = {
  readonly clock: Clock;
  /** Called for each request, because nodes and credentials may change. */
  cluster(): Promise<Cluster>;
  /** A node that does not answer `/livez` in this time is given up. */
  readonly timeoutMs: number;
};

/**
 * The request headers that are forwarded. The browser's credentials, cookies and origin are not.
 */
const REQUEST_HEADERS = [
  ...["accept", "content-type", "content-encoding", "content-range", "if-match", "if-none-match"],
  ...[
    "idempotency-key",
    "keva-as-of",
    "keva-expires",
    "keva-job",
    "keva-keep-admin",
    "keva-keep-type",
    "last-event-id",
  ],
];
const RESPONSE_HEADERS =
  /^(keva-.*|content-type|etag|allow|retry-after|www-authenticate|idempotency-replayed)$/;

/**
 * After this long without a response, `/livez` is probed to tell a slow request from a dead node.
 */
const SILENCE_MS = 1_000;

type Outgoing = {
  readonly send: Fetch;
  readonly method: string;
  readonly target: string;
  readonly headers: Record<string, string>;
  /** The request body. Null marks a read, which is safe to repeat on another node. */
  readonly body: Uint8Array<ArrayBuffer> | null;
};

export class Upstream {
  readonly #options: UpstreamOptions;
  readonly #calls = new Set<AbortController>();
  #current = 0;
  #isClosed = false;

  constructor(options: UpstreamOptions) {
    this.#options = options;
  }

  /** Forwards a request to `target`, which begins with a slash. Never rejects. */
  async forward(request: Request, target: string): Promise<Response> {
    const copy = this.#outgoing(request, target); // A request can be read only before any await.
    const { endpoints, token, fetch: send } = await this.#options.cluster();
    if (token !== undefined) copy.headers["authorization"] = `Bearer ${token.reveal()}`;
    const outgoing = { ...copy, send };
    const first = this.#current %= endpoints.length;
    for (let i = 0; i < endpoints.length && !this.#isClosed; i++) {
      const at = (first + i) % endpoints.length;
      const endpoint = endpoints[at] as string;
      const response = await this.#attempt(endpoint, outgoing);
      // A 503 counts as a failure too, or the web page might retry a partitioned node forever.
      const hasFailed = response === null || response.status === 503;
      if (hasFailed && this.#current === at) this.#current = (at + 1) % endpoints.length;
      // A 401 switches back to the first endpoint, which accepted the token when `keva ui` started.
      // A node's local admin token (operator token) is valid on no other node.
      if (response?.status === 401) this.#current = 0;
      if (response !== null) return response;
      if (outgoing.body === null) continue;
      const detail = `keva ui got no answer from ${endpoint}.`;
      return problemResponse({ code: "timeout", effect: "unknown", detail });
    }
    const detail = `keva ui gets no answer from ${endpoints.join(" or ")}.`;
    return problemResponse(refusal("timeout", detail));
  }

  close(): void {
    this.#isClosed = true;
    for (const call of this.#calls) call.abort();
  }

  #outgoing(request: Request, target: string): Omit<Outgoing, "send"> {
    const { method } = request;
    const headers: Record<string, string> = {};
    for (const name of REQUEST_HEADERS) {
      const value = request.header(name);
      if (value !== null) headers[name] = value;
    }
    const isRead = method === "GET" || method === "HEAD";
    return { method, target, headers, body: isRead ? null : new Uint8Array(request.body) };
  }

  /** Sends the request to one node. Returns null if the node does not answer. */
  async #attempt(endpoint: string, outgoing: Outgoing): Promise<Response | null> {
    const { send, method, target, headers, body } = outgoing;
    const call = new AbortController();
    const end = (): void => {
      this.#calls.delete(call);
      call.abort();
    };
    this.#calls.add(call);
    const stopProbes = this.#probe(endpoint, send, end);
    const answer = await send(endpoint + target, {
      method,
      headers,
      // The body is a stream, because `fetch` resends any other if a reused connection breaks.
      body: body && new Blob([body]).stream().pipeThrough(new TransformStream()),
      redirect: "error",
      signal: call.signal,
    }).catch(() => null);
    stopProbes();
    // A status that no node ever sends comes from a proxy that could not reach the node.
    if (answer === null || !hasReasonPhrase(answer.status)) {
      end();
      return null;
    }
    const fields = [...answer.headers].filter(([name]) => RESPONSE_HEADERS.test(name));
    const response = {
      status: answer.status,
      // The sandbox keeps anything that the node sends from running as a page of this origin.
      headers: { ...Object.fromEntries(fields), "Content-Security-Policy": "sandbox" },
      body: null,
    };
    if (answer.body !== null) {
      return { ...response, stream: streamOf(abortableBody(answer.body, call.signal), end) };
    }
    end();
    return response;
  }

  /** Calls `onDead` if the node hangs or is unreachable, until the returned function is called. */
  #probe(endpoint: string, send: Fetch, onDead: () => void): () => void {
    const { clock, timeoutMs } = this.#options;
    const stopped = new AbortController();
    const { signal } = stopped;
    const ask = async (): Promise<void> => {
      timer = clock.after(timeoutMs, onDead);
      const isAlive = await send(`${endpoint}/livez`, { signal, redirect: "error" })
        .then((answer) => answer.arrayBuffer()).then(() => true, () => false);
      // A failed probe leaves the timeout running instead of giving up at once: a node that shuts
      // down refuses new connections, but still answers on open ones.
      if (signal.aborted || !isAlive) return;
      timer.cancel();
      timer = clock.after(SILENCE_MS, ask);
    };
    let timer: Timer = clock.after(SILENCE_MS, ask);
    return () => {
      timer.cancel();
      stopped.abort();
    };
  }
}

/** Relays a response body. If it is cut off, the connection to the browser is broken off too. */
function streamOf(body: ReadableStream<Uint8Array>, end: () => void): ResponseStream {
  const reader = body.getReader();
  let isEnded = false;
  return {
    async next() {
      try {
        for (;;) {
          const { value } = await reader.read();
          if (value?.length !== 0) return value ?? null; // an empty chunk would end the response
        }
      } catch {
        if (isEnded) return null;
        throw new NetworkError("reset", "the response is not complete");
      }
    },
    end() {
      isEnded = true;
      end();
    },
  };
}
