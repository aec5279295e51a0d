/** A `fetch` with its own CAs and client certificate, which each runtime provides differently. */

// deno-lint-ignore-file keva/no-ambient -- The programs that use the client have no ports.

import { builtIn, isBun, type Runtime } from "../runtime.ts";

type Agent = import("node:https").Agent;
type Timers = typeof import("node:timers");

/** Trusted CAs, client certificate and its key, as PEM. */
export type TlsTexts = Readonly<Record<"ca" | "cert" | "key", string | undefined>>;

/** Idle connections are closed before a node would, which could lose a request. */
const IDLE_MS_MAX = 15_000;
const BETWEEN_HANDSHAKES_MS = 2;
const STATUSES_WITHOUT_BODY = [204, 205, 304];

export function fetchWithTls({ ca, cert, key }: TlsTexts): typeof fetch {
  const caCerts = ca === undefined ? [] : [ca];
  const client = (globalThis as Runtime).Deno?.createHttpClient({
    caCerts,
    cert,
    key,
    poolIdleTimeout: IDLE_MS_MAX,
  });
  if (client === undefined && !isBun()) return httpsFetch({ ca, cert, key });
  const settings: object = isBun() ? { tls: { ca, cert, key } } : { client };
  return (input, init) => fetch(input, { ...init, ...settings });
}

/** As much of `fetch` as the client uses, because that of Node takes no TLS settings. */
function httpsFetch(tls: TlsTexts): typeof fetch {
  const { Agent, request } = builtIn("node:https");
  // The global timers stand still in tests that fake them.
  const timers = builtIn("node:timers");
  const secureContext = builtIn("node:tls").createSecureContext(tls);
  const settings = { secureContext, keepAlive: true, timeout: IDLE_MS_MAX, maxCachedSessions: 0 };
  const pools = new Map<string, ConnectionPool>();
  return async (input, init = {}) => {
    const url = String(input);
    if (!url.startsWith("https:")) return await fetch(input, init);
    const { method, signal } = init;
    const body = init.body === undefined || ArrayBuffer.isView(init.body)
      ? init.body
      : new Uint8Array(await new Response(init.body).arrayBuffer());
    signal?.throwIfAborted();
    const headers = Object.fromEntries(new Headers(init.headers));
    const { origin } = new URL(url);
    const pool = pools.get(origin) ?? new ConnectionPool(new Agent(settings), timers);
    pools.set(origin, pool);
    let abort = (): void => {};
    const send = () =>
      new Promise<import("node:http").IncomingMessage>((resolve, reject) => {
        const sent = request(url, { agent: pool.agent, method, headers });
        // Node's own option `signal` would also close a connection that another request uses by then.
        abort = () => void sent.destroy();
        signal?.addEventListener("abort", abort);
        sent.on("close", () => signal?.removeEventListener("abort", abort));
        sent.on("error", (cause: Error & { code?: string }) => {
          const failure = new TypeError("fetch failed", { cause });
          if (cause.code === "ECONNREFUSED") pool.failWaiting(failure);
          reject(failure);
        });
        sent.on("response", resolve).end(body);
      });
    // A watch keeps its connection, so it would gain nothing by waiting.
    const isWatch = headers["accept"]?.includes("text/event-stream");
    const answer = await (isWatch ? send() : pool.inTurn(send, signal));
    const status = answer.statusCode as number;
    const hasBody = !STATUSES_WITHOUT_BODY.includes(status);
    if (!hasBody) answer.resume();
    const response = new Response(hasBody ? streamOf(answer, abort) : null, {
      status,
      headers: answer.headers as Record<string, string>,
    });
    return Object.defineProperty(response, "url", { value: url });
  };
}

/**
 * The connections to one node. An agent would open one for each request of a burst, although a
 * handshake takes as much processor time as twenty requests. So they are opened one after another,
 * and waiting requests take those that become free meanwhile.
 */
class ConnectionPool {
  readonly agent: Agent;
  readonly #timers: Timers;
  /** Each function takes a request out of the queue, and sends it unless there is a failure. */
  readonly #waiting = new Set<(failure?: Error) => void>();
  #mayConnect = true;

  constructor(agent: Agent, timers: Timers) {
    this.agent = agent.on("free", () => this.#startWaiting());
    this.#timers = timers;
  }

  inTurn<T>(send: () => Promise<T>, signal: RequestInit["signal"]): Promise<T> {
    return new Promise((resolve, reject) => {
      const onAbort = () => leave(new Error("aborted", { cause: signal?.reason }));
      const leave = (failure?: Error) => {
        this.#waiting.delete(leave);
        signal?.removeEventListener("abort", onAbort);
        if (failure) reject(failure);
        else resolve(send());
      };
      signal?.addEventListener("abort", onAbort);
      this.#waiting.add(leave);
      this.#startWaiting();
    });
  }

  failWaiting(failure: Error): void {
    for (const leave of this.#waiting) leave(failure);
  }

  #startWaiting(): void {
    for (const start of this.#waiting) {
      if (!Object.values(this.agent.freeSockets).some((free) => free?.length)) {
        if (!this.#mayConnect) return;
        this.#mayConnect = false;
        this.#timers.setTimeout(() => {
          this.#mayConnect = true;
          this.#startWaiting();
        }, BETWEEN_HANDSHAKES_MS);
      }
      start();
    }
  }
}

function streamOf(body: AsyncIterable<Uint8Array>, cancel: () => void): ReadableStream<Uint8Array> {
  const chunks = body[Symbol.asyncIterator]();
  return new ReadableStream({
    async pull(stream) {
      const { done, value } = await chunks.next();
      if (done) stream.close();
      else stream.enqueue(value);
    },
    cancel,
  });
}
