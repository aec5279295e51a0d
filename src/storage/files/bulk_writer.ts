/**
 * Writes a new file from its beginning to its end, for backups and restores. While the caller
 * prepares one piece, another thread writes and syncs the piece before it.
 */

import { type DiskFile, freeBytes } from "../../base/mod.ts";

/**
 * The file is synced after each piece of this size, because a large backlog would delay the syncs
 * of a node on the same disk. If data comes faster than the disk takes it, the pieces grow.
 */
const PIECE_BYTES_MIN = 1024 * 1024;
const PIECE_BYTES_MAX = 8 * PIECE_BYTES_MIN;

type AppendedFile = {
  append(bytes: Uint8Array): Promise<void>;
  sync(): Promise<void>;
  /** Whether `append` may be called while a sync is running. */
  readonly appendsDuringSync?: boolean;
};

/**
 * Writes to `file` from `offset` on. `syncHandle` is a second handle of the same file, because one
 * handle does one thing at a time.
 */
export function appendOnlyFile(file: DiskFile, syncHandle: DiskFile, offset: number): AppendedFile {
  return {
    async append(bytes): Promise<void> {
      await (file.writeInBackground?.(offset, bytes) ?? file.writeAt(offset, bytes));
      offset += bytes.length;
    },
    sync: () => syncHandle.sync(),
    appendsDuringSync: true,
  };
}

/** Writes a file in the background. A failure is thrown by a later `append` or by `finish`. */
export class BulkWriter {
  readonly #file: AppendedFile;
  /**
   * One buffer is filled while the other one is written. They grow as needed, because the
   * continuous backup writes a small file every few seconds.
   */
  #piece = new Uint8Array(0);
  #spare = new Uint8Array(0);
  #lengthBytes = 0;
  #writing = Promise.resolve();
  #syncing = Promise.resolve();
  #isWriting = false;

  constructor(file: AppendedFile) {
    this.#file = file;
  }

  /** Copies `chunk`, so the caller may use its buffer again. */
  async append(chunk: Uint8Array): Promise<void> {
    for (let at = 0; at < chunk.length;) {
      const part = chunk.subarray(at, at + PIECE_BYTES_MAX - this.#lengthBytes);
      this.#reserve(this.#lengthBytes + part.length);
      this.#piece.set(part, this.#lengthBytes);
      at += part.length;
      this.#lengthBytes += part.length;
      const pieceBytes = this.#isWriting ? PIECE_BYTES_MAX : PIECE_BYTES_MIN;
      if (this.#lengthBytes >= pieceBytes) await this.#flush();
    }
  }

  /** Resolves when everything is durable. */
  async finish(): Promise<void> {
    await this.#flush();
    await this.#writing;
    await this.#syncing;
  }

  /** Resolves when the file is no longer in use, even if a write has failed. */
  async idle(): Promise<void> {
    await this.#writing.catch(() => {});
    await this.#syncing.catch(() => {});
  }

  #reserve(bytes: number): void {
    if (bytes <= this.#piece.length) return;
    const larger = new Uint8Array(Math.min(2 * bytes, PIECE_BYTES_MAX));
    larger.set(this.#piece.subarray(0, this.#lengthBytes));
    freeBytes(this.#piece);
    this.#piece = larger;
  }

  async #flush(): Promise<void> {
    await this.#writing;
    this.#isWriting = true;
    this.#writing = suppressUnhandledRejection(
      this.#write(this.#piece.subarray(0, this.#lengthBytes)),
    );
    [this.#piece, this.#spare] = [this.#spare, this.#piece];
    this.#lengthBytes = 0;
  }

  async #write(piece: Uint8Array): Promise<void> {
    await this.#file.append(piece);
    await this.#syncing;
    this.#syncing = suppressUnhandledRejection(this.#file.sync());
    if (!this.#file.appendsDuringSync) await this.#syncing;
    this.#isWriting = false;
  }
}

/** Returns `work` marked as handled, so that it may reject before the caller awaits it. */
export function suppressUnhandledRejection<T>(work: Promise<T>): Promise<T> {
  work.catch(() => {});
  return work;
}
