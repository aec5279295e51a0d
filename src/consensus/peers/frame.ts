/**
 * Splits a byte stream into frames and checks that each arrived undamaged.
 *
 * ```
 * length u32   bytes that follow this field
 * check u32    CRC-32 of kind and body
 * kind u8
 * body
 * ```
 */

import {
  assert,
  ByteWriter,
  crc32Of,
  EMPTY,
  err,
  type Hash,
  ok,
  pooledBytes,
  type Result,
  u32At,
} from "../../base/mod.ts";

const FRAME_HEADER_BYTES = 9;
/**
 * Frames without a body that show that the other end of a link is alive. The sender of messages
 * sends one ping per interval. The receiver answers once per interval in which any byte arrived, so
 * that it also answers while it receives a large frame.
 */
export const PING = 4;
export const PONG = 5;
/** The body of the extra pongs with which a receiver reports that a long frame is still arriving. */
export const PROGRESS_BODY = Uint8Array.of(1);
/**
 * The kind of the empty frame that says: the sender continues on a new connection, which it has
 * opened because an authentication key has changed.
 */
export const LINK_MOVED_FRAME_KIND = 6;
const LENGTH_BYTES = 4;
/** The initial size of a stream's buffer, and the size from which a grown buffer is not reused. */
const BUFFER_BYTES = 64 * 1024;
const BUFFER_KEPT_BYTES_MAX = 1024 * 1024;
/** The least free space that the buffer offers to a read, if the frame size limit allows it. */
const SPACE_BYTES = 16 * 1024;

export type Frame = { readonly kind: number; readonly body: Uint8Array };

export function writeFrame(
  writer: ByteWriter,
  hash: Hash,
  kind: number,
  writeBody: (writer: ByteWriter) => void,
): void {
  const start = writer.length;
  writer.u32(0).u32(0).u8(kind);
  writeBody(writer);
  writer.patchU32(start, writer.length - start - LENGTH_BYTES);
  const checked = writer.pieces(start + FRAME_HEADER_BYTES - 1);
  writer.patchU32(start + LENGTH_BYTES, crc32Of(hash, checked));
}

/**
 * Splits a stream into frames. The buffer grows with the bytes that have arrived, not with the
 * length in a header, so that a false length cannot exhaust the memory. Its limit is one frame of
 * `frameBytesMax`. Call `next` until it returns null before calling `space` again.
 */
export class FrameReader {
  readonly #hash: Hash;
  #frameBytesMax: number;
  #buffer: Uint8Array;
  #start = 0;
  #end = 0;
  /** The length of the frame that is incomplete, or 0 while it is not known. */
  #expectedBytes = 0;

  constructor(hash: Hash, frameBytesMax: number) {
    this.#hash = hash;
    this.#frameBytesMax = frameBytesMax;
    this.#buffer = new Uint8Array(Math.min(BUFFER_BYTES, LENGTH_BYTES + frameBytesMax));
  }

  /** Allows larger frames, once the other side is authenticated. */
  raiseLimit(frameBytesMax: number): void {
    this.#frameBytesMax = frameBytesMax;
  }

  /** Whether the frame that is arriving is so long that reading it could delay other work. */
  get inLongFrame(): boolean {
    return this.#expectedBytes > BUFFER_KEPT_BYTES_MAX;
  }

  /** Whether a part of a frame has arrived. */
  get hasPart(): boolean {
    return this.#end > this.#start;
  }

  /** A buffer for the next bytes of the stream. Report the number of bytes read to `filled`. */
  space(): Uint8Array {
    if (this.#start === this.#end) this.#start = this.#end = 0;
    const missing = this.#expectedBytes - (this.#end - this.#start);
    const wanted = missing > 0 ? Math.min(missing, SPACE_BYTES) : SPACE_BYTES;
    if (this.#buffer.length - this.#end < wanted) this.#makeRoom();
    return this.#buffer.subarray(this.#end);
  }

  filled(bytes: number): void {
    assert(bytes >= 0 && this.#end + bytes <= this.#buffer.length, "no more than there is space");
    this.#end += bytes;
  }

  /** The next frame, null when more bytes are needed, or an error when the stream is invalid. */
  next(): Result<Frame | null, string> {
    const there = this.#end - this.#start;
    this.#expectedBytes = 0;
    if (there < FRAME_HEADER_BYTES) return ok(null);
    const length = u32At(this.#buffer, this.#start);
    if (length < FRAME_HEADER_BYTES - LENGTH_BYTES || length > this.#frameBytesMax) {
      return err(`frame of ${length} bytes, the limit is ${this.#frameBytesMax}`);
    }
    if (there < LENGTH_BYTES + length) {
      this.#expectedBytes = LENGTH_BYTES + length;
      return ok(null);
    }
    const end = this.#start + LENGTH_BYTES + length;
    const checked = this.#buffer.subarray(this.#start + FRAME_HEADER_BYTES - 1, end);
    if (this.#hash.crc32(checked) !== u32At(this.#buffer, this.#start + LENGTH_BYTES)) {
      return err("frame checksum does not match");
    }
    this.#start = end;
    return ok({ kind: checked[0] as number, body: this.#own(checked.subarray(1)) });
  }

  /**
   * Gives a frame memory of its own, because decoded entries are views of it. A long frame takes
   * over the buffer, because copying it would block the node for up to 50 ms.
   */
  #own(body: Uint8Array): Uint8Array {
    if (body.length < BUFFER_KEPT_BYTES_MAX) {
      const copy = pooledBytes(body.length);
      copy.set(body);
      return copy;
    }
    const rest = this.#buffer.subarray(this.#start, this.#end);
    this.#buffer = new Uint8Array(Math.max(BUFFER_BYTES, rest.length));
    this.#buffer.set(rest);
    this.#start = 0;
    this.#end = rest.length;
    return body;
  }

  /**
   * Grows the buffer to twice the pending bytes, so that the total cost of copying stays linear.
   * Once much of a frame has arrived, the buffer grows to the frame's full length.
   */
  #makeRoom(): void {
    const pending = this.#buffer.subarray(this.#start, this.#end);
    const isLong = 2 * pending.length > BUFFER_KEPT_BYTES_MAX;
    const wanted = isLong ? this.#expectedBytes : Math.max(BUFFER_BYTES, 2 * pending.length);
    const capacity = Math.min(wanted, LENGTH_BYTES + this.#frameBytesMax);
    if (capacity > this.#buffer.length) this.#buffer = new Uint8Array(capacity);
    this.#buffer.set(pending); // handles overlap, like memmove
    this.#end = pending.length;
    this.#start = 0;
  }
}

/** Encodes a single frame whose body is already encoded, or empty. */
export function encodeFrame(hash: Hash, kind: number, body: Uint8Array = EMPTY): Uint8Array {
  const writer = new ByteWriter(FRAME_HEADER_BYTES + body.length);
  writeFrame(writer, hash, kind, () => writer.raw(body));
  return writer.finish();
}
