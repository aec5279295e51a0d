/**
 * Receives a snapshot into memory when the disk has no space for it. The state machine can load it,
 * but it is not durable: the node neither confirms it to the leader nor starts from it.
 */

import { assert, type DiskFile, err, ok, type Result } from "../base/mod.ts";
import type { SnapshotRef } from "../raft/mod.ts";
import { type StorageError, storageError } from "./errors.ts";
import type { SnapshotContext } from "./snapshot_context.ts";
import { type SnapshotHead, snapshotName } from "./snapshot_file.ts";
import { verifyReceived } from "./snapshot_reader.ts";
import type { SnapshotReceiver } from "./types.ts";

export type MemoryReceiverOptions = {
  readonly context: SnapshotContext;
  readonly ref: SnapshotRef;
  readonly sizeBytes: number;
  /** Called with the received file after all of it has been verified. */
  readonly verified: (file: DiskFile) => void;
};

export class MemorySnapshotReceiver implements SnapshotReceiver {
  readonly #options: MemoryReceiverOptions;
  readonly #file: MemoryFile;

  constructor(options: MemoryReceiverOptions) {
    this.#options = options;
    this.#file = new MemoryFile(snapshotName(options.ref.position));
  }

  get offset(): number {
    return this.#file.size();
  }

  write(offset: number, bytes: Uint8Array): Result<void, StorageError> {
    if (offset !== this.offset || offset + bytes.length > this.#options.sizeBytes) {
      return err(storageError("mismatch", this.#file.path, `no bytes are due at ${offset}`));
    }
    this.#file.writeAt(offset, bytes);
    return ok();
  }

  async finish(): Promise<Result<SnapshotHead, StorageError>> {
    const { context, ref, verified } = this.#options;
    const head = await verifyReceived(this.#file, context, ref.position);
    if (head.ok) verified(this.#file);
    return head;
  }

  suspend(): void {}

  discard(): void {}
}

/** A file in memory, as the pieces that have arrived. */
class MemoryFile implements DiskFile {
  readonly path: string;
  readonly #pieces: { readonly offset: number; readonly bytes: Uint8Array }[] = [];
  #sizeBytes = 0;

  constructor(path: string) {
    this.path = path;
  }

  writeAt(offset: number, bytes: Uint8Array): void {
    assert(offset === this.#sizeBytes, "pieces follow each other");
    if (bytes.length === 0) return;
    this.#pieces.push({ offset, bytes: bytes.slice() });
    this.#sizeBytes += bytes.length;
  }

  readAt(offset: number, buffer: Uint8Array): number {
    let filled = 0;
    for (let at = this.#pieceAt(offset); filled < buffer.length; at++) {
      const piece = this.#pieces[at];
      if (piece === undefined) break;
      const from = offset + filled - piece.offset;
      const part = piece.bytes.subarray(from, from + buffer.length - filled);
      buffer.set(part, filled);
      filled += part.length;
    }
    return filled;
  }

  size(): number {
    return this.#sizeBytes;
  }

  truncate(): void {
    assert(false, "a received snapshot is not truncated");
  }

  sync(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {}

  /** The index of the piece that contains the byte at `offset`. */
  #pieceAt(offset: number): number {
    let [low, high] = [0, this.#pieces.length];
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      if ((this.#pieces[middle] as { offset: number }).offset <= offset) low = middle;
      else high = middle;
    }
    return offset < this.#sizeBytes ? low : this.#pieces.length;
  }
}
