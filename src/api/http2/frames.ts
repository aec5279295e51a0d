/** The frames of HTTP/2 (RFC 9113, sections 4 and 6). Numbers are big-endian. */

import { EMPTY, latin1Bytes } from "../../base/mod.ts";

export const PREFACE = latin1Bytes("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
export const FRAME_HEAD_BYTES = 9;
/** The default maximum size of a frame's payload, which every peer accepts. */
export const FRAME_PAYLOAD_BYTES_MAX = 16_384;
export const WINDOW_DEFAULT = 65_535;
export const WINDOW_MAX = 2 ** 31 - 1;
export const STREAM_ID_MAX = 2 ** 31 - 1;

export const FrameType = {
  data: 0,
  headers: 1,
  priority: 2,
  resetStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const Flag = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 0x20 } as const;

export const Setting = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
} as const;

/** The error codes of RST_STREAM and GOAWAY frames. */
export const Code = {
  none: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refusedStream: 7,
  cancel: 8,
  compression: 9,
  enhanceYourCalm: 11,
} as const;

/** A protocol violation that ends the connection. Code and message are sent in a GOAWAY frame. */
export class ConnectionError extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

export type FrameHead = {
  readonly type: number;
  readonly flags?: number;
  readonly stream?: number;
};

const BUFFER_BYTES = 1024;

/** Collects frames in a buffer that grows. */
export class FrameWriter {
  length = 0;
  #buffer: Uint8Array = EMPTY;
  #frameAt = 0;

  get bufferBytes(): number {
    return this.#buffer.length;
  }

  /** Starts a frame. Write its payload next, and then call `end`. */
  begin({ type, flags = 0, stream = 0 }: FrameHead): this {
    this.#frameAt = this.length;
    return this.u32(type).u8(flags).u32(stream);
  }

  end(): this {
    const length = this.length - this.#frameAt - FRAME_HEAD_BYTES;
    this.#buffer[this.#frameAt + 1] = length >> 8;
    this.#buffer[this.#frameAt + 2] = length;
    return this;
  }

  frame(head: FrameHead, payload: Uint8Array = EMPTY): this {
    return this.begin(head).bytes(payload).end();
  }

  settings(values: readonly (readonly [setting: number, value: number])[]): this {
    this.begin({ type: FrameType.settings });
    for (const [setting, value] of values) this.u8(0).u8(setting).u32(value);
    return this.end();
  }

  /** Writes a WINDOW_UPDATE frame. Stream 0 stands for the whole connection. */
  windowUpdate(stream: number, increment: number): this {
    return this.begin({ type: FrameType.windowUpdate, stream }).u32(increment).end();
  }

  reset(stream: number, code: number): this {
    return this.begin({ type: FrameType.resetStream, stream }).u32(code).end();
  }

  u8(value: number): this {
    this.#room(1)[this.length++] = value;
    return this;
  }

  u32(value: number): this {
    return this.u8(value >> 24).u8(value >> 16).u8(value >> 8).u8(value);
  }

  bytes(bytes: Uint8Array): this {
    this.#room(bytes.length).set(bytes, this.length);
    this.length += bytes.length;
    return this;
  }

  /**
   * Writes header text. Unprintable characters become "?", since a line break could add headers
   * where a proxy converts the response to HTTP/1.1.
   */
  text(text: string): this {
    const buffer = this.#room(text.length);
    let at = this.length;
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      buffer[at++] = code >= 0x20 && code < 0x7f ? code : 0x3f;
    }
    this.length = at;
    return this;
  }

  /** Returns the collected frames, which are valid until the next write, and empties the buffer. */
  take(): Uint8Array {
    const bytes = this.#buffer.subarray(0, this.length);
    this.length = 0;
    return bytes;
  }

  #room(more: number): Uint8Array {
    if (this.length + more <= this.#buffer.length) return this.#buffer;
    const larger = new Uint8Array(Math.max(BUFFER_BYTES, 2 * this.length + more));
    larger.set(this.#buffer);
    return this.#buffer = larger;
  }
}

/** The settings in the payload of a SETTINGS frame. */
export function* settingsIn(payload: Uint8Array): Generator<[setting: number, value: number]> {
  for (let at = 0; at < payload.length; at += 6) {
    yield [bigEndianU32At(payload, at) >>> 16, bigEndianU32At(payload, at + 2)];
  }
}

export function bigEndianU32At(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 24 | bytes[at + 1]! << 16 | bytes[at + 2]! << 8 | bytes[at + 3]!) >>> 0;
}
