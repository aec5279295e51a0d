/** The HTTP/2 frames (RFC 9113) that a gRPC client sends. */

import { MESSAGE_HEAD_BYTES } from "../../src/api/grpc/frames.ts";
import {
  Flag,
  FRAME_HEAD_BYTES,
  FRAME_PAYLOAD_BYTES_MAX,
  type FrameHead,
  FrameType,
  FrameWriter,
  PREFACE,
  Setting,
  WINDOW_DEFAULT,
  WINDOW_MAX,
} from "../../src/api/http2/frames.ts";
import { writeField } from "../../src/api/http2/hpack.ts";
import { concat } from "../../src/base/mod.ts";

export function frame(head: FrameHead, payload: Uint8Array): Uint8Array {
  return new FrameWriter().frame(head, payload).take();
}

/**
 * The first bytes of a client. They set the largest windows, and disable the dynamic table, so that
 * only trailers have to be decoded.
 */
export function opening(): Uint8Array {
  return new FrameWriter().bytes(PREFACE).settings([
    [Setting.headerTableSize, 0],
    [Setting.enablePush, 0],
    [Setting.initialWindowSize, WINDOW_MAX],
  ]).windowUpdate(0, WINDOW_MAX - WINDOW_DEFAULT).take();
}

/** The header block of a call to the gRPC method at `path`. */
export function encodeRequestHeaders(
  path: string,
  authority: string,
  { token }: { token?: string | undefined } = {},
): Uint8Array {
  const writer = new FrameWriter().u8(0x83).u8(0x86); // POST and http in the static table
  writeField(writer, ":path", path);
  writeField(writer, ":authority", authority);
  writeField(writer, "content-type", "application/grpc");
  writeField(writer, "te", "trailers");
  if (token !== undefined) writeField(writer, "token", token);
  return writer.take();
}

/** The frames of a call. They are prepared once; later calls change only the stream and the message. */
export class CallFrames {
  readonly bytes: Uint8Array;
  /** The position of the first message. Its first 16 KiB are contiguous. */
  readonly messageAt: number;
  /** The bytes that count for flow control. */
  readonly flowBytes: number;
  readonly #headsAt: readonly number[];
  readonly #view: DataView;

  constructor(headerBlock: Uint8Array, ...messages: Uint8Array[]) {
    const data = concat(messages.flatMap((message) => {
      const head = new Uint8Array(MESSAGE_HEAD_BYTES);
      new DataView(head.buffer).setUint32(1, message.length);
      return [head, message];
    }));
    const frames = [
      frame({ type: FrameType.headers, flags: Flag.endHeaders }, headerBlock),
      ...dataFrames(data),
    ];
    this.bytes = concat(frames);
    this.messageAt = (frames[0] as Uint8Array).length + FRAME_HEAD_BYTES + MESSAGE_HEAD_BYTES;
    this.flowBytes = data.length;
    let at = 0;
    this.#headsAt = frames.map(({ length }) => (at += length) - length);
    this.#view = new DataView(this.bytes.buffer);
  }

  /** Overwrites bytes of the first message from `at` on, also across the ends of frames. */
  overwrite(at: number, bytes: Uint8Array): void {
    for (let i = 0; i < bytes.length; i++) {
      const frames = Math.floor((MESSAGE_HEAD_BYTES + at + i) / FRAME_PAYLOAD_BYTES_MAX);
      this.bytes[this.messageAt + at + i + frames * FRAME_HEAD_BYTES] = bytes[i]!;
    }
  }

  set stream(stream: number) {
    for (const at of this.#headsAt) this.#view.setUint32(at + 5, stream);
  }
}

function dataFrames(data: Uint8Array): Uint8Array[] {
  const frames: Uint8Array[] = [];
  for (let at = 0; at < data.length; at += FRAME_PAYLOAD_BYTES_MAX) {
    const payload = data.subarray(at, at + FRAME_PAYLOAD_BYTES_MAX);
    const isLast = at + payload.length === data.length;
    frames.push(frame({ type: FrameType.data, flags: isLast ? Flag.endStream : 0 }, payload));
  }
  return frames;
}
