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
import type { Request } from "../http/request.ts";
import { closing, type Response, type ResponseStream } from "../http/response.ts";
import type { Router } from "../http/router.ts";
import { isKeyTarget } from "../http/target.ts";
import { Codec } from "./codec.ts";
import { Kind, type Mailbox, readJson, writeJson } from "./mailbox.ts";

export type ResponderOptions = {
  readonly router: Router;
  readonly clock: Clock;
  readonly log: Log;
};

type OpenStream = { readonly stream: ResponseStream; readonly trailers: Response["trailers"] };

export class Responder {
  readonly #mailbox: Mailbox;
  readonly #options: ResponderOptions;
  readonly #codec = new Codec();
  readonly #streams = new Map<number, OpenStream>();

  constructor(mailbox: Mailbox, options: ResponderOptions) {
    this.#mailbox = mailbox;
    this.#options = options;
  }

  onMessage(kind: number, id: number, content: ByteReader): void {
    if (kind === Kind.next) return void this.#pull(id);
    if (kind === Kind.end) return this.#cancel(id);
    const request = this.#codec.readRequest(content);
    if (kind === Kind.handle) return void this.#handle(id, request);
    const { router } = this.#options;
    if (kind === Kind.problem) return this.#respond(id, router.problem(request, readJson(content)));
    const refused = router.refuse(request);
    if (refused === null) return void this.#mailbox.add(Kind.accepted, id);
    router.counter.answered(refused.countedStatus ?? refused.status, 0);
    this.#respond(id, refused);
  }

  close(): void {
    for (const id of this.#streams.keys()) this.#cancel(id);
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
    const isLongValue = body instanceof Uint8Array && body.length > limits.threadValueBytesMax &&
      isKeyTarget(request.target);
    if (!isLongValue) return this.#respond(id, response);
    const longBody = { length: body.length, pieces: piecesOf(body) };
    this.#respond(id, { ...response, body: null, longBody });
  }

  #respond(id: number, response: Response): void {
    const stream = response.stream ?? response.longBody?.pieces;
    if (stream !== undefined) this.#streams.set(id, { stream, trailers: response.trailers });
    this.#codec.writeResponse(this.#mailbox.add(Kind.response, id), response);
  }

  async #pull(id: number): Promise<void> {
    try {
      const bytes = await this.#streams.get(id)?.stream.next();
      if (!bytes) this.#finish(id);
      else if (this.#streams.has(id)) this.#mailbox.add(Kind.bytes, id).bytes(bytes);
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      if (!(error instanceof NetworkError)) {
        this.#options.log.error("response failed", { reason: String(error) });
      }
      this.#finish(id, { isBroken: true });
    }
  }

  /** Ends the stream before its trailers are read, so that they say that it is incomplete. */
  #cancel(id: number): void {
    this.#streams.get(id)?.stream.end();
    this.#finish(id);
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
  return { next: () => Promise.resolve(take()), end: () => {} };
}
