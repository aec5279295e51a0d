/**
 * The HTTP API as a `fetch` function, without a connection, for programs that embed a node. The
 * client library uses it like the real `fetch`.
 *
 * `KevaNode.client()` is the normal `KevaClient` with this function. A second set of methods for
 * embedded nodes would duplicate errors, watches and permissions.
 */

import { type Log, utf8 } from "../../base/mod.ts";
import type { Service } from "../service/mod.ts";
import type { WaitForPolicyReload } from "../http/context.ts";
import { HttpCounters } from "../http/counters.ts";
import type { Response as Answer, ResponseStream } from "../http/response.ts";
import { Router } from "../http/router.ts";
import { routes } from "./routes.ts";

export type InProcessFetch = (
  input: string | URL | Request,
  init?: RequestInit,
) => Promise<Response>;

type InProcessOptions = {
  readonly service: Service;
  readonly log: Log;
  readonly hold?: WaitForPolicyReload;
};

export class InProcessHttp {
  readonly #router: Router;
  readonly #streams = new Set<Pick<ResponseStream, "end">>();
  readonly #hold: WaitForPolicyReload | undefined;
  #closed = false;

  constructor({ service, log, hold }: InProcessOptions) {
    this.#hold = hold;
    this.#router = new Router({ routes, service, log, counters: new HttpCounters() });
    service.outages.listen(() => {
      if (service.isOut) this.#endStreams();
    });
  }

  readonly fetch: InProcessFetch = async (input, init) => {
    if (this.#closed) throw notListening();
    const request = new Request(input, init);
    const { method, headers, signal } = request;
    // The target is not parsed with `URL`, which would change keys that contain "..".
    const url = typeof input === "string" ? input : request.url;
    const target = utf8(url.replace(/^\w+:\/\/[^/]*/, ""));
    const body = new Uint8Array(await request.arrayBuffer());
    await this.#hold?.();
    signal.throwIfAborted();
    const header = (name: string) => headers.get(name);
    const answer = await this.#settled(
      await this.#router.route({ method, target, body, header }).handle(),
      signal,
    );
    if (signal.aborted && answer.stream !== undefined) {
      answer.stream.end(); // the abort event has fired already, so no listener would do this
      signal.throwIfAborted();
    }
    return this.#responseTo(method, answer, signal);
  };

  /** Ends all watches and refuses new requests. */
  close(): void {
    this.#closed = true;
    this.#endStreams();
  }

  async #settled(answer: Answer, signal: AbortSignal): Promise<Answer> {
    const { deferred } = answer;
    if (deferred === undefined) return answer;
    const end = () => deferred.end();
    this.#streams.add(deferred);
    signal.addEventListener("abort", end);
    if (signal.aborted || this.#closed) end();
    const response = await deferred.response;
    signal.removeEventListener("abort", end);
    this.#streams.delete(deferred);
    signal.throwIfAborted();
    return response;
  }

  #endStreams(): void {
    for (const stream of this.#streams) stream.end();
  }

  #responseTo(method: string, answer: Answer, signal: AbortSignal): Response {
    const { status, headers, body, stream } = answer;
    if (method === "HEAD") {
      stream?.end();
      return new Response(null, { status, headers });
    }
    const content = stream === undefined ? contentOf(body) : this.#follow(stream, signal);
    return new Response(content, { status, headers });
  }

  #follow(stream: ResponseStream, signal: AbortSignal): ReadableStream<Uint8Array> {
    this.#streams.add(stream);
    const end = (): void => {
      this.#streams.delete(stream);
      signal.removeEventListener("abort", end);
      stream.end();
    };
    signal.addEventListener("abort", end);
    return new ReadableStream<Uint8Array>(
      {
        async pull(controller): Promise<void> {
          const bytes = await stream.next();
          if (bytes !== null) return controller.enqueue(bytes.slice());
          end();
          controller.close();
        },
        cancel: end,
      },
      { highWaterMark: 0 },
    );
  }
}

/**
 * Converts a response body for `fetch`. Bytes are copied, as they may be the store's own memory.
 */
function contentOf(body: Answer["body"]): BodyInit | null {
  return typeof body === "string" ? body : body && body.slice() as BodyInit;
}

/** Imitates the error that Node's `fetch` throws for a refused connection. */
function notListening(): TypeError {
  const cause = Object.assign(new Error("the node has stopped"), { code: "ECONNREFUSED" });
  return new TypeError("fetch failed", { cause });
}
