/**
 * In the main thread: answers the requests of one client thread. Tokens and policies are checked only
 * here, so a change of them applies to all threads at once.
 */

import {
  AssertionError,
  type ByteReader,
  type Clock,
  limits,
  type Log,
  NetworkError,
} from "../../base/mod.ts";
import type { Request, RequestStream } from "../http/request.ts";
import { closing, type Response, type ResponseStream } from "../http/response.ts";
import type { Router } from "../http/router.ts";
import { Codec } from "./codec.ts";
import { Kind, type Mailbox, readJson, writeJson } from "./mailbox.ts";

export type ResponderOptions = {
  readonly router: Router;
  readonly clock: Clock;
  readonly log: Log;
};

type OpenStream = {
  readonly stream: ResponseStream;
  readonly trailers: Response["trailers"];
  /** The last call of `next`. */
  pulled: Promise<void> | null;
};

export class Responder {
  readonly #mailbox: Mailbox;
  readonly #options: ResponderOptions;
  readonly #codec = new Codec();
  readonly #streams = new Map<number, OpenStream>();
  /** Handlers that wait for bytes of their request. The thread answers each of them. */
  readonly #readers = new Map<number, (bytes: Uint8Array | null) => void>();

  constructor(mailbox: Mailbox, options: ResponderOptions) {
    this.#mailbox = mailbox;
    this.#options = options;
  }

  onMessage(kind: number, id: number, content: ByteReader): void {
    if (kind === Kind.next || kind === Kind.end) return this.#onStream(kind, id);
    if (kind === Kind.input) {
      const bytes = content.bytes();
      this.#readers.get(id)?.(bytes.length === 0 ? null : bytes.slice());
      return void this.#readers.delete(id);
    }
    const request = this.#codec.readRequest(content, () => this.#inputOf(id));
    if (kind === Kind.handle) return void this.#handle(id, request);
    const { router } = this.#options;
    if (kind === Kind.problem) return this.#respond(id, router.problem(request, readJson(content)));
    const refused = router.refuse(request);
    if (refused === null) return void this.#mailbox.add(Kind.accepted, id);
    router.counter.answered(refused.countedStatus ?? refused.status, 0);
    this.#respond(id, refused);
  }

  close(): void {
    for (const { stream } of this.#streams.values()) stream.end();
    for (const reader of this.#readers.values()) reader(null);
  }

  #inputOf(id: number): RequestStream {
    return {
      next: () => {
        this.#mailbox.add(Kind.read, id);
        return new Promise((resolve) => this.#readers.set(id, resolve));
      },
    };
  }

  async #handle(id: number, request: Request): Promise<void> {
    const { router, clock } = this.#options;
    const startMs = clock.now();
    // The thread skips `refuse` if the body came with the head. Its client gets the same response.
    const refused = request.body.length > 0 && !request.isHttp2 ? router.refuse(request) : null;
    const answer = refused === null ? router.handle(request) : closing(refused);
    const { counter } = router;
    const response = await answer;
    counter.answered(response.countedStatus ?? response.status, clock.now() - startMs);
    const { body } = response;
    const isLong = body instanceof Uint8Array && body.length > limits.threadBodyBytesMax;
    if (!isLong) return this.#respond(id, response);
    const longBody = { length: body.length, heldBytes: body.length, pieces: piecesOf(body) };
    this.#respond(id, { ...response, body: null, longBody });
  }

  #respond(id: number, response: Response): void {
    const stream = response.stream ?? response.longBody?.pieces;
    if (stream !== undefined) {
      this.#streams.set(id, { stream, trailers: response.trailers, pulled: null });
    }
    this.#codec.writeResponse(this.#mailbox.add(Kind.response, id), response);
  }

  #onStream(kind: number, id: number): void {
    const open = this.#streams.get(id);
    if (open === undefined) return; // its end is on the way to the thread
    if (kind === Kind.next) return void (open.pulled = this.#pull(id));
    open.stream.end();
    // Only the next call tells whether the response is complete. A backup that is not must break.
    void Promise.resolve(open.pulled).then(() => this.#pull(id, { isLast: true }));
  }

  async #pull(id: number, { isLast = false } = {}): Promise<void> {
    try {
      const bytes = await this.#streams.get(id)?.stream.next();
      if (!bytes) this.#finish(id);
      else if (isLast) this.#finish(id, { isBroken: true });
      else this.#mailbox.add(Kind.bytes, id).bytes(bytes);
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      if (!(error instanceof NetworkError)) {
        this.#options.log.error("response failed", { reason: String(error) });
      }
      this.#finish(id, { isBroken: true });
    }
  }

  #finish(id: number, { isBroken = false } = {}): void {
    const open = this.#streams.get(id);
    if (open === undefined) return;
    this.#streams.delete(id);
    writeJson(this.#mailbox.add(Kind.ended, id), isBroken ? null : open.trailers?.() ?? {});
    open.stream.end();
  }
}

function piecesOf(value: Uint8Array): ResponseStream {
  let at = 0;
  const take = () => at < value.length ? value.subarray(at, at += limits.threadPieceBytes) : null;
  return { next: () => Promise.resolve(take()), end: () => at = value.length };
}
