/** In a client thread: passes requests to the router of the main thread, where `Responder` takes them. */

import { type ByteReader, EMPTY, limits, NetworkError } from "../../base/mod.ts";
import type { Routing } from "../http/context.ts";
import type { HttpError } from "../http/errors.ts";
import type { ArrivingRequest, RequestStream } from "../http/request.ts";
import { problemResponse, type Response } from "../http/response.ts";
import { Codec, type RemoteStream } from "./codec.ts";
import { Kind, type Mailbox, readJson, writeJson } from "./mailbox.ts";

export class RemoteRouter implements Routing {
  /** The main thread counts the responses. */
  readonly counter = { answered: () => {} };
  readonly #mailbox: Mailbox;
  readonly #codec = new Codec();
  readonly #waiting = new Map<number, (response: Response | null) => void>();
  /** A stream has the id of its request. */
  readonly #streams = new Map<number, PulledStream>();
  /** Of the duplex requests whose responses have not ended. */
  readonly #inputs = new Map<number, RequestStream>();
  readonly #isUsed = (id: number): boolean => this.#waiting.has(id) || this.#streams.has(id);
  #questions = 0;

  constructor(mailbox: Mailbox) {
    this.#mailbox = mailbox;
  }

  /** If the body has arrived already, an early refusal would save nothing. */
  refuse(request: ArrivingRequest): Promise<Response | null> | null {
    const ask = () => request.hasArrived ? null : this.#askIfFew(Kind.refuse, request);
    // The frames with the body usually follow in the same read.
    return request.isHttp2 ? Promise.resolve().then(ask) : ask();
  }

  async problem(request: ArrivingRequest, error: HttpError): Promise<Response> {
    return await this.#askIfFew(Kind.problem, request, error) ?? problemResponse(error);
  }

  handle(request: ArrivingRequest): Promise<Response> {
    return this.#ask(Kind.handle, request) as Promise<Response>;
  }

  onMessage(kind: number, id: number, content: ByteReader): void {
    if (kind === Kind.read) return void this.#read(id);
    if (kind === Kind.bytes) {
      return (this.#streams.get(id) as PulledStream).arrived(content.bytes());
    }
    if (kind === Kind.ended) {
      (this.#streams.get(id) as PulledStream).ended(readJson(content));
      this.#inputs.delete(id);
      return void this.#streams.delete(id);
    }
    const response = kind === Kind.accepted
      ? null
      : this.#codec.readResponse(content, () => this.#openStream(id));
    this.#waiting.get(id)?.(response);
    this.#waiting.delete(id);
    if (!this.#streams.has(id)) this.#inputs.delete(id);
  }

  async #read(id: number): Promise<void> {
    const bytes = await this.#inputs.get(id)?.next();
    this.#mailbox.add(Kind.input, id).bytes(bytes ?? EMPTY);
  }

  /** A client could cause any number of these questions, by resetting its HTTP/2 streams. */
  #askIfFew(
    kind: number,
    request: ArrivingRequest,
    error?: HttpError,
  ): Promise<Response | null> | null {
    if (this.#questions >= limits.threadQuestionsMax) return null;
    this.#questions++;
    return this.#ask(kind, request, error).finally(() => this.#questions--);
  }

  #ask(kind: number, request: ArrivingRequest, error?: HttpError): Promise<Response | null> {
    const id = this.#mailbox.newId(this.#isUsed);
    const writer = this.#mailbox.add(kind, id);
    this.#codec.writeRequest(writer, request);
    if (kind === Kind.handle && request.input) this.#inputs.set(id, request.input);
    if (error !== undefined) writeJson(writer, error);
    return new Promise((resolve) => this.#waiting.set(id, resolve));
  }

  #openStream(id: number): RemoteStream {
    const stream = new PulledStream((kind) => this.#mailbox.add(kind, id));
    this.#streams.set(id, stream);
    return stream;
  }
}

/** Asks for one piece at a time, so that nothing piles up for a client that does not read. */
class PulledStream implements RemoteStream {
  trailers: Response["headers"] = {};
  readonly #send: (kind: number) => void;
  #state: "open" | "ending" | "ended" | "broken" = "open";
  #reader: PromiseWithResolvers<Uint8Array | null> | null = null;

  constructor(send: (kind: number) => void) {
    this.#send = send;
  }

  next(): Promise<Uint8Array | null> {
    if (this.#state === "broken") return Promise.reject(broken());
    if (this.#state === "ended") return Promise.resolve(null);
    if (this.#state === "open") this.#send(Kind.next);
    this.#reader = Promise.withResolvers();
    return this.#reader.promise;
  }

  end(): void {
    if (this.#state !== "open") return;
    this.#state = "ending";
    this.#send(Kind.end);
  }

  arrived(bytes: Uint8Array): void {
    this.#reader?.resolve(bytes);
    this.#reader = null;
  }

  ended(trailers: Response["headers"] | null): void {
    this.#state = trailers === null ? "broken" : "ended";
    if (trailers === null) return this.#reader?.reject(broken());
    this.trailers = trailers;
    this.#reader?.resolve(null);
  }
}

function broken(): NetworkError {
  return new NetworkError("reset", "the response is not complete");
}
