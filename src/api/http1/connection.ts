/**
 * One client connection: reads requests, calls the router, and writes the responses in the order of
 * the requests. If it begins with the preface of HTTP/2, `Http2Connection` takes over.
 *
 * Pipelined requests with safe methods, such as GET, are handled concurrently, and their responses
 * are sent in one write. Other requests are handled one at a time (RFC 9112, section 9.3.2).
 *
 * Invariants:
 * - at most one read and one write are outstanding; while a client does not read its responses, no
 *   more requests are read from it;
 * - whenever the connection waits for the client, there is a deadline, which `expire` checks;
 * - after a response that closes the connection, no further bytes are parsed as requests.
 */

import {
  type Account,
  AssertionError,
  type Connection,
  EMPTY,
  limits,
  MEMORY_COSTS,
  NetworkError,
} from "../../base/mod.ts";
import { Http2Connection, type Http2Handover } from "../http2/connection.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { accountOf, type Caller } from "../service/mod.ts";
import {
  admit,
  type ConnectionPlace,
  handleAdmitted,
  unknownSender,
  withdraw,
} from "../http/admission.ts";
import type { RequestSender, RoutedRequest, ServerContext } from "../http/context.ts";
import type { UnsentAnswer } from "../http/unsent_answers.ts";
import type { AnswerCounter } from "../http/counters.ts";
import type { HttpLimits } from "../http/limits.ts";
import { HangUpWatch } from "./hang_up_watch.ts";
import { RequestReader } from "./request_reader.ts";
import {
  type DeferredResponse,
  discardResponse,
  heldBytesOf,
  problemResponse,
  type Response,
  type ResponseStream,
  withConnectionClose,
} from "../http/response.ts";
import { type Framing, ResponseWriter } from "./response_writer.ts";

type Phase = "idle" | "head" | "body" | "serving" | "writing" | "lingering" | "closed";

type Pending = {
  answer: Response | Promise<Response>;
  readonly counter: AnswerCounter;
  readonly headOnly: boolean;
  readonly keepAlive: boolean;
  readonly minorVersion: number;
  /** The bytes that the response counts as unsent; undefined until it is known. */
  heldBytes: number | undefined;
};

const SENT: Response = { status: 200, headers: {}, body: null };
const SAFE_METHODS = ["GET", "HEAD", "OPTIONS"];
/** Longer bodies are not copied into the buffer with the headers, but written on their own. */
const COPIED_BYTES_MAX = 16 * 1024;
/** A scratch buffer for reading bytes that are thrown away. */
const DISCARDED = new Uint8Array(16 * 1024);

/** A single shorter response is not counted as unsent, because the socket nearly always takes it. */
const COUNTED_BYTES_MIN = 4 * 1024;
/** The memory that a pipelined response takes besides its body. */
const RESPONSE_BYTES = 512;
const STALL_MS = 100;
/** The bytes of a stalled write are also in the buffers of the runtime. */
const BUFFER_COPIES = 2;

export class ServerConnection implements UnsentAnswer {
  readonly #connection: Connection;
  readonly #read: Connection["read"];
  readonly #context: ServerContext;
  readonly #reader: RequestReader;
  readonly #writer: ResponseWriter;
  /** Requests whose responses are not written completely. */
  #pending: Pending[] = [];
  /** The phase selects the timeout. It starts as "head", whose timeout is shorter than "idle". */
  #phase: Phase = "head";
  #phaseStartMs: number;
  /** True once the connection's last response is written. Further input is discarded. */
  #ending = false;
  /** The streamed response body that is being sent, such as a watch, or a deferred response. */
  #stream: Pick<ResponseStream, "end" | "heldBytes"> | null = null;
  #http2: Http2Connection | null = null;
  readonly #place: ConnectionPlace;
  /** The sender of the latest request. */
  #sender: RequestSender;
  /** The request whose body is being read. */
  #incomplete: RoutedRequest | null = null;
  /** The latest caller with a name, for which the connection is counted. */
  #lastCaller: Caller;
  /** The bytes of the pending responses, and of the piece of a stream that is being written. */
  #pendingBytes = 0;
  #pieceBytes = 0;
  /** The length of the last batch of responses, and what it counts while its write is stalled. */
  #batchBytes = 0;
  #stalledBytes = 0;
  #closesAfterResponse = false;
  #closeAt = Infinity;

  constructor(connection: Connection, context: ServerContext, place: ConnectionPlace) {
    this.#place = place;
    this.#sender = unknownSender(place.anonymous);
    this.#lastCaller = place.anonymous;
    this.#connection = connection;
    this.#read = context.reads.pace(connection, this);
    this.#context = context;
    this.#writer = new ResponseWriter(context.date);
    this.#reader = new RequestReader(context.requests, context.memory, connection);
    this.#reader.anonymous = place.anonymous;
    this.#phaseStartMs = context.clock.now();
  }

  get account(): Account {
    return this.#http2 === null ? this.#sender.account : this.#http2.account;
  }

  /** Unlike `account`, this stays the same after a request without credentials. */
  get owner(): Account {
    return this.#http2?.account ?? accountOf(this.#lastCaller);
  }

  /** The memory that no pool counts, and that closing the connection would free. */
  get memoryBytes(): number {
    if (this.#phase === "closed" || this.#closeAt < Infinity) return 0;
    const ownBytes = this.#http2?.memoryBytes ??
      MEMORY_COSTS.http1Connection + this.#reader.bufferBytes + this.#writer.bufferBytes +
        this.#pending.length * MEMORY_COSTS.stream;
    return ownBytes + (this.#connection.bufferBytes ?? 0);
  }

  /** Whether the connection is closed, or takes no more requests. */
  get isEnding(): boolean {
    return this.#over || this.#http2?.isEnding === true;
  }

  /** Whether no request is in progress, and no byte of the next one has arrived. */
  get idle(): boolean {
    if (this.#http2 !== null) return this.#http2.idle;
    return (this.#phase === "idle" || this.#phase === "head") && !this.#reader.midRequest;
  }

  /** Serves until the connection ends. */
  run(): Promise<void> {
    return this.#guard(() => this.#serve());
  }

  /** Sends `response` without waiting for a request, and ends the connection. */
  dismiss(response: Response): Promise<void> {
    return this.#guard(() =>
      this.#connection.alpn === "h2"
        ? this.#serveHttp2({ first: EMPTY, refused: response })
        : this.#sendLast(response)
    );
  }

  /** Like `dismiss`, for a running connection that has not sent a request. */
  refuse(response: Response): void {
    if (this.#http2 !== null) this.#http2.refuse(response);
    else if (this.#connection.alpn === "h2") this.close();
    else if (!this.#over) this.#sendLast(response).catch(() => this.close());
  }

  callers(): Caller[] {
    return this.#http2?.callers() ?? [this.#lastCaller];
  }

  /** Ends the connection, or its streams, if the credentials of their callers have ended. */
  dropCallers(hasEnded: (caller: Caller) => boolean): void {
    if (this.#http2 !== null) return this.#http2.dropCallers(hasEnded);
    if (!hasEnded(this.#lastCaller)) return;
    // A running write still gets its answer, and so does a later request without that token.
    const isOwed = this.#sender.caller === this.#lastCaller
      ? this.#phase === "serving" && this.#stream === null
      : !this.idle;
    if (isOwed) this.#closesAfterResponse = true;
    else this.close();
  }

  /** Closes the connection, but gives running requests a short time to be answered. */
  closeSoon(): void {
    if (this.idle || this.#stream !== null) return this.close();
    this.#closeAt = this.#context.clock.now() + this.#context.limits.lingerTimeoutMs;
    this.#closesAfterResponse = true;
    this.#http2?.drain();
  }

  drop(): void {
    this.close();
  }

  /** Ends the streams that are being sent, because the node stops serving. */
  endStream(): void {
    this.#stream?.end();
    this.#http2?.drain();
  }

  close(): void {
    if (this.#phase === "closed") return;
    this.#phase = "closed";
    this.#context.answers.count(this, 0);
    this.#http2?.close();
    this.endStream();
    this.#reader.close();
    this.#writer.close();
    this.#connection.close();
  }

  /** Ends the connection if the current phase has taken too long. */
  expire(nowMs: number): void {
    if (nowMs >= this.#closeAt) return this.close();
    // Buffers are counted only here, because most are written long before the next check.
    const writingSince = this.#http2?.sender.writingSince ??
      (this.#phase === "writing" ? this.#phaseStartMs : Infinity);
    const bufferedBytes = this.#http2?.sender.bufferedBytes ?? this.#batchBytes;
    this.#stalledBytes = nowMs - writingSince >= STALL_MS ? BUFFER_COPIES * bufferedBytes : 0;
    this.#countUnsent();
    // A client is not to blame while the node produces its answer.
    if (writingSince === Infinity) this.#context.answers.noteProgress(this);
    if (this.#http2 !== null) return this.#http2.expire(nowMs);
    const { limits, counters } = this.#context;
    const timeoutMs = phaseTimeoutMs(this.#phase, limits);
    if (nowMs - this.#phaseStartMs < timeoutMs) return;
    if (this.#phase !== "idle" && this.#phase !== "lingering") counters.timeouts++;
    const unfinished = (this.#phase === "head" || this.#phase === "body") &&
      this.#reader.midRequest;
    if (!unfinished) return this.close();
    // The client is told of the timeout. It then closes its side, which ends the read in `#serve`.
    const detail = `The ${this.#phase} of the request took more than ${timeoutMs} ms.`;
    this.#sendLast(problemResponse(refusal("requestTimeout", detail))).catch(() => this.close());
  }

  async #guard(work: () => Promise<void>): Promise<void> {
    try {
      await work();
      if (this.#ending) await this.#linger();
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      if (!(error instanceof NetworkError)) {
        this.#context.log.error("connection failed", { reason: String(error) });
      }
    } finally {
      this.close();
      for (const { answer } of this.#pending) void Promise.resolve(answer).then(discardResponse);
    }
  }

  async #serve(): Promise<void> {
    while (!this.#over) {
      switch (this.#reader.next()) {
        case "more":
          if (this.#pending.length > 0) await this.#flush();
          else if (!await this.#fill()) return;
          break;
        case "head": {
          const routed = this.#incomplete = this.#context.router.route(this.#reader);
          const refused = this.#identify(routed) ?? routed.checkHead();
          if (refused === null && !this.#reader.awaitsContinue) {
            this.#reader.acceptBody(this.#sender);
          } else await this.#decide(routed, refused);
          break;
        }
        case "request": {
          const routed = this.#incomplete ?? this.#context.router.route(this.#reader);
          const refused = this.#incomplete === null ? this.#identify(routed) : null;
          this.#incomplete = null;
          const flushed = refused === null ? this.#dispatch(routed) : this.#decide(routed, refused);
          if (flushed !== null) await flushed;
          break;
        }
        case "error": {
          const first = this.#reader.http2Bytes;
          if (first !== null) return await this.#serveHttp2({ first, refused: null });
          this.#context.counters.malformed++;
          await this.#flush();
          if (this.#over) break;
          await this.#sendLast(problemResponse(this.#reader.error as HttpError));
          break;
        }
      }
    }
  }

  /** Finds the sender of a new request. Returns a refusal if it may not have this connection. */
  #identify(routed: RoutedRequest): Response | null {
    this.#sender = routed.identify?.() ?? this.#sender;
    if (this.#sender.caller.name !== null) this.#lastCaller = this.#sender.caller;
    const noRoom = this.#place.claim(this.#sender);
    return noRoom && routed.problem(noRoom);
  }

  #serveHttp2(start: Omit<Http2Handover, "place">): Promise<void> {
    this.#http2 = new Http2Connection(this.#connection, this.#context, {
      ...start,
      place: this.#place,
    });
    return this.#http2.run();
  }

  get #over(): boolean {
    return this.#ending || this.#phase === "closed";
  }

  /** Reads more bytes. Returns false if the client has closed its side or the connection ended. */
  async #fill(): Promise<boolean> {
    const reader = this.#reader;
    if (reader.inBody) this.#enter("body");
    else if (reader.midRequest) this.#enter("head");
    else if (this.#phase !== "head") this.#enter("idle");
    const count = await this.#read(reader.space());
    if (count === null || this.#over) return false;
    reader.received(count);
    return true;
  }

  /** Sends `refused` if it is set. Otherwise accepts the body, with `100 Continue` if asked. */
  async #decide(routed: RoutedRequest, refused: Response | null): Promise<void> {
    const reader = this.#reader;
    if (refused !== null) {
      this.#push(routed, withConnectionClose(refused));
      return await this.#flush();
    }
    if (reader.awaitsContinue) {
      await this.#flush();
      if (this.#over) return;
      this.#writer.writeContinue();
      await this.#send();
    }
    reader.acceptBody(this.#sender);
  }

  /** Starts handling a request. If a promise is returned, the next request must wait for it. */
  #dispatch(routed: RoutedRequest): Promise<void> | null {
    const safe = SAFE_METHODS.includes(this.#reader.method);
    if (!safe && this.#pending.length > 0) return this.#dispatchAfterFlush(routed);
    const admitted = admit(this.#context, routed, this.#sender);
    if (admitted !== null) return this.#dispatchWhen(routed, admitted);
    this.#handle(routed, null);
    const mayGoOn = safe && this.#pending.length < this.#context.limits.pipelinedRequestsMax;
    return mayGoOn ? null : this.#flush();
  }

  async #dispatchAfterFlush(routed: RoutedRequest): Promise<void> {
    await this.#flush();
    if (!this.#over) await this.#dispatch(routed);
  }

  async #dispatchWhen(routed: RoutedRequest, admitted: Promise<HttpError | null>): Promise<void> {
    this.#enter("serving");
    const refused = await admitted;
    if (this.#over) return refused === null ? withdraw(this.#context, this.#sender) : undefined;
    this.#handle(routed, refused);
    await this.#flush();
  }

  #handle(routed: RoutedRequest, refused: HttpError | null): void {
    const answer = refused === null
      ? handleAdmitted(this.#context, routed, this.#sender)
      : routed.problem(refused);
    this.#push(routed, answer);
    this.#reader.finish();
  }

  #push({ counter }: RoutedRequest, answer: Response | Promise<Response>): void {
    const { method, keepAlive, minorVersion } = this.#reader;
    const headOnly = method === "HEAD";
    const pending = { answer, counter, headOnly, keepAlive, minorVersion, heldBytes: undefined };
    // A pipelined response takes memory while those before it are being written.
    if (this.#pending.push(pending) === 1) return;
    if (answer instanceof Promise) {
      answer.then((response) => this.#hold(pending, response), () => {});
    } else this.#hold(pending, answer);
  }

  #hold(pending: Pending, response: Response): void {
    if (pending.heldBytes !== undefined) return;
    const bytes = response.stream === undefined ? heldBytesOf(response) : 0;
    const isCounted = bytes >= COUNTED_BYTES_MIN || this.#pending.length > 1;
    pending.heldBytes = isCounted ? RESPONSE_BYTES + bytes : 0;
    if (isCounted) this.#countUnsent(pending.heldBytes);
  }

  /** Lets go of a written response, because the rest of the pipeline may wait for long. */
  #forget(pending: Pending): void {
    pending.answer = SENT;
    if (!pending.heldBytes) return;
    this.#countUnsent(-pending.heldBytes);
    this.#context.answers.noteProgress(this);
  }

  #countUnsent(moreBytes = 0): void {
    this.#pendingBytes += moreBytes;
    if (this.#phase === "closed") return;
    const streamBytes = this.#pieceBytes + (this.#stream?.heldBytes?.() ?? 0);
    this.#context.answers.count(this, this.#pendingBytes + streamBytes + this.#stalledBytes);
  }

  /** Waits for the pending responses and writes them. */
  async #flush(): Promise<void> {
    const pending = this.#pending;
    if (pending.length === 0) return;
    this.#enter("serving");
    const startMs = this.#phaseStartMs;
    let answeredMs = startMs;
    for (let i = 0; i < pending.length; i++) {
      this.#enter("serving");
      const { answer, counter, headOnly, keepAlive, minorVersion } = pending[i] as Pending;
      const response = answer instanceof Promise ? await answer : answer;
      answeredMs = this.#context.clock.now();
      counter.answered(response.countedStatus ?? response.status, answeredMs - startMs);
      this.#hold(pending[i] as Pending, response);
      if (response.isWithheld) return await this.#hangUp();
      const last = i === pending.length - 1 &&
        (this.#context.draining || this.#closesAfterResponse);
      const close = response.close === true || !keepAlive || last;
      if (response.deferred !== undefined || response.stream !== undefined) {
        const isKept = response.keepsConnection === true && !close && minorVersion > 0 &&
          i === pending.length - 1 && !this.#reader.midRequest;
        const connection = isKept ? null : "close";
        return await this.#sendLong(response, { headOnly, connection, chunked: minorVersion > 0 });
      }
      const connection = close ? "close" : minorVersion === 0 ? "keep-alive" : null;
      const sent = this.#write(response, { headOnly, connection });
      if (sent !== null) await sent;
      if (close) return await this.#hangUp();
      this.#forget(pending[i] as Pending);
    }
    this.#pending = [];
    this.#enter("writing", answeredMs);
    await this.#send();
    this.#reader.release();
    if (this.#closesAfterResponse && !this.#reader.midRequest) await this.#hangUp();
  }

  /** Sends a streamed or deferred response, which ends early if the client leaves. */
  async #sendLong(response: Response, framing: Required<Framing>): Promise<void> {
    const { stream, deferred } = response;
    const { headOnly, connection, chunked } = framing;
    const source = this.#stream = stream ?? deferred as DeferredResponse;
    const isSentAway = this.#context.draining && !this.#sender.mayStay;
    if (headOnly || this.#over || isSentAway) source.end();
    const client = new HangUpWatch(this.#read, () => source.end());
    if ("response" in source) await this.#write(await source.response, { headOnly, connection });
    else {
      this.#writer.writeHead(response, framing);
      await this.#send();
      while (await this.#sendNextPiece(source, chunked)) this.#enter("serving");
      if (chunked && !headOnly) this.#writer.writeChunk(EMPTY);
    }
    const isKept = connection === null && !this.#closesAfterResponse && client.expectRequest();
    await this.#send();
    if (isKept) return await this.#awaitRequest(client);
    await this.#connection.closeWrite();
    await client.next;
    this.close();
  }

  /** Returns to reading requests after a long response. `client` has begun the first read. */
  async #awaitRequest(client: HangUpWatch): Promise<void> {
    this.#stream?.end();
    this.#stream = null;
    for (const pending of this.#pending.splice(0).slice(-1)) this.#forget(pending);
    this.#reader.release();
    this.#enter("idle");
    const bytes = await client.next;
    if (bytes === null || this.#over) return this.close();
    this.#reader.space().set(bytes);
    this.#reader.received(bytes.length);
  }

  /**
   * Returns false at the end of the stream. In a loop, a variable would keep the last piece in memory
   * for as long as the stream is quiet.
   */
  async #sendNextPiece(stream: ResponseStream, chunked: boolean): Promise<boolean> {
    const next = stream.next();
    // A watch lets go of its last events only when it waits for the next ones.
    if (stream.heldBytes?.()) void this.#context.clock.yield().then(() => this.#countUnsent());
    const bytes = await next;
    if (bytes === null) return false;
    const isCounted = bytes.length >= COUNTED_BYTES_MIN;
    if (isCounted) this.#countPiece(bytes.length);
    await (chunked ? this.#sendChunk(bytes) : this.#sendWith(bytes));
    if (isCounted) this.#countPiece(0);
    return true;
  }

  #countPiece(bytes: number): void {
    this.#pieceBytes = bytes;
    this.#countUnsent();
  }

  async #sendChunk(bytes: Uint8Array): Promise<void> {
    if (bytes.length <= COPIED_BYTES_MAX) {
      this.#writer.writeChunk(bytes);
      return await this.#send();
    }
    this.#writer.beginChunk(bytes.length);
    await this.#sendWith(bytes);
    // Some clients pass a chunk on only when they have its line end.
    this.#writer.endChunk();
    await this.#send();
  }

  /** Buffers a response, and sends the buffered responses if they have become large. */
  #write(response: Response, framing: Framing): Promise<void> | null {
    const { body, longBody } = response;
    if (longBody !== undefined) {
      this.#writer.writeHead(response, framing);
      if (framing.headOnly) discardResponse(response);
      return this.#sendPieces(longBody.pieces);
    }
    if (body instanceof Uint8Array && body.length > COPIED_BYTES_MAX && !framing.headOnly) {
      this.#writer.writeHead(response, framing);
      return this.#sendWith(body);
    }
    this.#writer.write(response, framing);
    return this.#writer.length < this.#context.limits.responseBatchBytes ? null : this.#send();
  }

  async #sendPieces(pieces: ResponseStream): Promise<void> {
    await this.#send();
    for (let bytes = await pieces.next(); bytes !== null; bytes = await pieces.next()) {
      await this.#writeInParts(bytes);
    }
  }

  async #sendWith(body: Uint8Array): Promise<void> {
    await this.#send();
    this.#enter("writing");
    await this.#writeInParts(body);
  }

  /** A long body is written in parts, so that a slow client can be told from one that has stopped. */
  async #writeInParts(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length; at += limits.turnBytesMax) {
      await this.#connection.write(bytes.subarray(at, at + limits.turnBytesMax));
      this.#context.answers.noteProgress(this);
    }
  }

  /**
   * Sends the buffered responses. Nothing may be written to `#writer` until the promise settles.
   */
  #send(): Promise<void> {
    this.#enter("writing");
    this.#batchBytes = this.#writer.length;
    return this.#connection.write(this.#writer.take());
  }

  /** Writes the last response of this connection. */
  async #sendLast(response: Response): Promise<void> {
    this.#writer.write(response, { headOnly: this.#reader.method === "HEAD", connection: "close" });
    await this.#hangUp();
  }

  /**
   * Sends the buffered responses and closes the sending side only. Closing the whole socket while
   * it has unread bytes would reset the connection, and the client might lose the response.
   */
  async #hangUp(): Promise<void> {
    this.#ending = true;
    await this.#send();
    this.#enter("lingering");
    await this.#connection.closeWrite();
  }

  /**
   * Discards what the client sends until it closes its side, or until `expire` ends the connection.
   */
  async #linger(): Promise<void> {
    while (this.#phase !== "closed") {
      if (await this.#read(DISCARDED) === null) return;
    }
  }

  /** Pass `nowMs` if it is known, because reading the clock costs a call into the runtime. */
  #enter(phase: Phase, nowMs?: number): void {
    if (this.#phase === phase || this.#phase === "closed") return;
    this.#phase = phase;
    this.#phaseStartMs = nowMs ?? this.#context.clock.now();
  }
}

/** The timeout of each phase. Serving has no timeout, because the service has its own deadlines. */
function phaseTimeoutMs(phase: Phase, limits: HttpLimits): number {
  switch (phase) {
    case "idle":
      return limits.idleTimeoutMs;
    case "head":
      return limits.headerTimeoutMs;
    case "body":
    case "writing":
      return limits.bodyTimeoutMs;
    case "lingering":
      return limits.lingerTimeoutMs;
    case "serving":
    case "closed":
      return Infinity;
  }
}
