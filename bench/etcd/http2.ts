/**
 * An HTTP/2 connection for parallel gRPC calls that needs little CPU time: the caller prepares the
 * frames, all calls of a turn are sent in one write, and answers are checked in the receive buffer.
 */

import { MESSAGE_HEAD_BYTES } from "../../src/api/grpc/frames.ts";
import {
  bigEndianU32At,
  Flag,
  FRAME_HEAD_BYTES,
  FRAME_PAYLOAD_BYTES_MAX,
  FrameType,
  FrameWriter,
  WINDOW_DEFAULT,
  WINDOW_MAX,
} from "../../src/api/http2/frames.ts";
import { HpackDecoder } from "../../src/api/http2/hpack.ts";
import { concat } from "../../src/base/mod.ts";
import { Connection, connectTo } from "../load/connection.ts";
import type { Span } from "../load/session.ts";
import type { Socket } from "../load/socket.ts";
import { type CallFrames, frame, opening } from "./frames.ts";

const UNEXPECTED_OF_HEADERS = Flag.padded | Flag.priority;

/** Returns null for a correct message, or describes the fault. It must not keep `bytes`. */
export type Check = (bytes: Uint8Array, start: number, end: number) => string | null;

type Call = {
  readonly frames: CallFrames;
  readonly check: Check;
  readonly answer: (fault: string | null) => void;
  fault: string | null;
  /** The received parts of a message with more than one frame. */
  parts: Uint8Array[];
  /** What they lack of the message, or of its head if that is incomplete. */
  missingBytes: number;
};

export class Http2Connection extends Connection {
  readonly #hpack = new HpackDecoder();
  readonly #calls = new Map<number, Call>();
  /** Calls that wait for room in the peer's window. */
  readonly #waiting: Call[] = [];
  #nextStream = 1;
  #sendWindow = WINDOW_DEFAULT;
  #receivedBytes = 0;

  constructor(tcp: Socket) {
    super(tcp, opening());
  }

  static async connect(port: number, ca?: string): Promise<Http2Connection> {
    return new Http2Connection(await connectTo(port, { ca, alpn: "h2" }));
  }

  /** Makes a call and checks each message of its answer. Returns the fault, or null. Never rejects. */
  call(frames: CallFrames, check: Check): Promise<string | null> {
    if (this.ended !== null) return Promise.resolve(this.ended);
    return new Promise((answer) => {
      const call = { frames, check, answer, fault: "no message", parts: [], missingBytes: 0 };
      if (this.#waiting.length > 0 || frames.flowBytes > this.#sendWindow) this.#waiting.push(call);
      else this.#send(call);
    });
  }

  #send(call: Call): void {
    const { frames } = call;
    frames.stream = this.#nextStream;
    this.#calls.set(this.#nextStream, call);
    this.#nextStream += 2;
    this.#sendWindow -= frames.flowBytes;
    this.output.append(frames.bytes);
  }

  protected override fail(reason: string): void {
    for (const { answer } of [...this.#calls.values(), ...this.#waiting]) answer(reason);
  }

  protected override takeAll(filled: number): number {
    let at = 0;
    while (filled - at >= FRAME_HEAD_BYTES) {
      const lengthAndType = this.view.getUint32(at);
      const length = lengthAndType >>> 8;
      if (length > FRAME_PAYLOAD_BYTES_MAX) throw new Error("a frame exceeds the maximum size");
      const start = at + FRAME_HEAD_BYTES;
      if (filled < start + length) break;
      this.#take(lengthAndType & 0xff, at, start + length);
      at = start + length;
    }
    return at;
  }

  #take(type: number, at: number, end: number): void {
    const start = at + FRAME_HEAD_BYTES;
    const flags = this.input[at + 4] as number;
    const stream = this.view.getUint32(at + 5);
    switch (type) {
      case FrameType.data:
        if ((flags & Flag.padded) !== 0) throw new Error("padding is not supported");
        this.#takeData(stream, start, end);
        break;
      case FrameType.headers:
        if ((flags & UNEXPECTED_OF_HEADERS) !== 0) {
          throw new Error("headers with padding or priority are not supported");
        }
        if ((flags & Flag.endStream) !== 0) this.#takeTrailers(stream, start, end);
        break;
      case FrameType.resetStream:
        this.#finish(stream, `stream reset with code ${this.view.getUint32(start)}`);
        break;
      case FrameType.settings:
        // The window of a stream is at least the default, and no call of the benchmark exceeds that.
        if ((flags & Flag.ack) === 0) this.#acknowledge(type, start, start);
        break;
      case FrameType.ping:
        if ((flags & Flag.ack) === 0) this.#acknowledge(type, start, end);
        break;
      case FrameType.windowUpdate:
        if (stream === 0) this.#widen(this.view.getUint32(start));
        break;
      case FrameType.goAway:
        throw new Error("the node closes the connection");
      case FrameType.continuation:
        throw new Error("headers in several frames are not supported");
    }
  }

  #acknowledge(type: number, start: number, end: number): void {
    this.output.append(frame({ type, flags: Flag.ack }, this.input.subarray(start, end)));
  }

  #widen(increment: number): void {
    this.#sendWindow += increment;
    while (this.#waiting.length > 0) {
      const call = this.#waiting[0] as Call;
      if (call.frames.flowBytes > this.#sendWindow) return;
      this.#waiting.shift();
      this.#send(call);
    }
  }

  #takeData(stream: number, start: number, end: number): void {
    this.#receivedBytes += end - start;
    if (this.#receivedBytes > WINDOW_MAX / 2) {
      this.output.append(new FrameWriter().windowUpdate(0, this.#receivedBytes).take());
      this.#receivedBytes = 0;
    }
    const call = this.#calls.get(stream);
    if (call === undefined) return;
    if (call.parts.length === 0) return takeMessages(call, { bytes: this.input, start, end });
    call.parts.push(this.input.slice(start, end));
    call.missingBytes -= end - start;
    if (call.missingBytes > 0) return;
    const bytes = concat(call.parts);
    call.parts = [];
    takeMessages(call, { bytes, start: 0, end: bytes.length });
  }

  #takeTrailers(stream: number, start: number, end: number): void {
    const call = this.#calls.get(stream);
    if (call === undefined) return;
    const fields = this.#hpack.decode(this.input.subarray(start, end));
    if (!fields.ok) throw new Error(fields.error);
    const status = fields.value.find(([name]) => name === "grpc-status")?.[1];
    if (status !== "0") return this.#finish(stream, `grpc-status ${status}`);
    this.#finish(stream, call.parts.length > 0 ? "wrong: an incomplete message" : call.fault);
  }

  #finish(stream: number, fault: string | null): void {
    this.#calls.get(stream)?.answer(fault);
    this.#calls.delete(stream);
  }
}

/** Checks the complete messages, and keeps the rest. */
function takeMessages(call: Call, { bytes, start, end }: Span): void {
  for (let at = start; at < end;) {
    const messageAt = at + MESSAGE_HEAD_BYTES;
    const next = messageAt > end ? messageAt : messageAt + bigEndianU32At(bytes, at + 1);
    if (next > end) {
      call.parts.push(bytes.slice(at, end));
      call.missingBytes = next - end;
      return;
    }
    call.fault = call.check(bytes, messageAt, next);
    at = next;
  }
}
