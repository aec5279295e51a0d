/**
 * Writes a snapshot under a temporary name, until `finish` renames it. A node syncs the file after
 * every MiB, so that a sync of its log never waits for a whole snapshot.
 */

import {
  assert,
  concat,
  type DiskFile,
  lengthOf,
  ok,
  processInChunks,
  type Result,
} from "../../base/mod.ts";
import { appendOnlyFile, BulkWriter } from "../files/bulk_writer.ts";
import { type StorageError, tryDisk, tryDiskAsync } from "../format/errors.ts";
import { FrameWriter } from "../format/frame.ts";
import { TEMP_SUFFIX } from "../format/segment.ts";
import type { SnapshotContext } from "./context.ts";
import {
  SnapshotEncoder,
  type SnapshotHead,
  snapshotName,
  type SnapshotPart,
} from "../format/snapshot_file.ts";
import type { SnapshotWriter } from "../types.ts";

/** How many bytes are written between two syncs. */
const SYNC_BYTES = 1024 * 1024;
const DIGEST_BYTES_MAX = 255;

export class SnapshotFileWriter implements SnapshotWriter {
  readonly #context: SnapshotContext;
  readonly #head: SnapshotHead;
  readonly #path: string;
  readonly #encoder: SnapshotEncoder;
  #file: DiskFile | undefined;
  #dirtyBytes = 0;
  /** The bulk writer and its second file handle, which are used only during `keva restore`. */
  readonly #bulk: BulkWriter | undefined;
  readonly #syncHandle: DiskFile | undefined;
  #blocks = 0;
  #bytes = 0;

  /** Creates the temporary file and writes its first frame. Throws DiskError. */
  constructor(
    context: SnapshotContext,
    head: SnapshotHead,
    name = snapshotName(head.ref.position),
  ) {
    this.#context = context;
    this.#head = head;
    this.#path = `${context.path}/${name}`;
    this.#encoder = new SnapshotEncoder(new FrameWriter(context.hash));
    context.disk.remove(this.#path + TEMP_SUFFIX);
    this.#file = context.disk.open(this.#path + TEMP_SUFFIX, "create");
    const { offset, pieces } = this.#encoder.encode({ kind: "head", head });
    try {
      this.#file.writeAt(offset, concat(pieces));
      if (!context.isOffline) return;
      this.#syncHandle = context.disk.open(this.#file.path, "write");
      this.#bulk = new BulkWriter(appendOnlyFile(this.#file, this.#syncHandle, lengthOf(pieces)));
    } catch (error) {
      this.abort(); // The caller gets no writer that it could abort.
      throw error;
    }
  }

  async append(...block: Uint8Array[]): Promise<Result<void, StorageError>> {
    const lengthBytes = lengthOf(block);
    assert(lengthBytes > 0, "a block has bytes"); // the frame limits its size
    const written = await tryDiskAsync(() => this.#write({ kind: "block", block }));
    if (!written.ok) return written;
    this.#blocks++;
    this.#bytes += lengthBytes;
    return this.#dirtyBytes < SYNC_BYTES ? ok() : await tryDiskAsync(() => this.#sync());
  }

  async finish(digest: string): Promise<Result<void, StorageError>> {
    assert(digest.length <= DIGEST_BYTES_MAX, "a digest of reasonable length");
    const { disk, path } = this.#context;
    const finished = await tryDiskAsync(async () => {
      const trailer = { blocks: this.#blocks, bytes: this.#bytes, digest };
      await this.#write({ kind: "trailer", trailer });
      await (this.#bulk?.finish() ?? this.#sync());
      this.#syncHandle?.close();
      this.#open().close();
      this.#file = undefined;
      this.#context.naming(this.#head);
      disk.rename(this.#path + TEMP_SUFFIX, this.#path);
      await disk.syncDirectory(path);
    });
    if (finished.ok) this.#context.added(this.#head);
    else this.abort();
    return finished;
  }

  abort(): void {
    const file = this.#file;
    if (file === undefined) return;
    this.#file = undefined;
    // Errors are ignored: the next snapshot at this position or the next start removes the file.
    tryDisk(() => this.#syncHandle?.close());
    tryDisk(() => file.close());
    tryDisk(() => this.#context.disk.remove(this.#path + TEMP_SUFFIX));
  }

  async #write(part: SnapshotPart<readonly Uint8Array[]>): Promise<void> {
    const { offset, pieces, lengthBytes } = this.#encoder.encode(part);
    if (this.#bulk !== undefined) {
      for (const piece of pieces) await this.#bulk.append(piece);
      return;
    }
    const write = (bytes: Uint8Array, at: number) => this.#open().writeAt(offset + at, bytes);
    await processInChunks(this.#context.clock, pieces, write);
    this.#dirtyBytes += lengthBytes;
  }

  async #sync(): Promise<void> {
    this.#dirtyBytes = 0;
    await this.#open().sync();
  }

  #open(): DiskFile {
    assert(this.#file !== undefined, "a snapshot writer is not used after finish or abort");
    return this.#file;
  }
}
