/**
 * The load generator for Keva's HTTP API. It is a separate process, so that its CPU time can be
 * measured.
 *
 * The correct answer to a write is 200. To a read, it is 200, linearizable, with a revision and the
 * value of the key.
 */

import { connectTo } from "../load/connection.ts";
import { serveJobs } from "../load/serve_jobs.ts";
import { type Protocol, randomValue, type Session, valueFault } from "../load/session.ts";
import { KEY_BYTES, type Operation } from "../workload.ts";
import { HttpClient } from "./http_client.ts";

const PUT = "PUT /v1/storage/key/";
const GET = "GET /v1/storage/key/";

type Showing = {
  readonly token: string | undefined;
  readonly ca: string | undefined;
};
type Asking = Showing & { readonly valueBytes: number };

/** A prepared request, in which each use sets another key. */
class RequestBytes {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly #keyAt: number;
  /** The position of the value, which begins with the key. Null for reads. */
  readonly #valueAt: number | null;

  constructor(operation: Operation, { valueBytes, token }: Asking) {
    const write = operation === "write";
    const start = write ? PUT : GET;
    const length = write ? `Content-Length: ${valueBytes}\r\n` : "";
    const proof = token === undefined ? "" : `Authorization: Bearer ${token}\r\n`;
    const target = `${start}${" ".repeat(KEY_BYTES)}`;
    const head = `${target} HTTP/1.1\r\nHost: localhost\r\n${proof}${length}\r\n`;
    this.bytes = new Uint8Array(head.length + (write ? valueBytes : 0));
    new TextEncoder().encodeInto(head, this.bytes);
    this.#keyAt = start.length;
    this.#valueAt = write ? head.length : null;
    if (write) this.bytes.set(randomValue(valueBytes), head.length);
  }

  set key(key: Uint8Array) {
    this.bytes.set(key, this.#keyAt);
    if (this.#valueAt !== null) this.bytes.set(key, this.#valueAt);
  }
}

class HttpSession implements Session {
  revision = 0;
  readonly #connect: () => Promise<HttpClient>;
  readonly #valueBytes: number;
  readonly #requests: Readonly<Record<Operation, RequestBytes>>;
  #connection: HttpClient | null = null;

  constructor(port: number, asking: Asking) {
    const tls = { ca: asking.ca, alpn: "http/1.1" } as const;
    this.#connect = async () => new HttpClient(await connectTo(port, tls), asking.valueBytes);
    this.#valueBytes = asking.valueBytes;
    this.#requests = {
      read: new RequestBytes("read", asking),
      write: new RequestBytes("write", asking),
    };
  }

  async ask(operation: Operation, key: Uint8Array): Promise<string | null> {
    const request = this.#requests[operation];
    request.key = key;
    try {
      const answer = this.#connection ??= await this.#connect();
      await answer.exchange(request.bytes);
      if (answer.status !== 200) return `status ${answer.status}`;
      this.revision = answer.revision;
      if (operation === "write") return null;
      if (!answer.linearizable) return "wrong: not linearizable";
      if (answer.revision === 0) return "wrong: no revision";
      return valueFault(answer.body, key, this.#valueBytes);
    } catch (error) {
      this.close();
      return error instanceof Error ? error.message : String(error);
    }
  }

  close(): void {
    this.#connection?.close();
    this.#connection = null;
  }
}

/** A connection for each client and node. */
class HttpProtocol implements Protocol {
  readonly #showing: Showing;
  readonly #sessions: HttpSession[] = [];

  constructor(showing: Showing) {
    this.#showing = showing;
  }

  session(port: number, valueBytes: number): Session {
    const session = new HttpSession(port, { valueBytes, ...this.#showing });
    this.#sessions.push(session);
    return session;
  }

  close(): void {
    for (const session of this.#sessions) session.close();
  }
}

if (import.meta.main) await serveJobs(({ token, ca }) => new HttpProtocol({ token, ca }));
