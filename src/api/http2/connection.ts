/**
 * One HTTP/2 connection (RFC 9113): reads frames, opens streams, and ends with GOAWAY.
 *
 * Invariants:
 * - a stream above the number in the last GOAWAY is never handled, so its client may repeat it;
 * - every header block is decoded, also that of a refused stream, because later ones refer to it;
 * - while a client does not read, no more frames are read from it.
 *
 * HTTP/2 is implemented here because this runtime's `node:http2` has no working flow control, and
 * `Deno.serve` sends no trailers, which gRPC needs. Both versions of HTTP use the same router.
 */

import { type Account, type Connection, limits, MEMORY_COSTS, Renewal } from "../../base/mod.ts";
import { accountOf, type Caller } from "../service/mod.ts";
import { type ConnectionPlace, unknownSender } from "../http/admission.ts";
import type { ServerContext } from "../http/context.ts";
import { isFromGoClient } from "../http/go_client.ts";
import { problemResponse, type Response } from "../http/response.ts";
import { type Frame, FrameReader } from "./frame_reader.ts";
import {
  bigEndianU32At,
  Code,
  ConnectionError,
  Flag,
  FRAME_PAYLOAD_BYTES_MAX,
  FrameType,
  Setting,
  settingsIn,
  STREAM_ID_MAX,
  WINDOW_DEFAULT,
  WINDOW_MAX,
} from "./frames.ts";
import { HpackDecoder } from "./hpack.ts";
import type { Field } from "./hpack_tables.ts";
import { Http2Request } from "./request.ts";
import { Sender } from "./sender.ts";
import { ETCD_GO_CLIENT_RETRY_RESPONSE, Stream, type StreamConnectionContext } from "./stream.ts";
import { ConcurrencyLimit } from "./concurrency_limit.ts";
import { UploadScheduler } from "./uploads.ts";

/** The connection's flow-control window. It can be large, as body memory is limited separately. */
const RECEIVE_WINDOW = 16 * 1024 * 1024;
/** Each response frame lets the client send this many more control frames (pings and so on). */
const CONTROL_FRAMES_PER_ANSWER = 3;
/** A setting that changes the windows of this many streams counts as one more control frame. */
const STREAMS_PER_CONTROL_FRAME = 32;
/** Each frame counts as this many extra bytes towards the limit of work per event loop turn. */
const FRAME_WORK_BYTES = 256;

/** The payload of keep-alive pings, to tell their answers from that of the shutdown ping. */
const PROBE = new Uint8Array(8).fill(1);

export type Http2Handover = {
  /** The first bytes of the connection, which the HTTP/1.1 parser has read already. */
  readonly first: Uint8Array;
  /** The response to all requests, if the connection is refused. */
  readonly refused: Response | null;
  readonly place: ConnectionPlace;
};

export class Http2Connection implements StreamConnectionContext {
  readonly context: ServerContext;
  readonly sender: Sender;
  readonly handlers: ConcurrencyLimit<Stream>;
  readonly uploads: UploadScheduler;
  initialWindow = WINDOW_DEFAULT;
  readonly #connection: Connection;
  readonly #read: Connection["read"];
  readonly #place: ConnectionPlace;
  #lastCaller: Caller;
  #refused: Response | null = null;
  readonly #reader: FrameReader;
  readonly #hpack = new HpackDecoder();
  #streams = new Map<number, Stream>();
  readonly #renewal = new Renewal();
  /** `announced`: a first GOAWAY was sent. `finishing`: new streams are refused. */
  #phase: "open" | "announced" | "finishing" | "lingering" | "closed" = "open";
  #highestStream = 0;
  #lastAccepted = 0;
  /** The bytes of DATA frames received since the last window update for the connection. */
  #receivedBytes = 0;
  #workBytes = 0;
  #controlFrames = 0;
  #countedSince: number;
  #incompleteSince: number;
  #idleSince: number;
  /** When the client last sent something, or was last sent a keep-alive ping. */
  #heardAt = 0;
  /** When the first GOAWAY is due, and when it was sent. */
  #drainAt = Infinity;
  #drainedAt = Infinity;
  #closeAt = Infinity;
  #pausing: Promise<void> | undefined;

  constructor(
    connection: Connection,
    context: ServerContext,
    { first, refused, place }: Http2Handover,
  ) {
    const { clock, limits } = context;
    this.#connection = connection;
    this.#read = context.reads.pace(connection, this);
    this.context = context;
    this.#place = place;
    this.#lastCaller = place.anonymous;
    this.#reader = new FrameReader(first);
    this.sender = new Sender(connection, context, () => this.close());
    // `handle` rejects only if an assertion fails. That is not caught, so that the process ends.
    this.handlers = new ConcurrencyLimit(
      limits.pipelinedRequestsMax,
      (stream) => void stream.handle(),
    );
    this.uploads = new UploadScheduler(context);
    this.#countedSince = this.#incompleteSince = this.#idleSince = clock.now();
    if (refused !== null) this.refuse(refused);
  }

  /**
   * Whether the connection has no work. In a graceful shutdown it counts as busy until the client
   * answers the ping after the first GOAWAY, because requests may still be on their way.
   */
  get idle(): boolean {
    return this.#streams.size === 0 && this.sender.flushing === null && this.#phase !== "announced";
  }

  get account(): Account {
    return accountOf(this.#lastCaller);
  }

  /** The memory that no pool counts. */
  get memoryBytes(): number {
    const uncounted = Math.min(this.#streams.size, limits.streamsPerConnectionMin);
    return MEMORY_COSTS.http2Connection + uncounted * MEMORY_COSTS.stream + this.sender.memoryBytes;
  }

  /** Serves until the connection ends. The caller closes it. */
  async run(): Promise<void> {
    this.sender.frames
      .settings([[Setting.maxConcurrentStreams, this.context.limits.streamsPerConnectionMax]])
      .windowUpdate(0, RECEIVE_WINDOW - WINDOW_DEFAULT);
    while (this.#phase !== "closed") {
      const isBusy = this.#takeFrames();
      const room = this.sender.room();
      if (room !== null) await room;
      if (isBusy) await this.context.clock.yield();
      else if (!await this.#fill()) return;
    }
  }

  /** Ends watches, and tells the client to use another connection for further requests. */
  drain(): void {
    for (const stream of this.#streams.values()) stream.endResponse();
    this.#announceEnd();
  }

  /** Open streams go on, and those that are sent away end by themselves. */
  #announceEnd(): void {
    if (this.#phase !== "open") return;
    this.#phase = "announced";
    this.#drainedAt = this.context.clock.now();
    // This first GOAWAY refuses no stream yet. A ping follows it, so that requests on their way
    // arrive before the ping's answer, and are still served.
    this.sender.frames.begin({ type: FrameType.goAway }).u32(STREAM_ID_MAX).u32(Code.none).end()
      .frame({ type: FrameType.ping }, new Uint8Array(8));
  }

  expire(nowMs: number): void {
    const { limits, counters } = this.context;
    if (nowMs >= this.#closeAt) return this.close();
    if (this.#isOver) return;
    if (nowMs - this.sender.writingSince >= limits.bodyTimeoutMs) {
      counters.timeouts++;
      return this.close();
    }
    if (nowMs - this.#incompleteSince >= limits.headerTimeoutMs) {
      counters.timeouts++;
      const reason = `a frame or header block took more than ${limits.headerTimeoutMs} ms`;
      return this.#abort(Code.enhanceYourCalm, reason);
    }
    if (nowMs >= this.#drainAt || nowMs - this.#idleSince >= limits.idleTimeoutMs) {
      this.#announceEnd();
    }
    const isSilent = nowMs - this.#drainedAt >= limits.lingerTimeoutMs;
    if (isSilent && this.#streams.size === 0) return this.#finish();
    for (const stream of this.#streams.values()) stream.expire(nowMs);
    this.uploads.review(nowMs);
    this.sender.shrinkIfQuiet();
    this.#probe(nowMs);
    if (nowMs - this.#countedSince < 1_000) return;
    this.#countedSince = nowMs;
    this.#controlFrames = 0;
    this.sender.responseFrames >>= 1; // not reset: the client may still react to recent frames
  }

  /** Yields to the event loop. Concurrent callers share one pause, because each pause is costly. */
  pause(): Promise<void> {
    return this.#pausing ??= this.context.clock.yield().then(() =>
      void (this.#pausing = undefined)
    );
  }

  closed({ id, account, isCounted }: Stream): void {
    this.#streams.delete(id);
    if (isCounted) this.context.streams.add(account, -1);
    if (this.#streams.size > 0) return;
    this.#idleSince = this.context.clock.now();
    if (this.#phase === "finishing") this.#hangUp();
  }

  turnAwayWaiting(): void {
    for (const stream of this.#streams.values()) {
      if (this.handlers.isWaiting(stream)) stream.turnAway();
    }
  }

  /** Answers all further requests with `response`, and ends the connection soon. */
  refuse(response: Response): void {
    const { clock, limits } = this.context;
    this.#refused = response;
    this.#drainAt = clock.now() + limits.lingerTimeoutMs / 2;
    this.#closeAt = clock.now() + limits.lingerTimeoutMs;
  }

  callers(): Caller[] {
    return [this.#lastCaller, ...this.#streams.values().map(({ from }) => from.caller)];
  }

  /** Ends the streams of callers whose credentials have ended, and a connection that has no others. */
  dropCallers(hasEnded: (caller: Caller) => boolean): void {
    let isShared = false;
    for (const stream of this.#streams.values()) {
      if (!hasEnded(stream.from.caller)) isShared = true;
      else if (!stream.isServing) stream.giveUp(Code.cancel);
    }
    if (hasEnded(this.#lastCaller) && !isShared) this.drain();
  }

  close(): void {
    this.#phase = "closed";
    this.#closeStreams();
    this.#connection.close();
  }

  /** Pings the client of a silent duplex stream, because only a write detects a dead machine. */
  #probe(nowMs: number): void {
    if (nowMs - this.#heardAt < this.context.limits.idleTimeoutMs) return;
    this.#heardAt = nowMs;
    if (this.#streams.values().some((stream) => stream.isDuplex)) {
      this.sender.frames.frame({ type: FrameType.ping }, PROBE);
    }
  }

  get isEnding(): boolean {
    return this.#phase !== "open";
  }

  get #isOver(): boolean {
    return this.#phase === "lingering" || this.#phase === "closed";
  }

  /** Reads more bytes. Returns false if the client has closed its side. */
  async #fill(): Promise<boolean> {
    if (this.#isOver) this.#reader.discard();
    else if (this.#reader.isIncomplete) {
      this.#incompleteSince = Math.min(this.#incompleteSince, this.context.clock.now());
    }
    const count = await this.#read(this.#reader.space());
    if (count !== null) this.#reader.received(count);
    this.#heardAt = this.context.clock.now();
    return count !== null;
  }

  /** Handles the buffered frames. Returns true if it stopped early to let other connections run. */
  #takeFrames(): boolean {
    try {
      while (!this.#isOver) {
        const frame = this.#reader.next();
        if (frame === null) break;
        this.#incompleteSince = Infinity;
        this.#take(frame);
        this.#workBytes += FRAME_WORK_BYTES + frame.payload.length;
        if (this.#workBytes < limits.turnBytesMax) continue;
        this.#workBytes = 0;
        return true;
      }
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      this.context.counters.malformed++;
      this.#abort(error.code, error.message);
    }
    return false;
  }

  #take(frame: Frame): void {
    const { type, flags, payload } = frame;
    if (type === FrameType.headers) return this.#takeHeaders(frame);
    if (type === FrameType.data) return this.#takeData(frame);
    // A client may cancel thousands of watches at once.
    const isCancelling = type === FrameType.resetStream && this.#streamOf(frame)?.isAnswered;
    if (!isCancelling) this.#countControlFrame();
    switch (type) {
      case FrameType.resetStream:
        return this.#streamOf(frame)?.close();
      case FrameType.settings:
        if (!(flags & Flag.ack)) this.#takeSettings(payload);
        return;
      case FrameType.ping:
        if (!(flags & Flag.ack)) this.sender.frames.frame({ type, flags: Flag.ack }, payload);
        else if (this.#phase === "announced" && payload[0] !== PROBE[0]) this.#finish();
        return;
      case FrameType.windowUpdate:
        return this.#takeWindowUpdate(frame);
    }
  }

  #takeHeaders(frame: Frame): void {
    const { stream: id, flags, payload } = frame;
    const fields = this.#hpack.decode(payload);
    if (!fields.ok) throw new ConnectionError(Code.compression, fields.error);
    if (id <= this.#highestStream) return this.#takeTrailers(frame, fields.value);
    this.#highestStream = id;
    const { requests, router, streams, clock } = this.context;
    const request = new Http2Request(fields.value, requests, this.#connection);
    request.anonymous = this.#place.anonymous;
    const routed = router.route(request);
    const from = (request.error === null && routed.identify?.()) ||
      unknownSender(this.#place.anonymous);
    // A client may have connected just before the port closed. gRPC repeats a refused stream on
    // another node, but not a call that gets an error.
    const isTooLate = this.context.hasStopped === true &&
      request.header("content-type")?.startsWith("application/grpc");
    if (isTooLate) this.#announceEnd();
    if (isTooLate || this.#phase === "finishing" || !this.#hasPlace(from.account)) {
      this.#countControlFrame();
      if (isFromGoClient(request)) return this.sender.head(id, ETCD_GO_CLIENT_RETRY_RESPONSE, true);
      return void this.sender.frames.reset(id, Code.refusedStream);
    }
    const noRoom = this.#refused === null ? this.#place.claim(from) : null;
    if (noRoom !== null) this.refuse(problemResponse(noRoom));
    if (from.caller.name !== null) this.#lastCaller = from.caller;
    const stream = new Stream(id, { request, routed, from }, this);
    stream.isCounted = this.#streams.size >= limits.streamsPerConnectionMin;
    if (stream.isCounted) streams.add(from.account, 1);
    if (this.#renewal.isDue(this.#streams)) this.#streams = new Map(this.#streams);
    this.#streams.set(id, stream);
    this.#lastAccepted = id;
    this.#idleSince = Infinity;
    stream.begin((flags & Flag.endStream) !== 0, this.#refused);
    if (!stream.isSentAway && !from.reconnectsLater && this.#refused === null) return;
    // The server is draining or refuses this connection, so it sends a GOAWAY. If the call of a gRPC
    // client could still succeed, this waits until the next timeout check (`expire`): such a client
    // reconnects at once, and fails a write that gets a GOAWAY twice in a row.
    if (from.reconnectsLater || isFromGoClient(request)) this.#drainAt = clock.now();
    else this.#announceEnd();
  }

  /**
   * Handles a HEADERS frame on an earlier stream, which must be trailers (RFC 9113, 5.1.1). Those
   * for a closed stream are ignored, as the client may have sent them before it saw the reset.
   */
  #takeTrailers({ stream: id, flags }: Frame, fields: readonly Field[]): void {
    this.#countControlFrame();
    const isLast = (flags & Flag.endStream) !== 0;
    const stream = this.#streams.get(id);
    if (stream !== undefined) return stream.receiveTrailers(fields, isLast);
    if (isLast && !fields.some(([name]) => name.startsWith(":"))) return;
    const reason = `a new stream needs a number above ${this.#highestStream}, not ${id}`;
    throw new ConnectionError(Code.protocol, reason);
  }

  #hasPlace(account: Account): boolean {
    const { limits: { streamsPerConnectionMax }, streams } = this.context;
    const { size } = this.#streams;
    if (size >= streamsPerConnectionMax) return false;
    if (size < limits.streamsPerConnectionMin || streams.fits(account, 1)) return true;
    streams.countRefusal();
    return false;
  }

  #takeData(frame: Frame): void {
    const stream = this.#streamOf(frame);
    const endsRequest = stream !== undefined && frame.flags & Flag.endStream;
    if (frame.payload.length === 0 && !endsRequest) this.#countControlFrame();
    this.#receivedBytes += frame.length;
    if (this.#receivedBytes >= RECEIVE_WINDOW / 4) {
      this.sender.frames.windowUpdate(0, this.#receivedBytes);
      this.#receivedBytes = 0;
    }
    stream?.receiveData(frame);
  }

  #takeSettings(payload: Uint8Array): void {
    const before = this.initialWindow;
    for (const [setting, value] of settingsIn(payload)) {
      if (!isValidSetting(setting, value)) {
        throw new ConnectionError(Code.protocol, `setting ${setting} cannot be ${value}`);
      }
      if (setting === Setting.headerTableSize) this.sender.owesTableSize = true;
      if (setting === Setting.initialWindowSize) this.initialWindow = checkedWindow(value);
    }
    this.sender.frames.frame({ type: FrameType.settings, flags: Flag.ack });
    const more = this.initialWindow - before;
    if (more === 0) return;
    this.#controlFrames += Math.floor(this.#streams.size / STREAMS_PER_CONTROL_FRAME);
    for (const one of this.#streams.values()) one.sendWindow = checkedWindow(one.sendWindow + more);
    for (const one of this.#streams.values()) this.sender.data(one);
  }

  #takeWindowUpdate(frame: Frame): void {
    const more = bigEndianU32At(frame.payload, 0) & WINDOW_MAX;
    if (more === 0) throw new ConnectionError(Code.protocol, "a window grows by 0");
    if (frame.stream === 0) {
      this.sender.window = checkedWindow(this.sender.window + more);
      return this.sender.resume();
    }
    const stream = this.#streamOf(frame);
    if (stream === undefined) return;
    stream.sendWindow += more;
    if (stream.sendWindow > WINDOW_MAX) stream.reset(Code.flowControl);
    else this.sender.data(stream);
  }

  /** Returns the stream of a frame, or undefined if that stream is already closed. */
  #streamOf({ stream }: Frame): Stream | undefined {
    if (stream % 2 === 1 && stream <= this.#highestStream) return this.#streams.get(stream);
    throw new ConnectionError(Code.protocol, `stream ${stream} was never opened`);
  }

  #countControlFrame(): void {
    const earned = CONTROL_FRAMES_PER_ANSWER * this.sender.responseFrames;
    if (++this.#controlFrames <= limits.controlFramesPerSecondMax + earned) return;
    throw new ConnectionError(
      Code.enhanceYourCalm,
      "too many resets, pings, settings or empty frames",
    );
  }

  /** Sends the final GOAWAY, and ends the connection once its open streams have finished. */
  #finish(): void {
    this.#phase = "finishing";
    this.#goAway(Code.none, "");
    if (this.#streams.size === 0) this.#hangUp();
  }

  #abort(code: number, reason: string): void {
    this.#goAway(code, reason);
    this.#hangUp();
  }

  #goAway(code: number, reason: string): void {
    this.sender.frames.begin({ type: FrameType.goAway }).u32(this.#lastAccepted).u32(code)
      .text(reason).end();
  }

  /** Ends the connection by closing its sending side. A TCP reset could lose the last frames. */
  #hangUp(): void {
    const { clock, limits } = this.context;
    this.#phase = "lingering";
    this.#closeAt = clock.now() + limits.lingerTimeoutMs;
    this.#closeStreams();
    Promise.resolve(this.sender.flushing).then(() => this.#connection.closeWrite())
      .catch(() => this.close());
  }

  #closeStreams(): void {
    this.handlers.close();
    this.uploads.close();
    for (const stream of this.#streams.values()) stream.close();
  }
}

function isValidSetting(setting: number, value: number): boolean {
  if (setting === Setting.enablePush) return value <= 1;
  return setting !== Setting.maxFrameSize || (value >= FRAME_PAYLOAD_BYTES_MAX && value < 2 ** 24);
}

function checkedWindow(window: number): number {
  if (window <= WINDOW_MAX) return window;
  throw new ConnectionError(Code.flowControl, "a window is too large");
}
