/**
 * What differs between Node, Deno and Bun. Their modules are loaded only for credentials in files, so
 * that the same bundle works in browsers.
 */

// deno-lint-ignore-file keva/no-ambient -- The programs that use the client have no ports.

type Modules = {
  "node:crypto": typeof import("node:crypto");
  "node:fs/promises": typeof import("node:fs/promises");
  "node:https": typeof import("node:https");
};

type Runtime = {
  readonly process?: {
    readonly env?: Record<string, string | undefined>;
    getBuiltinModule?(name: string): unknown;
  };
  readonly Bun?: unknown;
  readonly Deno?: { createHttpClient(options: object): unknown };
};

/** Trusted CAs, client certificate and its key, as PEM. */
export type TlsTexts = Readonly<Record<"ca" | "cert" | "key", string | undefined>>;

/** Idle connections are closed before a node would, which could lose a request. */
const IDLE_MS_MAX = 15_000;
const STATUSES_WITHOUT_BODY = [204, 205, 304];

/** An environment variable. An empty one counts as unset. */
export function variable(name: string): string | undefined {
  return (globalThis as Runtime).process?.env?.[name]?.trim() || undefined;
}

export function isBun(): boolean {
  return (globalThis as Runtime).Bun !== undefined;
}

/** Jest runs a program in another realm, where the errors of Node are no instances of `Error`. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Object.prototype.toString.call(value) === "[object Error]";
}

export async function builtIn<Name extends keyof Modules>(name: Name): Promise<Modules[Name]> {
  const host = (globalThis as Runtime).process;
  if (host === undefined) throw new Error("files need Node, Deno or Bun");
  // Node has this function from 20.16 and 22.3 on.
  return host.getBuiltinModule?.(name) as Modules[Name] | undefined ??
    await import(/* webpackIgnore: true */ /* @vite-ignore */ name);
}

export async function fetchWithTls({ ca, cert, key }: TlsTexts): Promise<typeof fetch> {
  const caCerts = ca === undefined ? [] : [ca];
  const client = (globalThis as Runtime).Deno?.createHttpClient({
    caCerts,
    cert,
    key,
    poolIdleTimeout: IDLE_MS_MAX,
  });
  if (client === undefined && !isBun()) return await httpsFetch({ ca, cert, key });
  const settings: object = isBun() ? { tls: { ca, cert, key } } : { client };
  return (input, init) => fetch(input, { ...init, ...settings });
}

/** As much of `fetch` as the client uses, because that of Node takes no TLS settings. */
async function httpsFetch(tls: TlsTexts): Promise<typeof fetch> {
  const { Agent, request } = await builtIn("node:https");
  const agent = new Agent({ ...tls, keepAlive: true, timeout: IDLE_MS_MAX, maxCachedSessions: 0 });
  return async (input, init = {}) => {
    const url = String(input);
    if (!url.startsWith("https:")) return await fetch(input, init);
    const { method, signal, body } = init;
    signal?.throwIfAborted();
    const headers = Object.fromEntries(new Headers(init.headers));
    const sent = request(url, { agent, method, headers });
    // Node's own option `signal` would also close a connection that another request uses by then.
    const abort = (): void => void sent.destroy();
    signal?.addEventListener("abort", abort);
    sent.on("close", () => signal?.removeEventListener("abort", abort));
    const answer = await new Promise<import("node:http").IncomingMessage>((resolve, reject) => {
      sent.on("error", (cause) => reject(new TypeError("fetch failed", { cause })));
      sent.on("response", resolve).end(body);
    });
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
