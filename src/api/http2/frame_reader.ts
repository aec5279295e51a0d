/**
 * Divides the bytes of a client into frames, without I/O. It checks the form of each frame, removes
 * padding, and joins a header block with its continuations.
 *
 * Invariants: the result does not depend on how the bytes were split into reads, and memory is
 * bounded by one read and one header block.
 */

import { concat, lengthOf, limits } from "../../base/mod.ts";
import {
  bigEndianU32At,
  Code,
  ConnectionError,
  Flag,
  FRAME_HEAD_BYTES,
  FRAME_PAYLOAD_BYTES_MAX,
  type FrameHead,
  FrameType,
  PREFACE,
  STREAM_ID_MAX,
} from "./frames.ts";

export type Frame = Required<FrameHead> & {
  /** The payload without padding. Its bytes are valid until the next call of `space`. */
  readonly payload: Uint8Array;
  /** The length of the payload including padding, which is what flow control counts. */
  readonly length: number;
};

const BUFFER_BYTES = 2 * (FRAME_HEAD_BYTES + FRAME_PAYLOAD_BYTES_MAX);
const PRIORITY_BYTES = 5;

export class FrameReader {
  readonly #buffer: Uint8Array;
  #at = 0;
  #end: number;
  #prefaceBytes = 0;
  #hasSettings = false;
  /** The header block that is not complete yet. */
  #block: { readonly first: Frame; readonly parts: Uint8Array[] } | null = null;

  /** `first` has the bytes that were read from the connection before this reader took over. */
  constructor(first: Uint8Array) {
    this.#buffer = new Uint8Array(Math.max(BUFFER_BYTES, first.length));
    this.#buffer.set(first);
    this.#end = first.length;
  }

  /** Whether the client still owes the rest of a frame or header block, or its first SETTINGS. */
  get isIncomplete(): boolean {
    return this.#at < this.#end || this.#block !== null || !this.#hasSettings;
  }

  /** Returns the buffer for the next read. Call it only after `next` has returned null. */
  space(): Uint8Array {
    this.#buffer.copyWithin(0, this.#at, this.#end);
    this.#end -= this.#at;
    this.#at = 0;
    return this.#buffer.subarray(this.#end);
  }

  received(count: number): void {
    this.#end += count;
  }

  discard(): void {
    this.#at = this.#end;
  }

  /** Returns the next frame, or null if more bytes are needed. Throws ConnectionError. */
  next(): Frame | null {
    while (this.#prefaceBytes < PREFACE.length && this.#at < this.#end) {
      if (this.#buffer[this.#at++] !== PREFACE[this.#prefaceBytes++]) {
        throw invalid("wrong preface");
      }
    }
    for (let frame = this.#split(); frame !== null; frame = this.#split()) {
      this.#hasSettings ||= frame.type === FrameType.settings;
      if (!this.#hasSettings) throw invalid("the first frame must be SETTINGS");
      const whole = this.#join(frame);
      if (whole !== null) return whole;
    }
    return null;
  }

  #split(): Frame | null {
    const [buffer, at] = [this.#buffer, this.#at];
    let start = at + FRAME_HEAD_BYTES;
    if (start > this.#end) return null;
    const length = bigEndianU32At(buffer, at) >>> 8;
    const [type, flags] = [buffer[at + 3] as number, buffer[at + 4] as number];
    const stream = bigEndianU32At(buffer, at + 5) & STREAM_ID_MAX;
    if (length > FRAME_PAYLOAD_BYTES_MAX || !fitsLength({ type, flags }, length)) {
      throw new ConnectionError(Code.frameSize, `a frame of type ${type} has ${length} bytes`);
    }
    if (!fitsStream(type, stream)) throw invalid(`a frame of type ${type} on stream ${stream}`);
    let end = start + length;
    if (end > this.#end) return null;
    this.#at = end;
    if (type === FrameType.data || type === FrameType.headers) {
      if (flags & Flag.padded) end -= buffer[start++] ?? 0;
      if (type === FrameType.headers && flags & Flag.priority) start += PRIORITY_BYTES;
      if (start > end) throw invalid("the padding is longer than its frame");
    }
    return { type, flags, stream, length, payload: buffer.subarray(start, end) };
  }

  #join(frame: Frame): Frame | null {
    const { type, flags, stream, payload } = frame;
    if (this.#block === null) {
      if (type === FrameType.continuation) throw invalid("CONTINUATION without HEADERS");
      if (type !== FrameType.headers || flags & Flag.endHeaders) return frame;
      this.#block = { first: frame, parts: [] };
    } else if (type !== FrameType.continuation || stream !== this.#block.first.stream) {
      throw invalid("a header block is interrupted");
    }
    const { first, parts } = this.#block;
    parts.push(payload.slice());
    const { headerBlockBytesMax: bytesMax, headerBlockFramesMax: framesMax } = limits;
    if (parts.length > framesMax || lengthOf(parts) > bytesMax) {
      const reason = `a header block has at most ${bytesMax} bytes in ${framesMax} frames`;
      throw new ConnectionError(Code.enhanceYourCalm, reason);
    }
    if (!(flags & Flag.endHeaders)) return null;
    this.#block = null;
    return { ...first, payload: concat(parts) };
  }
}

function fitsLength({ type, flags = 0 }: FrameHead, length: number): boolean {
  switch (type) {
    case FrameType.priority:
      return length === PRIORITY_BYTES;
    case FrameType.resetStream:
    case FrameType.windowUpdate:
      return length === 4;
    case FrameType.settings:
      return flags & Flag.ack ? length === 0 : length % 6 === 0;
    case FrameType.ping:
      return length === 8;
    default:
      return type !== FrameType.goAway || length >= 8;
  }
}

/** Whether a frame type is allowed on a stream. Only clients open streams, with odd numbers. */
function fitsStream(type: number, stream: number): boolean {
  switch (type) {
    case FrameType.data:
    case FrameType.headers:
    case FrameType.resetStream:
      return stream % 2 === 1;
    case FrameType.settings:
    case FrameType.ping:
    case FrameType.goAway:
      return stream === 0;
    case FrameType.priority:
      return stream !== 0;
    default:
      return type !== FrameType.pushPromise;
  }
}

function invalid(reason: string): ConnectionError {
  return new ConnectionError(Code.protocol, reason);
}
