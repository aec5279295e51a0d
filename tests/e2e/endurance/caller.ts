/** Requests of one round of load to one node, by `fetch`: HTTP/1.1, HTTP/2, and gRPC with streams. */

import assert from "node:assert/strict";
import { decodeMessage, encodeMessage } from "../../../src/api/protobuf/codec.ts";
import type { Decoded, Encodable, Schema } from "../../../src/api/protobuf/schema.ts";
import { abortableBody, concat } from "../../../src/base/mod.ts";
import { KevaClient } from "../../../src/client/mod.ts";
import type { Node } from "../support/cluster.ts";
import { textOf } from "../support/kv.ts";

/** The node could not serve a request at the moment, as during an election. */
export class Unavailable extends Error {}

export type Access = {
  /** The authority of the nodes, or undefined without TLS. */
  readonly authority: string | undefined;
  readonly token: string;
};

export type Version = "1.1" | "2";

export type Chunks = AsyncGenerator<Uint8Array, void, void>;

export type Method<Request, Response> = readonly [path: string, Request, Response];

/** CANCELLED, DEADLINE_EXCEEDED and UNAVAILABLE. */
const GRPC_UNAVAILABLE = ["1", "4", "14"];
const GRPC_HEAD_BYTES = 5;
export const ROUND_MS_MAX = 120_000;

export function connectionsFor({ authority }: Access, version: Version): Deno.HttpClient {
  const caCerts = authority === undefined ? [] : [authority];
  return Deno.createHttpClient({ caCerts, http1: version === "1.1", http2: version === "2" });
}

export class Caller {
  readonly node: Node;
  readonly access: Access;
  readonly keva: KevaClient;
  readonly #origin: string;
  readonly #connections: Deno.HttpClient;
  readonly #end = new AbortController();
  readonly #deadline = setTimeout(() => this.#end.abort(), ROUND_MS_MAX);

  constructor(node: Node, access: Access, connections: Deno.HttpClient) {
    this.node = node;
    this.access = access;
    this.#connections = connections;
    this.#origin = `${access.authority === undefined ? "http" : "https"}://${node.endpoint}`;
    this.keva = new KevaClient({
      endpoints: [this.#origin],
      token: access.token,
      discover: false,
      timeoutMs: ROUND_MS_MAX / 4,
      fetch: (input, init) => fetch(input, { ...init, client: connections }),
    });
  }

  /** Aborts when the round ends or takes too long. */
  get signal(): AbortSignal {
    return this.#end.signal;
  }

  /** Ends all streams. */
  async [Symbol.asyncDispose](): Promise<void> {
    clearTimeout(this.#deadline);
    this.#end.abort();
    await this.keva.close();
  }

  /** A request with a body is a POST, unless it says otherwise. */
  async send(path: string, init: RequestInit = {}, status = 200): Promise<Chunks> {
    return chunksOf(await this.#fetch(path, init, status), this.signal);
  }

  async #fetch(path: string, init: RequestInit, status: number): Promise<Response> {
    const response = await fetch(this.#origin + path, {
      method: init.body === undefined ? "GET" : "POST",
      ...init,
      headers: { authorization: `Bearer ${this.access.token}`, ...init.headers },
      client: this.#connections,
      signal: this.signal,
    }).catch(unavailable);
    if (response.status === status) return response;
    const text = `${path}: ${response.status} ${await response.text().catch(unavailable)}`;
    throw [503, 504].includes(response.status) ? new Unavailable(text) : new Error(text);
  }

  async text(path: string, init: RequestInit = {}, status = 200): Promise<string> {
    return textOf(concat(await Array.fromAsync(await this.send(path, init, status))));
  }

  // deno-lint-ignore no-explicit-any
  async json(path: string, body?: object): Promise<any> {
    return JSON.parse(await this.text(path, body && { body: JSON.stringify(body) }));
  }

  async grpc<Request extends Schema, Response extends Schema>(
    method: Method<Request, Response>,
    message: Encodable<Request>,
  ): Promise<Decoded<Response>> {
    const [answer] = await Array.fromAsync(this.grpcStream(method, message));
    assert.ok(answer !== undefined, `${method[0]}: no answer`);
    return answer;
  }

  /** With `staysOpen`, the request does not end before the round does. */
  async *grpcStream<Request extends Schema, Response extends Schema>(
    [path, request, response]: Method<Request, Response>,
    message: Encodable<Request>,
    { staysOpen = false } = {},
  ): AsyncGenerator<Decoded<Response>, void, void> {
    const bytes = concat([new Uint8Array(GRPC_HEAD_BYTES), ...encodeMessage(request, message)]);
    viewOf(bytes).setUint32(1, bytes.length - GRPC_HEAD_BYTES);
    const body = staysOpen ? this.#untilEnd(bytes) : bytes.slice();
    const headers = { "content-type": "application/grpc", te: "trailers" };
    const answer = await this.#fetch(path, { body, headers }, 200);
    const code = answer.headers.get("grpc-status") ?? "0";
    if (code !== "0") {
      await answer.body?.cancel();
      const text = `${path}: code ${code}, ${answer.headers.get("grpc-message")}`;
      throw GRPC_UNAVAILABLE.includes(code) ? new Unavailable(text) : new Error(text);
    }
    const lengthOf = (head: DataView): number => head.getUint32(1);
    for await (const frame of framesOf(chunksOf(answer, this.signal), GRPC_HEAD_BYTES, lengthOf)) {
      yield decoded(response, frame);
    }
  }

  #untilEnd(bytes: Uint8Array): ReadableStream<Uint8Array> {
    return new ReadableStream({
      start: (stream) => {
        stream.enqueue(bytes);
        this.signal.addEventListener("abort", () => stream.error(this.signal.reason));
      },
    });
  }
}

async function* chunksOf({ body }: Response, signal: AbortSignal): Chunks {
  try {
    if (body !== null) yield* abortableBody(body, signal);
  } catch (error) {
    unavailable(error);
  }
}

/** The messages of a body in which each follows its length. */
export async function* framesOf(
  chunks: Chunks,
  headBytes: number,
  lengthOf: (head: DataView) => number,
): Chunks {
  let unread: Uint8Array = new Uint8Array(0);
  for await (const chunk of chunks) {
    unread = concat([unread, chunk]);
    while (unread.length >= headBytes) {
      const end = headBytes + lengthOf(viewOf(unread));
      if (unread.length < end) break;
      yield unread.subarray(headBytes, end);
      unread = unread.subarray(end);
    }
  }
}

/** A node ends its streams when it has lost the majority. */
export async function nextOf<T>(stream: AsyncIterator<T, void>): Promise<T> {
  const { done, value } = await stream.next();
  if (done) throw new Unavailable("a stream has ended early");
  return value;
}

export function decoded<S extends Schema>(schema: S, bytes: Uint8Array): Decoded<S> {
  const message = decodeMessage(schema, bytes);
  if (!message.ok) throw new Error(`an answer is not valid: ${message.error}`);
  return message.value;
}

/** For errors of connections. */
export function unavailable(error: unknown): never {
  throw new Unavailable(String(error));
}

function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length);
}
