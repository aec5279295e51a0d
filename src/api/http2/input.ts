/** The bytes of a request that its handler takes as they arrive. They fit into the stream's window. */

import { BodyBuffer } from "../http/body_buffer.ts";
import type { BodyMemory } from "../http/body_memory.ts";
import type { HttpError } from "../http/errors.ts";
import { CHUNKED, type RequestStream } from "../http/request.ts";
import { WINDOW_DEFAULT } from "./frames.ts";

export class Input implements RequestStream {
  readonly #buffer: BodyBuffer;
  /** Lets the client send more. */
  readonly #onTaken: () => void;
  #isEmpty = true;
  #hasEnded = false;
  #wake: (() => void) | null = null;

  constructor(memory: BodyMemory, onTaken: () => void) {
    this.#buffer = new BodyBuffer(memory);
    this.#buffer.start(CHUNKED, WINDOW_DEFAULT);
    this.#onTaken = onTaken;
  }

  async next(): Promise<Uint8Array | null> {
    while (this.#isEmpty && !this.#hasEnded) {
      this.#onTaken(); // also padding uses up the window
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    return this.#isEmpty ? null : this.#take();
  }

  /** Returns the refusal if there is no memory for the bytes. */
  add(bytes: Uint8Array): HttpError | null {
    const error = bytes.length === 0 ? null : this.#buffer.append(bytes, 0, bytes.length);
    this.#isEmpty &&= bytes.length === 0 || error !== null;
    this.#wake?.();
    return error;
  }

  /** No more bytes will be added. */
  end(): void {
    this.#hasEnded = true;
    this.#wake?.();
  }

  /** Also drops the bytes that were not taken. */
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
