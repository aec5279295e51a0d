/**
 * The sending side of a connection. All frames of an event loop turn leave in one write.
 *
 * Invariants: DATA stays within the client's windows, and is only buffered while little is unsent.
 * Streams that wait take turns, so that a long response does not delay the others.
 */

import { type Connection, EMPTY, endOfTurn, NetworkError, Renewal } from "../../base/mod.ts";
import type { ServerContext } from "../http/context.ts";
import { isCacheable, type Response } from "../http/response.ts";
import { Flag, FRAME_PAYLOAD_BYTES_MAX, FrameType, FrameWriter, WINDOW_DEFAULT } from "./frames.ts";
import { TABLE_SIZE_UPDATE, writeField } from "./hpack.ts";

/** A stream with bytes to send. */
export interface SendingStream {
  readonly id: number;
  /** The stream's flow-control window. It can become negative if the client shrinks all windows. */
  sendWindow: number;
  unsent: Uint8Array;
  /** Whether the frame with the last of the `unsent` bytes ends the stream. */
  readonly endsWithData: boolean;
  /** Called when `unsent` has become empty. */
  sent(): void;
}

const COMMON = new FrameWriter();
writeField(COMMON, "x-content-type-options", "nosniff");
const COMMON_FIELDS = COMMON.take();
const NO_STORE = new FrameWriter();
writeField(NO_STORE, "cache-control", "no-store");
const NO_STORE_FIELD = NO_STORE.take();

export class Sender {
  window = WINDOW_DEFAULT;
  /** The client has set the size of its HPACK table, which the next header block must confirm. */
  owesTableSize = false;
  /** The number of HEADERS and DATA frames sent recently. The connection halves it every second. */
  responseFrames = 0;
  dataFrames = 0;
  /** When the write in progress began, or Infinity. */
  writingSince = Infinity;
  readonly #connection: Connection;
  readonly #context: ServerContext;
  readonly #onBroken: () => void;
  #waiting = new Set<SendingStream>();
  readonly #renewal = new Renewal();
  #batch = new FrameWriter();
  #spare = new FrameWriter();
  #writingBytes = 0;
  #checkedFrames = 0;
  #flushing: Promise<void> | null = null;
  #onRoom: (() => void) | null = null;

  constructor(connection: Connection, context: ServerContext, onBroken: () => void) {
    this.#connection = connection;
    this.#context = context;
    this.#onBroken = onBroken;
  }

  /** The writer for outgoing frames. They are sent together at the end of the event loop turn. */
  get frames(): FrameWriter {
    this.#flushing ??= this.#flush();
    return this.#batch;
  }

  /** Resolves when all frames are sent; null if there are none. */
  get flushing(): Promise<void> | null {
    return this.#flushing;
  }

  /** The bytes that are being written, and those that wait behind them. */
  get bufferedBytes(): number {
    return this.#writingBytes + this.#batch.length;
  }

  get memoryBytes(): number {
    return this.#batch.bufferBytes + this.#spare.bufferBytes;
  }

  /** Lets go of buffers that have grown for long responses, if no data was sent since the last call. */
  shrinkIfQuiet(): void {
    const isQuiet = this.#flushing === null && this.dataFrames === this.#checkedFrames;
    this.#checkedFrames = this.dataFrames;
    if (!isQuiet || this.memoryBytes <= FRAME_PAYLOAD_BYTES_MAX) return;
    [this.#batch, this.#spare] = [new FrameWriter(), new FrameWriter()];
  }

  /** Returns null, or, if unsent frames pile up, a promise to await before handling more input. */
  room(): Promise<void> | null {
    if (this.#batch.length < 2 * this.#context.limits.responseBatchBytes) return null;
    return new Promise((resolve) => this.#onRoom = resolve);
  }

  head(stream: number, response: Response, isLast: boolean): void {
    const { status, headers, trailers } = response;
    const body = response.longBody ?? response.body;
    const frames = this.#beginBlock(stream, isLast);
    const { date } = this.#context;
    writeField(frames, ":status", String(status));
    frames.bytes(COMMON_FIELDS);
    if (!isCacheable(response)) frames.bytes(NO_STORE_FIELD);
    if (date !== undefined) writeField(frames, "date", date.text());
    if (body !== null && !trailers) writeField(frames, "content-length", String(body.length));
    endBlock(frames, headers);
  }

  trailers(stream: number, fields: Response["headers"]): void {
    endBlock(this.#beginBlock(stream, true), fields);
  }

  /** Sends the unsent bytes of a stream. Call it again when the stream's window has grown. */
  data(source: SendingStream): void {
    if (this.#renewal.isDue(this.#waiting)) this.#waiting = new Set(this.#waiting);
    if (source.unsent.length > 0) this.#waiting.add(source);
    this.resume();
  }

  cancel(source: SendingStream): void {
    this.#waiting.delete(source);
  }

  /** Sends DATA for the waiting streams in turn. Call it when the connection's window has grown. */
  resume(): void {
    for (const source of this.#waiting) {
      if (this.window === 0 || this.#batch.length >= this.#context.limits.responseBatchBytes) {
        return;
      }
      // `sent` may call `data`, which may replace the set that this loop reads.
      if (this.#waiting.delete(source) && source.sendWindow > 0) this.#sendFrame(source);
    }
  }

  #sendFrame(source: SendingStream): void {
    const { id: stream, unsent, sendWindow } = source;
    const count = Math.min(unsent.length, sendWindow, this.window, FRAME_PAYLOAD_BYTES_MAX);
    const isAll = count === unsent.length;
    const flags = isAll && source.endsWithData ? Flag.endStream : 0;
    this.frames.frame(
      { type: FrameType.data, flags, stream },
      isAll ? unsent : unsent.subarray(0, count),
    );
    this.responseFrames++;
    this.dataFrames++;
    this.window -= count;
    source.sendWindow -= count;
    source.unsent = isAll ? EMPTY : unsent.subarray(count);
    if (isAll) source.sent();
    else this.#waiting.add(source);
  }

  /** Starts a HEADERS frame. The headers of every route fit into one, without CONTINUATION. */
  #beginBlock(stream: number, isLast: boolean): FrameWriter {
    const flags = Flag.endHeaders | (isLast ? Flag.endStream : 0);
    const frames = this.frames.begin({ type: FrameType.headers, flags, stream });
    if (this.owesTableSize) frames.u8(TABLE_SIZE_UPDATE);
    this.owesTableSize = false;
    this.responseFrames++;
    return frames;
  }

  async #flush(): Promise<void> {
    const { clock } = this.#context;
    try {
      do {
        await endOfTurn(clock);
        [this.#batch, this.#spare] = [this.#spare, this.#batch];
        this.#onRoom?.();
        this.writingSince = clock.now();
        this.#writingBytes = this.#spare.length;
        await this.#connection.write(this.#spare.take());
        this.#writingBytes = 0;
        this.resume();
      } while (this.#batch.length > 0);
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error;
      this.#onBroken();
      this.#onRoom?.();
    }
    this.writingSince = Infinity;
    this.#flushing = null;
  }
}

function endBlock(frames: FrameWriter, fields: Response["headers"]): void {
  for (const name in fields) writeField(frames, name.toLowerCase(), fields[name] as string);
  frames.end();
}
