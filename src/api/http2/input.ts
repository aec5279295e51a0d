/**
 * The request body of a duplex stream, which the handler reads as it arrives. Flow control limits
 * the unread bytes to one stream window.
 */

import { BodyBuffer } from "../http/body_buffer.ts";
import type { BodyMemoryBudget, BodySender } from "../http/body_memory.ts";
import type { HttpError } from "../http/errors.ts";
import { type RequestStream, UNKNOWN_BODY_LENGTH } from "../http/request.ts";
import { WINDOW_DEFAULT } from "./frames.ts";

export class DuplexInput implements RequestStream {
  readonly #buffer: BodyBuffer;
  /** Called when the handler wants more bytes, to reopen the stream's flow-control window. */
  readonly #onTaken: () => void;
  #isEmpty = true;
  #hasEnded = false;
  #wake: (() => void) | null = null;

  constructor(memory: BodyMemoryBudget, sender: BodySender, onTaken: () => void) {
    this.#buffer = new BodyBuffer(memory);
    this.#buffer.start(UNKNOWN_BODY_LENGTH, WINDOW_DEFAULT, sender);
    this.#onTaken = onTaken;
  }

  async next(): Promise<Uint8Array | null> {
    while (this.#isEmpty && !this.#hasEnded) {
      this.#onTaken(); // even if nothing was read, because padding uses up the window too
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    return this.#isEmpty ? null : this.#take();
  }

  /** Buffers received bytes. Returns an error if there is no memory for them. */
  add(bytes: Uint8Array): HttpError | null {
    const error = bytes.length === 0 ? null : this.#buffer.append(bytes, 0, bytes.length);
    this.#isEmpty &&= bytes.length === 0 || error !== null;
    this.#wake?.();
    return error;
  }

  /** Marks the end of the request body. */
  end(): void {
    this.#hasEnded = true;
    this.#wake?.();
  }

  /** Ends the body, and drops the bytes that the handler has not read. */
  close(): void {
    this.#take();
    this.end();
  }

  #take(): Uint8Array {
    const bytes = this.#buffer.take();
    this.#buffer.release();
    this.#isEmpty = true;
    return bytes;
  }
}
