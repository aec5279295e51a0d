/**
 * A client for gRPC calls with one request and one response, on one connection. `fetch` cannot do
 * this, because it gives no access to trailers, where servers send their errors.
 */

import {
  type Clock,
  concat,
  type Connection,
  err,
  NetworkError,
  ok,
  type Result,
  type Timer,
} from "../../base/mod.ts";
import { percentDecodeText } from "../http/target.ts";
import { type Frame, FrameReader } from "../http2/frame_reader.ts";
import {
  bigEndianU32At,
  Code,
  ConnectionError,
  Flag,
  FRAME_PAYLOAD_BYTES_MAX,
  FrameType,
  FrameWriter,
  PREFACE,
  Setting,
  settingsIn,
  WINDOW_DEFAULT,
  WINDOW_MAX,
} from "../http2/frames.ts";
import { HpackDecoder, writeField } from "../http2/hpack.ts";
import { decodeMessage, encodeMessage } from "../protobuf/codec.ts";
import type { Decoded, Encodable, Schema } from "../protobuf/schema.ts";
import { MESSAGE_HEAD_BYTES } from "./frames.ts";
import { GrpcCode } from "./status.ts";

/** Why a call failed: a gRPC status code, which is `unavailable` for a broken connection. */
export type GrpcFailure = { readonly code: number; readonly message: string };

export type GrpcClientOptions = {
  readonly clock: Clock;
  readonly scheme: "http" | "https";
  /** Host and port. */
  readonly authority: string;
  /** The connection is closed if open calls receive nothing for this long. */
  readonly timeoutMs: number;
  readonly responseBytesMax: number;
};

export type Method<Request, Response> = {
  readonly path: string;
  readonly request: Request;
  readonly response: Response;
};

type Metadata = Readonly<Record<string, string>>;

type Call = {
  readonly headers: Metadata;
  unsent: Uint8Array;
  /** The used part of the stream's flow-control window: bytes sent, minus window updates. */
  usedBytes: number;
  /**
   * The response so far. The buffer grows to its full length once the length prefix has arrived.
   */
  response: Uint8Array;
  receivedBytes: number;
  readonly end: (response: Result<Uint8Array, GrpcFailure>) => void;
};

export class GrpcClient {
  readonly #connection: Connection;
  readonly #options: GrpcClientOptions;
  readonly #writer = new FrameWriter();
  readonly #hpack = new HpackDecoder();
  /** The calls not yet sent, because the server limits the number of concurrent streams. */
  readonly #waiting: Call[] = [];
  readonly #streams = new Map<number, Call>();
  #nextStream = 1;
  #streamsMax = Infinity;
  #streamWindow = WINDOW_DEFAULT;
  #window = WINDOW_DEFAULT;
  /** The bytes received since the last update of the connection's window. */
  #receivedBytes = 0;
  #isWriting = false;
  #timer: Timer | undefined;
  #failure: GrpcFailure | undefined;

  constructor(connection: Connection, options: GrpcClientOptions) {
    this.#connection = connection;
    this.#options = options;
    this.#writer.bytes(PREFACE)
      .settings([[Setting.enablePush, 0], [Setting.initialWindowSize, WINDOW_MAX]])
      .windowUpdate(0, WINDOW_MAX - WINDOW_DEFAULT);
    void this.#guarded(() => this.#read());
  }

  async call<Request extends Schema, Response extends Schema>(
    { path, request, response }: Method<Request, Response>,
    message: Encodable<Request>,
    metadata: Metadata = {},
  ): Promise<Result<Decoded<Response>, GrpcFailure>> {
    if (this.#failure !== undefined) return err(this.#failure);
    const { scheme, authority } = this.#options;
    const target = { ":method": "POST", ":scheme": scheme, ":path": path, ":authority": authority };
    const headers = { ...target, "content-type": "application/grpc", te: "trailers", ...metadata };
    const head = (): Uint8Array => new Uint8Array(MESSAGE_HEAD_BYTES);
    const unsent = concat([head(), ...encodeMessage(request, message)]);
    new DataView(unsent.buffer, unsent.byteOffset).setUint32(1, unsent.length - MESSAGE_HEAD_BYTES);
    const answer = await new Promise<Result<Uint8Array, GrpcFailure>>((end) => {
      this.#waiting.push({
        headers,
        unsent,
        usedBytes: 0,
        response: head(),
        receivedBytes: 0,
        end,
      });
      if (this.#timer === undefined) this.#restartTimer();
      this.#send();
    });
    if (!answer.ok) return answer;
    const decoded = decodeMessage(response, answer.value);
    return decoded.ok ? decoded : err(unknown(`its response is not valid: ${decoded.error}`));
  }

  /** Closes the connection. Open calls and all later calls fail with `reason`. */
  close(reason = "the connection was closed"): void {
    const failure = this.#failure ??= { code: GrpcCode.unavailable, message: reason };
    this.#timer?.cancel();
    this.#connection.close();
    for (const call of [...this.#waiting.splice(0), ...this.#streams.values()]) {
      call.end(err(failure));
    }
    this.#streams.clear();
  }

  async #guarded(run: () => Promise<void>): Promise<void> {
    try {
      await run();
    } catch (error) {
      if (error instanceof NetworkError) this.close(error.reason);
      else if (error instanceof ConnectionError) this.close("it does not speak gRPC");
      else throw error;
    }
  }

  #restartTimer(): void {
    const { clock, timeoutMs } = this.#options;
    this.#timer?.cancel();
    this.#timer = this.#waiting.length + this.#streams.size === 0
      ? undefined
      : clock.after(timeoutMs, () => this.close(`no answer within ${timeoutMs / 1000} s`));
  }

  /** Sends as many waiting requests as the server's stream limit and windows allow. */
  #send(): void {
    const writer = this.#writer;
    while (this.#waiting.length > 0 && this.#streams.size < this.#streamsMax) {
      const call = this.#waiting.shift() as Call;
      writer.begin({ type: FrameType.headers, flags: Flag.endHeaders, stream: this.#nextStream });
      for (const [name, value] of Object.entries(call.headers)) writeField(writer, name, value);
      writer.end();
      this.#streams.set(this.#nextStream, call);
      this.#nextStream += 2;
    }
    for (const [stream, call] of this.#streams) {
      while (true) {
        const window = Math.min(this.#window, this.#streamWindow - call.usedBytes);
        const length = Math.min(window, call.unsent.length, FRAME_PAYLOAD_BYTES_MAX);
        if (length <= 0) break;
        const flags = length === call.unsent.length ? Flag.endStream : 0;
        writer.frame({ type: FrameType.data, flags, stream }, call.unsent.subarray(0, length));
        call.unsent = call.unsent.subarray(length);
        call.usedBytes += length;
        this.#window -= length;
      }
    }
    if (!this.#isWriting) void this.#guarded(() => this.#write());
  }

  async #write(): Promise<void> {
    this.#isWriting = true;
    while (this.#writer.length > 0) await this.#connection.write(this.#writer.take().slice());
    this.#isWriting = false;
  }

  async #read(): Promise<void> {
    const reader = new FrameReader(PREFACE); // servers send no preface, so it is supplied here
    while (this.#failure === undefined) {
      let isAnswered = false;
      for (let frame = reader.next(); frame !== null; frame = reader.next()) {
        isAnswered ||= frame.stream !== 0;
        this.#receive(frame);
      }
      if (isAnswered) this.#restartTimer();
      this.#send();
      const count = await this.#connection.read(reader.space());
      if (count === null) return this.close("it has closed the connection");
      reader.received(count);
    }
  }

  #receive({ type, flags, stream, payload, length }: Frame): void {
    const call = this.#streams.get(stream);
    switch (type) {
      case FrameType.headers:
        return this.#receiveHeaders(stream, flags, payload);
      case FrameType.data:
        this.#receivedBytes += length;
        if (this.#receivedBytes > this.#options.responseBytesMax) {
          this.#writer.windowUpdate(0, this.#receivedBytes);
          this.#receivedBytes = 0;
        }
        return call && this.#receiveData(stream, call, payload);
      case FrameType.resetStream:
        return this.#end(stream, err({ code: GrpcCode.unavailable, message: "it ended the call" }));
      case FrameType.windowUpdate:
        if (stream === 0) this.#window += bigEndianU32At(payload, 0);
        else if (call !== undefined) call.usedBytes -= bigEndianU32At(payload, 0);
        return;
      case FrameType.settings:
      case FrameType.ping:
        if (flags & Flag.ack) return;
        if (type === FrameType.settings) this.#receiveSettings(payload);
        else this.#writer.frame({ type, flags: Flag.ack }, payload);
        return;
      case FrameType.goAway:
        return this.close("it has closed the connection");
    }
  }

  #receiveSettings(payload: Uint8Array): void {
    for (const [setting, value] of settingsIn(payload)) {
      if (setting === Setting.initialWindowSize) this.#streamWindow = value;
      if (setting === Setting.maxConcurrentStreams) this.#streamsMax = value;
    }
    this.#writer.frame({ type: FrameType.settings, flags: Flag.ack });
  }

  #receiveData(stream: number, call: Call, bytes: Uint8Array): void {
    const part = bytes.subarray(0, call.response.length - call.receivedBytes);
    call.response.set(part, call.receivedBytes);
    call.receivedBytes += part.length;
    if (part.length === bytes.length) return;
    const length = bigEndianU32At(call.response, 1);
    if (call.response.length === MESSAGE_HEAD_BYTES + length) {
      return this.#cancel(stream, unknown("its response has more than one message"));
    }
    if (length > this.#options.responseBytesMax) {
      const message = `its response is larger than max: ${length} bytes`;
      return this.#cancel(stream, { code: GrpcCode.resourceExhausted, message });
    }
    const whole = new Uint8Array(MESSAGE_HEAD_BYTES + length);
    whole.set(call.response);
    call.response = whole;
    this.#receiveData(stream, call, bytes.subarray(part.length));
  }

  #receiveHeaders(stream: number, flags: number, block: Uint8Array): void {
    // Headers of a cancelled call are decoded too, because they update HPACK's dynamic table.
    const decoded = this.#hpack.decode(block);
    if (!decoded.ok) throw new ConnectionError(Code.compression, decoded.error);
    const fields = new Map(decoded.value);
    const [status = "200", code] = [fields.get(":status"), fields.get("grpc-status")];
    const call = this.#streams.get(stream);
    if (call === undefined) return;
    if (status !== "200" && code === undefined) {
      return this.#cancel(stream, unknown(`it does not speak gRPC (HTTP status ${status})`));
    }
    if (!(flags & Flag.endStream)) return;
    const { response, receivedBytes } = call;
    if (code !== "0") {
      const escaped = fields.get("grpc-message") ?? "it does not speak gRPC";
      const message = percentDecodeText(escaped) ?? escaped;
      this.#end(stream, err({ code: Number(code ?? GrpcCode.unknown), message }));
    } else if (
      receivedBytes !== MESSAGE_HEAD_BYTES + bigEndianU32At(response, 1) || response[0] !== 0
    ) {
      this.#end(stream, err(unknown("its response is incomplete or compressed")));
    } else this.#end(stream, ok(response.subarray(MESSAGE_HEAD_BYTES)));
  }

  #cancel(stream: number, error: GrpcFailure): void {
    this.#writer.reset(stream, Code.cancel);
    this.#end(stream, err(error));
  }

  #end(stream: number, response: Result<Uint8Array, GrpcFailure>): void {
    this.#streams.get(stream)?.end(response);
    this.#streams.delete(stream);
  }
}

function unknown(message: string): GrpcFailure {
  return { code: GrpcCode.unknown, message };
}
