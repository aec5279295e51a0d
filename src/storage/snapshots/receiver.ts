/**
 * Receives a snapshot from a peer into `incoming/`. An interrupted transfer can be continued, even
 * from another peer, because the bytes are the same. The whole file is verified at the end, so a
 * part from an earlier run can be used without further checks.
 */

import { assert, type DiskFile, err, ok, type Result } from "../../base/mod.ts";
import type { SnapshotRef } from "../../consensus/raft/mod.ts";
import { type StorageError, storageError, tryDisk, tryDiskAsync } from "../format/errors.ts";
import type { SnapshotContext } from "./context.ts";
import { type SnapshotHead, snapshotName } from "../format/snapshot_file.ts";
import { verifyReceived } from "./reader.ts";
import type { SnapshotReceiver } from "../types.ts";

/** A sync is started when this many bytes have been written since the last one. */
const DIRTY_BYTES_MAX = 1024 * 1024;

export class SnapshotFileReceiver implements SnapshotReceiver {
  readonly #context: SnapshotContext;
  readonly #ref: SnapshotRef;
  readonly #sizeBytes: number;
  readonly #path: string;
  #file: DiskFile | undefined;
  #offset: number;
  /** How many bytes of the file an earlier, interrupted transfer has written. */
  readonly #resumedBytes: number;
  #dirtyBytes = 0;
  #syncing = false;
  #failure: StorageError | undefined;

  /** Opens the partial file of this transfer, and removes those of others. Throws DiskError. */
  constructor(context: SnapshotContext, transfer: { ref: SnapshotRef; sizeBytes: number }) {
    const { ref, sizeBytes } = transfer;
    assert(sizeBytes > 0, "a snapshot has bytes");
    this.#context = context;
    this.#ref = ref;
    this.#sizeBytes = sizeBytes;
    const { disk, incomingPath } = context;
    // The file name includes the size, so that a transfer of another size does not continue it.
    const name = `${sizeBytes}-${snapshotName(ref.position)}`;
    for (const other of disk.list(incomingPath)) {
      if (other !== name) disk.remove(`${incomingPath}/${other}`);
    }
    this.#path = `${incomingPath}/${name}`;
    this.#file = disk.open(this.#path, disk.exists(this.#path) ? "write" : "create");
    this.#offset = this.#file.size();
    if (this.#offset > sizeBytes) {
      this.#file.truncate(0);
      this.#offset = 0;
    }
    this.#resumedBytes = this.#offset;
  }

  get offset(): number {
    return this.#offset;
  }

  write(offset: number, bytes: Uint8Array): Result<void, StorageError> {
    if (this.#failure) return err(this.#failure);
    if (offset !== this.#offset) {
      return this.#mismatch(`bytes for offset ${offset} where ${this.#offset} is due`);
    }
    if (offset + bytes.length > this.#sizeBytes) {
      return this.#mismatch(`more bytes than the ${this.#sizeBytes} announced`);
    }
    const written = tryDisk(() => this.#open().writeAt(offset, bytes));
    if (!written.ok) return this.#cutBack(written.error);
    this.#offset += bytes.length;
    this.#dirtyBytes += bytes.length;
    this.#syncSometimes();
    return ok();
  }

  async finish(): Promise<Result<SnapshotHead, StorageError>> {
    if (this.#failure) return err(this.#failure);
    if (this.#offset !== this.#sizeBytes) {
      return this.#mismatch(`${this.#offset} of ${this.#sizeBytes} bytes have arrived`);
    }
    const { disk, path, incomingPath } = this.#context;
    const file = tryDisk(() => disk.open(this.#path, "read"));
    const { position } = this.#ref;
    const verified = file.ok ? await verifyReceived(file.value, this.#context, position) : file;
    if (!verified.ok) {
      this.suspend();
      tryDisk(() => disk.remove(this.#path)); // the next transfer starts from the beginning
      return verified;
    }
    const placed = await tryDiskAsync(async () => {
      await this.#rewriteResumed();
      await this.#open().sync();
      this.suspend();
      disk.rename(this.#path, `${path}/${snapshotName(position)}`);
      await disk.syncDirectory(path);
      await disk.syncDirectory(incomingPath);
    });
    if (!placed.ok) return placed;
    this.#context.added(verified.value);
    return verified;
  }

  suspend(): void {
    const file = this.#file;
    this.#file = undefined;
    if (file !== undefined) tryDisk(() => file.close());
  }

  /**
   * Writes the bytes from an earlier transfer again, because their sync may have failed. The kernel
   * then counts the pages as clean although they are not on the device, and a sync would skip them.
   */
  async #rewriteResumed(): Promise<void> {
    const file = this.#open();
    for (let offset = 0; offset < this.#resumedBytes; offset += DIRTY_BYTES_MAX) {
      const bytes = new Uint8Array(Math.min(DIRTY_BYTES_MAX, this.#resumedBytes - offset));
      const read = file.readAt(offset, bytes);
      assert(read === bytes.length, "a verified file has all its bytes");
      file.writeAt(offset, bytes);
      await file.sync();
    }
  }

  /**
   * Cuts off what a failed write may have stored, because the file's size is the offset at which a
   * continued transfer starts.
   */
  #cutBack(error: StorageError): Result<never, StorageError> {
    const cut = tryDisk(() => this.#open().truncate(this.#offset));
    if (!cut.ok) this.#failure = cut.error;
    return err(error);
  }

  /**
   * Syncs now and then, so that little data waits in the page cache. The bytes count as durable
   * only after `finish`, which syncs again.
   */
  #syncSometimes(): void {
    if (this.#syncing || this.#dirtyBytes < DIRTY_BYTES_MAX) return;
    this.#syncing = true;
    this.#dirtyBytes = 0;
    tryDiskAsync(() => this.#open().sync()).then((synced) => {
      this.#syncing = false;
      if (!synced.ok) this.#failure = synced.error;
    });
  }

  #mismatch(reason: string): Result<never, StorageError> {
    return err(storageError("mismatch", this.#path, reason));
  }

  #open(): DiskFile {
    assert(this.#file !== undefined, "a receiver is not used after finish or suspend");
    return this.#file;
  }
}
