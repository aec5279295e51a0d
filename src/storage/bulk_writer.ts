/**
 * Writes a large new file from its beginning to its end, for restores. While the caller
 * prepares one piece, other threads write the piece before it and sync the earlier ones.
 */

import type { Disk, DiskFile } from "../base/mod.ts";

/**
 * Each piece is synced at once, because the syncs of a node on the same disk wait for that. If the
 * data comes faster than the disk takes it, several pieces share a sync.
 */
const PIECE_BYTES = 1024 * 1024;
const UNSYNCED_BYTES_MAX = 64 * PIECE_BYTES;

/** Its methods throw DiskError, also for an earlier piece. */
export class BulkWriter {
  readonly #file: DiskFile;
  /** The same file again, because one handle does one thing at a time. */
  readonly #syncHandle: DiskFile;
  #piece = new Uint8Array(PIECE_BYTES);
  #written = new Uint8Array(PIECE_BYTES);
  #length = 0;
  #offset = 0;
  #syncedTo = 0;
  #writing = Promise.resolve();
  #syncing = Promise.resolve();
  #isSyncing = false;

  /** `file` may have less than a piece already. The caller closes it, after `close`. */
  constructor(disk: Disk, file: DiskFile) {
    this.#file = file;
    this.#length = file.readAt(0, this.#piece);
    this.#syncHandle = disk.open(file.path, "write");
  }

  async append(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + PIECE_BYTES - this.#length);
      this.#piece.set(part, this.#length);
      at += part.length;
      this.#length += part.length;
      if (this.#length === PIECE_BYTES) await this.#flush();
    }
  }

  /** Resolves when everything is durable. */
  async finish(): Promise<void> {
    await this.#flush();
    await this.#writing;
    await this.#syncing;
    await this.#syncHandle.sync();
  }

  close(): void {
    this.#syncHandle.close();
  }

  async #flush(): Promise<void> {
    await this.#writing;
    if (!this.#isSyncing || this.#offset - this.#syncedTo >= UNSYNCED_BYTES_MAX) {
      await this.#syncing;
      this.#isSyncing = true;
      this.#syncedTo = this.#offset;
      this.#syncing = inBackground(this.#syncHandle.sync().finally(() => this.#isSyncing = false));
    }
    const bytes = this.#piece.subarray(0, this.#length);
    if (this.#file.writeInBackground === undefined) this.#file.writeAt(this.#offset, bytes);
    else this.#writing = inBackground(this.#file.writeInBackground(this.#offset, bytes));
    [this.#piece, this.#written] = [this.#written, this.#piece];
    this.#offset += this.#length;
    this.#length = 0;
  }
}

/** A failure is reported when the work is waited for. */
function inBackground(work: Promise<void>): Promise<void> {
  work.catch(() => {});
  return work;
}
