/**
 * One request and its response.
 *
 * Invariants:
 * - a handler keeps its concurrency slot and its body's memory until it has answered, even after a
 *   reset. Otherwise a client could start any amount of work by resetting its streams;
 * - whenever the stream waits for the client, there is a deadline, which `expire` checks. A duplex
 *   stream, whose handler reads the request while it answers, may wait for requests without one;
 * - a malformed request reaches no handler. Its response says why, and ends with PROTOCOL_ERROR in
 *   place of END_STREAM (RFC 9113, section 8.1.1);
 * - a gRPC write that was handled is never reset, because clients would send it again.
 */

import { type Account, AssertionError, EMPTY, latin1Bytes, NetworkError } from "../../base/mod.ts";
import { BodyBuffer } from "../http/body_buffer.ts";
import { admit, handleAdmitted, withdraw } from "../http/admission.ts";
import type { RequestSender, RoutedRequest, ServerContext } from "../http/context.ts";
import type { UnsentAnswer } from "../http/unsent_answers.ts";
import { type HttpError, refusal } from "../http/errors.ts";
import { ETCD_GO_CLIENT_RETRY_MESSAGE, isFromGoClient } from "../http/go_client.ts";
import { UNKNOWN_BODY_LENGTH } from "../http/request.ts";
import type { CallCounts } from "../http/counters.ts";
import {
  type DeferredResponse,
  discardResponse,
  type Response,
  type ResponseStream,
} from "../http/response.ts";
import type { Frame } from "./frame_reader.ts";
import { Code, Flag, FrameType, WINDOW_DEFAULT } from "./frames.ts";
import type { Field } from "./hpack_tables.ts";
import { DuplexInput } from "./input.ts";
import { checkTrailers, type Http2Request, malformed } from "./request.ts";
import type { Sender, SendingStream } from "./sender.ts";
import type { ConcurrencyLimit } from "./concurrency_limit.ts";
import type { UploadScheduler } from "./uploads.ts";

/** What the streams of a connection share. */
export interface StreamConnectionContext {
  readonly context: ServerContext;
  readonly sender: Sender;
  /** Limits how many streams of the connection run their handlers at a time. */
  readonly handlers: ConcurrencyLimit<Stream>;
  readonly uploads: UploadScheduler;
  readonly initialWindow: number;
  /** Yields to the event loop, so that other connections are served. */
  pause(): Promise<void>;
  closed(stream: Stream): void;
  /** Refuses the requests that wait for a handler. */
  turnAwayWaiting(): void;
}

const CONTINUE: Response = { status: 100, headers: {}, body: null };
const GRPC_CANCELLED = 1;
const LONG_BYTES = 64 * 1024;
/** Longer header fields count like a body, because there may be tens of thousands of streams. */
const UNCOUNTED_HEAD_BYTES_MAX = 2 * 1024;
const WRONG_LENGTH = malformed("The body differs from Content-Length.");
const ENDLESS_TRAILERS = malformed("A second header block must end the request.");

/**
 * The response that makes etcd's Go client retry a refused call on another node. It would not retry
 * a write after an HTTP 503, or after a second REFUSED_STREAM.
 */
export const ETCD_GO_CLIENT_RETRY_RESPONSE: Response = {
  status: 200,
  headers: {
    "content-type": "application/grpc",
    "grpc-status": "14",
    "grpc-message": ETCD_GO_CLIENT_RETRY_MESSAGE,
    "keva-effect": "none",
  },
  body: null,
};
/**
 * The trailers that abort the response to a gRPC write. No client retries after DATA_LOSS, and flow
 * control cannot hold trailers back.
 */
const RESPONSE_LOST = {
  "grpc-status": "15",
  "grpc-message": "keva: The response was given up. The write may have happened.",
  "keva-effect": "unknown",
};

export class Stream implements SendingStream, UnsentAnswer {
  readonly id: number;
  sendWindow: number;
  unsent: Uint8Array = EMPTY;
  endsWithData = false;
  /** The bytes that this stream counts towards the server's limit on unsent responses. */
  countedBytes = 0;
  /** Whether the stream counts towards the server's limit on streams. */
  isCounted = false;
  readonly from: RequestSender;
  readonly #owner: StreamConnectionContext;
  readonly #request: Http2Request;
  readonly #routed: RoutedRequest;
  #phase: "body" | "serving" | "responding" | "lingering" | "closed" = "body";
  #isRequestComplete = false;
  #isHandling = false;
  #isMalformed = false;
  #receiveWindow = WINDOW_DEFAULT;
  #receivedBytes = 0;
  /** The bytes that the header fields count towards the memory for bodies. */
  #headBytes = 0;
  /** When body bytes last arrived, and how many had been received by then. */
  #silentSince = Infinity;
  #silentBytes = 0;
  #body: BodyBuffer | null = null;
  /** The incoming bytes of a duplex stream, which has no `#body`. */
  #input: DuplexInput | null = null;
  #response: Response | null = null;
  /** When the wait for the client began, and the count of received or unsent bytes at that time. */
  #waitingSince = Infinity;
  #waitingBytes = 0;
  /** The length of the buffer of which `unsent` is the rest. */
  #sendingBytes = 0;
  /** The counts of the gRPC method, once a call has its response, and the status in its trailers. */
  #calls: CallCounts | undefined;
  #grpcStatus: string | undefined;
  /** At the last check: the length of `unsent`, and the frames that the connection had sent. */
  #checkedBytes = 0;
  #checkedFrames = 0;

  constructor(
    id: number,
    { request, routed, from }: {
      request: Http2Request;
      routed: RoutedRequest;
      from: RequestSender;
    },
    owner: StreamConnectionContext,
  ) {
    this.id = id;
    this.from = from;
    this.#request = request;
    this.#routed = routed;
    this.#owner = owner;
    this.sendWindow = owner.initialWindow;
  }

  /** Starts the request. `refused` is the response to send if the whole connection is refused. */
  begin(isComplete: boolean, refused: Response | null): void {
    const request = this.#request;
    this.#isRequestComplete = isComplete;
    if (refused !== null) return this.#respond(refused);
    if (request.error !== null) return this.#refuse(request.error);
    const { headBytes } = request;
    if (headBytes > UNCOUNTED_HEAD_BYTES_MAX) {
      const noRoom = this.#owner.context.memory.reserve(this.from, headBytes);
      if (noRoom !== null) return this.#fail(noRoom);
      this.#headBytes = headBytes;
    }
    if (request.isDuplex) return this.#beginDuplex();
    if (isComplete) return this.#complete();
    this.#awaitBody();
  }

  get account(): Account {
    return this.from.account;
  }

  /** Whether the request waits for its handler's response, and not for the client. */
  get isServing(): boolean {
    return this.#phase === "serving";
  }

  /** Whether the node wants this client to continue on another one. */
  get isSentAway(): boolean {
    return this.#owner.context.draining && !this.from.mayStay;
  }

  get isDuplex(): boolean {
    return this.#input !== null;
  }

  #beginDuplex(): void {
    const { context: { memory }, sender, handlers } = this.#owner;
    this.#input = this.#request.input = new DuplexInput(memory, this.from, () => {
      if (this.#receiveWindow > WINDOW_DEFAULT / 2) return;
      sender.frames.windowUpdate(this.id, WINDOW_DEFAULT - this.#receiveWindow);
      this.#receiveWindow = WINDOW_DEFAULT;
    });
    if (this.#isRequestComplete) this.#input.end();
    this.#phase = "serving";
    handlers.enter(this);
  }

  /** Refuses the request before its body has arrived, or asks for the body. */
  #awaitBody(): void {
    const { context: { clock }, sender } = this.#owner;
    const refused = this.#routed.checkHead();
    if (refused !== null) {
      this.#routed.counter.answered(refused.countedStatus ?? refused.status, 0);
      return this.#respond(refused);
    }
    this.#waitingSince = clock.now();
    if (this.#request.header("expect") !== null) sender.head(this.id, CONTINUE, false);
  }

  receiveData({ flags, payload, length }: Frame): void {
    const isLast = (flags & Flag.endStream) !== 0;
    if (!this.#takesMore(isLast)) return;
    this.#receiveWindow -= length;
    if (this.#receiveWindow < 0) return this.reset(Code.flowControl);
    if (this.#input !== null) {
      if (this.#input.add(payload) !== null) this.giveUp(Code.enhanceYourCalm);
      else if (isLast) this.#input.end();
      return;
    }
    this.#receivedBytes += payload.length;
    if (this.#receivedBytes > (this.#request.bodyLength ?? Infinity)) {
      return this.#refuse(WRONG_LENGTH);
    }
    const { context: { memory }, uploads } = this.#owner;
    if (this.#body === null) {
      const { bodyBytesMax } = this.#request;
      this.#body = new BodyBuffer(memory);
      // The buffer is not sized by Content-Length, because many streams could claim long bodies.
      this.#body.start(
        isLast ? Math.min(payload.length, bodyBytesMax) : UNKNOWN_BODY_LENGTH,
        bodyBytesMax,
        this.from,
      );
    }
    const error = this.#body.append(payload, 0, payload.length);
    if (error !== null) this.#refuse(error);
    else if (isLast) this.#complete();
    else if (this.#receiveWindow < WINDOW_DEFAULT / 2) uploads.enter(this);
  }

  /** Handles the trailers that end a request. Their fields are validated, and then ignored. */
  receiveTrailers(fields: readonly Field[], isLast: boolean): void {
    if (!this.#takesMore(isLast)) return;
    const error = isLast ? checkTrailers(fields, this.#owner.context.requests) : ENDLESS_TRAILERS;
    if (this.#input !== null) return error === null ? this.#input.end() : this.reset(Code.protocol);
    if (error === null) this.#complete();
    else this.#refuse(error);
  }

  /**
   * Records that another frame of the request arrived, and returns whether its content is needed.
   */
  #takesMore(isLast: boolean): boolean {
    if (this.#isRequestComplete) this.reset(Code.streamClosed);
    else this.#isRequestComplete = isLast;
    if (this.#phase === "lingering" && isLast) this.close();
    const isAnswering = this.#phase === "serving" || this.#phase === "responding";
    return this.#phase === "body" || (this.#input !== null && isAnswering);
  }

  get silentSince(): number {
    return this.#phase === "body" ? this.#silentSince : Infinity;
  }

  allowLongBody(): void {
    if (this.#phase !== "body") return;
    this.#waitingSince = this.#silentSince = this.#owner.context.clock.now();
    this.#openWindow();
  }

  /** Opens the receive window past the body limit, so a too long body fails and does not hang. */
  #openWindow(): void {
    const more = 2 * this.#request.bodyBytesMax;
    this.#receiveWindow += more;
    this.#owner.sender.frames.windowUpdate(this.id, more);
  }

  async handle(): Promise<void> {
    const { context } = this.#owner;
    const { clock } = context;
    const startMs = clock.now();
    this.#isHandling = true;
    const admitted = admit(context, this.#routed, this.from);
    const refused = admitted && await admitted;
    if (this.#phase === "closed") {
      if (refused === null) withdraw(context, this.from);
      this.#isHandling = false;
      return this.#release();
    }
    const answer = refused === null
      ? handleAdmitted(context, this.#routed, this.from)
      : this.#routed.problem(refused);
    const { counter } = this.#routed;
    let response = await answer;
    counter.answered(response.countedStatus ?? response.status, clock.now() - startMs);
    if (response.deferred !== undefined) response = await this.#awaitDeferred(response);
    if (response.headers["content-type"] === "application/grpc") this.#countCall(counter.calls);
    this.#respond(response);
    // Yield after a long response, or handlers that never wait would all run in one event loop
    // turn.
    if ((response.body?.length ?? 0) > LONG_BYTES) await this.#owner.pause();
    this.#isHandling = false;
    // A long response keeps its handler slot until it is sent, so responses cannot pile up.
    const heldBytes = this.#isClosed ? 0 : response.longBody?.length ?? this.countedBytes;
    if (heldBytes <= LONG_BYTES || response.stream !== undefined) this.#release();
  }

  async #awaitDeferred(response: Response): Promise<Response> {
    const deferred = response.deferred as DeferredResponse;
    this.#response = response;
    this.#isHandling = false;
    this.#release();
    if (this.#isClosed || this.isSentAway) deferred.end();
    return await deferred.response;
  }

  #countCall(calls: CallCounts | undefined): void {
    if (calls === undefined || this.#isClosed) return;
    this.#calls = calls;
    calls.started++;
    calls.receivedBytes += this.#receivedBytes;
  }

  /** Whether the handler has run, so that a reset wastes no work. */
  get isAnswered(): boolean {
    return this.#response !== null;
  }

  get #isClosed(): boolean {
    return this.#phase === "closed";
  }

  /**
   * Frees memory. The connection stays open, or its client would not learn the outcome of its
   * pending writes.
   */
  drop(): void {
    this.#owner.turnAwayWaiting();
    this.giveUp(Code.enhanceYourCalm);
  }

  sent(): void {
    this.#waitingSince = Infinity;
    this.#sendingBytes = 0;
    const stream = this.#response?.stream ?? this.#response?.longBody?.pieces;
    if (stream === undefined) {
      this.#countUnsent(0);
      return this.#end();
    }
    void this.#pull(stream);
    if (this.countedBytes === 0) return;
    // The stream still holds what its next pieces are made of, or lets go of it in a moment.
    this.#owner.context.answers.noteProgress(this);
    void this.#owner.pause().then(() => this.#isClosed || this.#countSending());
  }

  /** Ends a response that would go on, such as a watch. */
  endResponse(): void {
    (this.#response?.stream ?? this.#response?.deferred)?.end();
  }

  expire(nowMs: number): void {
    const { context: { limits, counters }, uploads } = this.#owner;
    if (this.#phase === "lingering") {
      if (nowMs - this.#waitingSince >= limits.lingerTimeoutMs) this.reset(Code.none);
      return;
    }
    this.#noteProgress(nowMs);
    if (this.countedBytes > 0) this.#noteReading();
    if (this.#response?.stream?.heldBytes) this.#countSending();
    if (nowMs - this.#waitingSince < limits.bodyTimeoutMs || uploads.isWaiting(this)) return;
    counters.timeouts++;
    if (this.#phase !== "body") return this.giveUp(Code.cancel);
    const detail = `The body of the request took more than ${limits.bodyTimeoutMs} ms.`;
    this.#fail(refusal("requestTimeout", detail));
  }

  /** Restarts the timeout after every `LONG_BYTES`, so that a slow transfer is not cut off. */
  #noteProgress(nowMs: number): void {
    const bytes = this.#phase === "body" ? this.#receivedBytes : this.unsent.length;
    if (bytes > 0 && Math.abs(bytes - this.#waitingBytes) >= LONG_BYTES) {
      [this.#waitingSince, this.#waitingBytes] = [nowMs, bytes];
    }
    if (this.#receivedBytes > this.#silentBytes) {
      [this.#silentSince, this.#silentBytes] = [nowMs, this.#receivedBytes];
    }
  }

  /** Streams take turns, so one with an open window counts as read while its connection moves. */
  #noteReading(): void {
    const { context: { answers }, sender: { dataFrames } } = this.#owner;
    const isInTurn = this.unsent.length > 0 && this.sendWindow > 0 &&
      dataFrames !== this.#checkedFrames;
    const waitsForNode = this.unsent.length === 0;
    if (isInTurn || waitsForNode || this.unsent.length !== this.#checkedBytes) {
      answers.noteProgress(this);
    }
    [this.#checkedBytes, this.#checkedFrames] = [this.unsent.length, dataFrames];
  }

  /** Refuses a stream whose handler has not started, in a way that lets the client retry. */
  turnAway(): void {
    if (!isFromGoClient(this.#request)) return this.reset(Code.refusedStream);
    this.#owner.sender.head(this.id, ETCD_GO_CLIENT_RETRY_RESPONSE, true);
    this.close();
  }

  /**
   * Aborts an incomplete response by resetting the stream with `code`. Duplex streams get
   * INTERNAL_ERROR and etcd's Go client gets CANCEL instead, after which clients retry. A gRPC
   * write must not be retried, so it ends with error trailers and no reset.
   */
  giveUp(code: number): void {
    if (this.#phase === "closed") return;
    const { context: { requests }, sender } = this.#owner;
    if (this.isDuplex) return this.reset(Code.internal);
    if (!requests.paths?.writingMethods.has(this.#request.header(":path") ?? "")) {
      return this.reset(isFromGoClient(this.#request) ? Code.cancel : code);
    }
    sender.trailers(this.id, RESPONSE_LOST);
    this.close();
  }

  reset(code: number): void {
    if (this.#phase !== "closed") this.#owner.sender.frames.reset(this.id, code);
    this.close();
  }

  close(): void {
    if (this.#phase === "closed") return;
    this.#phase = "closed";
    this.#request.isCancelled = true;
    this.unsent = EMPTY;
    this.#owner.sender.cancel(this);
    this.#countUnsent(0);
    if (this.#headBytes > 0) this.#owner.context.memory.release(this.from, this.#headBytes);
    this.#input?.close();
    const ended = this.#calls?.ended;
    const code = Number(
      this.#grpcStatus ?? this.#response?.headers["grpc-status"] ?? GRPC_CANCELLED,
    );
    ended?.set(code, (ended.get(code) ?? 0) + 1);
    if (this.#response !== null) discardResponse(this.#response);
    this.#release();
    this.#owner.closed(this);
  }

  #complete(): void {
    const request = this.#request;
    request.body = this.#body?.take() ?? EMPTY;
    request.buffer = this.#body;
    if ((request.bodyLength ?? request.body.length) !== request.body.length) {
      return this.#refuse(WRONG_LENGTH);
    }
    this.#phase = "serving";
    this.#waitingSince = Infinity;
    this.#owner.handlers.enter(this);
  }

  #refuse(error: HttpError): void {
    this.#owner.context.counters.malformed++;
    this.#isMalformed = error.code === "malformedRequest";
    this.#fail(error);
  }

  #fail(error: HttpError): void {
    this.#respond(this.#routed.problem(error));
  }

  #respond(response: Response): void {
    if (response.status === 503 && isFromGoClient(this.#request)) {
      response = ETCD_GO_CLIENT_RETRY_RESPONSE;
    }
    const { body, longBody, stream, trailers } = response;
    if (this.#phase === "closed") return discardResponse(response);
    this.#phase = "responding";
    this.#waitingSince = Infinity;
    this.#response = response;
    this.#release();
    this.endsWithData = (stream ?? longBody ?? trailers) === undefined && !this.#isMalformed;
    const isLast = this.#request.method === "HEAD" || (this.endsWithData && !body?.length);
    this.#owner.sender.head(this.id, response, isLast && !this.#isMalformed);
    if (isLast) return this.#isMalformed ? this.reset(Code.protocol) : this.#finish();
    if (this.isSentAway) stream?.end();
    this.#send(typeof body === "string" ? latin1Bytes(body) : body ?? EMPTY);
  }

  #send(bytes: Uint8Array): void {
    if (bytes.length === 0) return this.sent();
    if (this.#calls) this.#calls.sentBytes += bytes.length;
    this.unsent = bytes;
    this.#owner.sender.data(this);
    if (this.unsent.length === 0) return;
    this.#waitingSince = this.#owner.context.clock.now();
    this.#waitingBytes = this.unsent.length;
    this.#sendingBytes = bytes.length;
    [this.#checkedBytes, this.#checkedFrames] = [this.unsent.length, this.#owner.sender.dataFrames];
    this.#countSending();
  }

  async #pull(stream: ResponseStream): Promise<void> {
    try {
      const bytes = await stream.next();
      if (this.#phase === "closed") return;
      if (bytes === null) this.#end();
      else this.#send(bytes);
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      if (!(error instanceof NetworkError)) {
        this.#owner.context.log.error("response failed", { reason: String(error) });
      }
      this.giveUp(Code.internal);
    }
  }

  #end(): void {
    if (this.#isMalformed) return this.reset(Code.protocol);
    const { sender } = this.#owner;
    const trailers = this.#response?.trailers?.();
    this.#grpcStatus = trailers?.["grpc-status"];
    if (trailers !== undefined) sender.trailers(this.id, trailers);
    else if (!this.endsWithData) {
      sender.frames.frame({ type: FrameType.data, flags: Flag.endStream, stream: this.id });
    }
    this.#finish();
  }

  /** Closes the stream once the rest of the request has arrived. An early reset breaks curl. */
  #finish(): void {
    if (this.#isRequestComplete) return this.close();
    this.#phase = "lingering";
    this.#input?.close();
    this.#openWindow(); // or a proxy would hold back other requests behind this one
    this.#waitingSince = this.#owner.context.clock.now();
  }

  #countSending(): void {
    const { longBody, stream } = this.#response ?? {};
    this.#countUnsent(longBody?.heldBytes() ?? this.#sendingBytes + (stream?.heldBytes?.() ?? 0));
  }

  #countUnsent(bytes: number): void {
    if (bytes === this.countedBytes) return;
    this.countedBytes = bytes;
    this.#owner.context.answers.count(this, bytes);
  }

  #release(): void {
    if (this.#isHandling) return;
    this.#body?.release();
    this.#body = this.#request.buffer = null;
    this.#request.body = EMPTY;
    this.#owner.uploads.leave(this);
    this.#owner.handlers.leave(this);
  }
}
