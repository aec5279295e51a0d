/** Reads and writes frames on one connection. Used by both the dialing and the accepting side. */

import {
  type Clock,
  type Connection,
  err,
  type Hash,
  limits,
  ok,
  type Result,
} from "../../base/mod.ts";
import { type Frame, FrameReader } from "./frame.ts";

/** Why a stream ended. `malformed` means an invalid frame, which a correct peer never sends. */
export type StreamEnd = { readonly malformed: boolean; readonly reason: string };

/** Reads frames until the connection ends; never rejects. */
export class FrameStream {
  readonly #connection: Connection;
  readonly #clock: Clock;
  readonly #reader: FrameReader;
  #bytesRead = 0;
  /** The bytes of a long frame that were read since this stream last yielded to the event loop. */
  #bytesOfTurn = 0;

  constructor(
    connection: Connection,
    { clock, hash }: { readonly clock: Clock; readonly hash: Hash },
    frameBytesMax: number,
  ) {
    this.#connection = connection;
    this.#clock = clock;
    this.#reader = new FrameReader(hash, frameBytesMax);
  }

  /** All bytes that have arrived, including those of unfinished frames. */
  get bytesRead(): number {
    return this.#bytesRead;
  }

  /** Whether a part of a frame has arrived, and the rest is awaited. */
  get isInFrame(): boolean {
    return this.#reader.hasPart;
  }

  /** Allows larger frames after the handshake. Bytes that were already read are kept. */
  raiseLimit(frameBytesMax: number): void {
    this.#reader.raiseLimit(frameBytesMax);
  }

  /** The next frame, or why there is none. */
  async next(): Promise<Result<Frame, StreamEnd>> {
    while (true) {
      const frame = this.#reader.next();
      if (!frame.ok) return err({ malformed: true, reason: frame.error });
      if (frame.value !== null) return ok(frame.value);
      const filled = await this.#fill();
      if (!filled.ok) return err({ malformed: false, reason: filled.error });
      this.#bytesOfTurn = this.#reader.inLongFrame ? this.#bytesOfTurn + filled.value : 0;
      if (this.#bytesOfTurn >= limits.turnBytesMax) {
        this.#bytesOfTurn = 0;
        await this.#clock.yield();
      }
    }
  }

  /** Reads once from the connection, and returns the number of bytes read. */
  async #fill(): Promise<Result<number, string>> {
    try {
      const space = this.#reader.space().subarray(0, limits.turnBytesMax);
      const count = await this.#connection.read(space);
      if (count === null) return err("closed by the other side");
      this.#reader.filled(count);
      this.#bytesRead += count;
      return ok(count);
    } catch (error) {
      return err(errorMessage(error));
    }
  }

  async write(bytes: Uint8Array): Promise<Result<void, string>> {
    try {
      await this.#connection.write(bytes);
      return ok();
    } catch (error) {
      return err(errorMessage(error));
    }
  }

  /**
   * Runs a handshake with a deadline. When the deadline passes, the connection is closed, which
   * ends the reads and writes that `run` waits for.
   */
  async withDeadline<T>(
    run: () => Promise<Result<T, string>>,
    timeoutMs: number = limits.handshakeTimeoutMs,
  ): Promise<Result<T, string>> {
    let late = false;
    const timer = this.#clock.after(timeoutMs, () => {
      late = true;
      this.#connection.close();
    });
    const result = await run();
    timer.cancel();
    return late ? err("the handshake took too long") : result;
  }
}

export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
