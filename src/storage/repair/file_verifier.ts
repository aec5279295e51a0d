/**
 * Checks a file of frames while the node runs. It reads small pieces on another thread and keeps
 * none, so that neither a slow disk nor a large frame delays the event loop.
 */

import { type DiskFile, EMPTY, type Hash } from "../../base/mod.ts";
import { type StorageError, storageError } from "../format/errors.ts";
import {
  allZero,
  frameBytes,
  type FrameHeader,
  HEADER_BYTES,
  parseHeader,
} from "../format/frame.ts";
import type { ScrubPause } from "../types.ts";

const PIECE_BYTES = 128 * 1024;

export type ExpectedFrames = {
  readonly firstSequence: number;
  readonly endOffset: number;
  /** The checksum seed of all frames but the first, whose seed is 0. */
  readonly seed: number;
  readonly lastKind?: FrameHeader["kind"];
};

/** Verifies one file. Its methods return the first fault that they find, and throw DiskError. */
export class FileVerifier {
  /** Whether the `pause` callback has cancelled the verification, whose result is then invalid. */
  isCancelled = false;
  readonly #file: DiskFile;
  readonly #hash: Hash;
  readonly #pause: ScrubPause;
  readonly #buffer = new Uint8Array(PIECE_BYTES);
  #piece: Uint8Array = EMPTY;
  #start = 0;

  constructor(file: DiskFile, { hash, pause }: { hash: Hash; pause: ScrubPause }) {
    this.#file = file;
    this.#hash = hash;
    this.#pause = pause;
  }

  async frames(chain: ExpectedFrames): Promise<StorageError | undefined> {
    const hash = this.#hash;
    let last: FrameHeader | undefined;
    for (let offset = 0; offset < chain.endOffset;) {
      const seed = offset === 0 ? 0 : chain.seed;
      const isHeaderRead = offset + HEADER_BYTES <= this.#end;
      if (!isHeaderRead && await this.#load(offset) < HEADER_BYTES) return this.#endsEarly(offset);
      const header = parseHeader(this.#piece, offset - this.#start, { hash, seed });
      if (header === undefined) return this.#fault("a header does not match its check", offset);
      const isNext = last === undefined
        ? header.sequence === chain.firstSequence
        : header.sequence === last.sequence + 1 && header.previous === last.check;
      if (!isNext) return this.#fault("a frame does not continue the one before it", offset);
      const endOffset = offset + frameBytes(header.lengthBytes);
      let check = seed;
      for (let at = offset + HEADER_BYTES; at < endOffset;) {
        if (at === this.#end && await this.#load(at) === 0) return this.#endsEarly(offset);
        const part = this.#piece.subarray(at - this.#start, endOffset - this.#start);
        check = hash.crc32(part, check);
        at += part.length;
      }
      if (check !== header.payloadCheck) {
        return this.#fault("a payload does not match its check", offset);
      }
      [last, offset] = [header, endOffset];
    }
    const isComplete = chain.lastKind === undefined || last?.kind === chain.lastKind;
    return isComplete ? undefined : this.#endsEarly(chain.endOffset);
  }

  /** Checks that only zeros follow the offset `from()`, which grows while the file is written. */
  async zeros(from: () => number): Promise<StorageError | undefined> {
    for (let offset = from(); await this.#load(offset) > 0; offset = Math.max(from(), this.#end)) {
      if (!allZero(this.#piece, Math.max(0, from() - offset), this.#piece.length)) {
        return this.#fault("there is data where nothing was written", offset);
      }
    }
    return undefined;
  }

  get #end(): number {
    return this.#start + this.#piece.length;
  }

  /** Reads the piece at `offset` into the buffer, and returns its length. */
  async #load(offset: number): Promise<number> {
    const [file, buffer] = [this.#file, this.#buffer];
    // A deleted file keeps its disk space for as long as it is open.
    this.isCancelled ||= !await this.#pause(this.#piece.length) || file.isAtPath?.() === false;
    const count = this.isCancelled
      ? 0
      : await (file.readInBackground?.(offset, buffer) ?? file.readAt(offset, buffer));
    [this.#start, this.#piece] = [offset, buffer.subarray(0, count)];
    return count;
  }

  #endsEarly(offset: number): StorageError {
    return this.#fault("the file ends early", offset);
  }

  #fault(reason: string, offset: number): StorageError {
    return storageError("corrupt", this.#file.path, reason, offset);
  }
}
