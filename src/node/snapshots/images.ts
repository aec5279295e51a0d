/**
 * Reads a stored snapshot as an image, for a follower or a backup. If the snapshot is a checkpoint,
 * the image is generated on the fly from the checkpoint and the value files.
 */

import {
  type Clock,
  concat,
  err,
  type Hash,
  limits,
  type MaybePromise,
  ok,
  type Result,
} from "../../base/mod.ts";
import { imageBlocks, imageBlockSizes, UnreadableError } from "../../state/kv/mod.ts";
import {
  describeWithoutRemedy,
  snapshotFileBytes,
  type SnapshotReader,
  SnapshotStream,
} from "../../storage/mod.ts";
import type { ValueStore } from "../../state/values/mod.ts";

type Ports = { readonly hash: Hash; readonly clock: Clock; readonly values: ValueStore };

/** The bytes of an image file. */
export type Image = {
  readonly sizeBytes: number;
  /** Returns about `limits.snapshotChunkBytes` from `offset` on. Calls must not overlap. */
  read(offset: number): MaybePromise<Result<Uint8Array, string>>;
};

const ENDS_EARLY = "the snapshot ends early";

/** The snapshot file has turned out to be unreadable. */
class SnapshotError extends Error {}

/** Opens the snapshot in `reader` as an image. Keep `reader` open while the image is being read. */
export function openImage(
  reader: SnapshotReader,
  ports: Ports,
): MaybePromise<Result<Image, string>> {
  if (reader.head.valueFiles !== undefined) return CheckpointImage.open(reader, ports);
  return ok({
    sizeBytes: reader.sizeBytes,
    read(offset) {
      const bytes = reader.readRaw(offset, limits.snapshotChunkBytes);
      if (!bytes.ok) return err(describeWithoutRemedy(bytes.error));
      return bytes.value.length > 0 ? bytes : err(ENDS_EARLY);
    },
  });
}

/**
 * Yields the image in chunks, and stops at the first error. A chunk is valid only until the next
 * one is requested.
 *
 * Set `isForMember` only if the image goes to a cluster member. The image then includes the random
 * ids of the Raft terms, which are secret because nodes use them to prove their membership.
 */
export async function* imageChunks(
  reader: SnapshotReader,
  { hash, values, isForMember }: Omit<Ports, "clock"> & { readonly isForMember: boolean },
): AsyncGenerator<Result<Uint8Array, string>, void, undefined> {
  const file = new SnapshotStream(hash);
  try {
    for (const chunk of file.head(reader.head, { isForMember })) yield ok(chunk);
    for await (const block of imageBlocks(blocksOf(reader), values)) {
      for (const chunk of file.blocks([block])) yield ok(chunk);
    }
    for (const chunk of file.trailer(reader.digest as string)) yield ok(chunk);
  } catch (error) {
    if (!(error instanceof SnapshotError || error instanceof UnreadableError)) throw error;
    yield err(error.message);
  }
}

function* blocksOf(reader: SnapshotReader): Generator<[Uint8Array], void, undefined> {
  reader.rewind();
  while (true) {
    const block = reader.next();
    if (!block.ok) throw new SnapshotError(describeWithoutRemedy(block.error));
    if (block.value === undefined) return;
    yield [block.value];
  }
}

class CheckpointImage implements Image {
  readonly sizeBytes: number;
  readonly #reader: SnapshotReader;
  readonly #ports: Ports;
  #chunks: ReturnType<typeof imageChunks> | undefined;
  /**
   * The most recently generated chunk, which ends at offset `#end`. It is kept because the sender
   * asks for it again if the link's send buffer was full.
   */
  #last: Uint8Array = new Uint8Array();
  #end = 0;

  private constructor(reader: SnapshotReader, ports: Ports, sizeBytes: number) {
    this.#reader = reader;
    this.#ports = ports;
    this.sizeBytes = sizeBytes;
  }

  /** Scans the checkpoint to compute the image's size, which the first chunk must announce. */
  static async open(reader: SnapshotReader, ports: Ports): Promise<Result<Image, string>> {
    const sizes: number[] = [];
    try {
      for (const [block] of blocksOf(reader)) {
        sizes.push(...imageBlockSizes(block));
        await ports.clock.yield();
      }
    } catch (error) {
      if (!(error instanceof SnapshotError)) throw error;
      return err(error.message);
    }
    return ok(new CheckpointImage(reader, ports, snapshotFileBytes(reader.head, sizes)));
  }

  /**
   * Reads from `offset` on. Each frame's checksum depends on the frames before it. So seeking
   * forward generates the skipped bytes too, and seeking before the last chunk starts over.
   */
  async read(offset: number): Promise<Result<Uint8Array, string>> {
    if (this.#chunks === undefined || offset < this.#end - this.#last.length) {
      this.#chunks = imageChunks(this.#reader, { ...this.#ports, isForMember: true });
      [this.#last, this.#end] = [new Uint8Array(), 0];
    }
    while (offset >= this.#end) {
      // Let other tasks run. If all values are cached, nothing else in this loop waits for I/O.
      await this.#ports.clock.yield();
      const parts: Uint8Array[] = [];
      for (let bytes = 0; bytes < limits.snapshotChunkBytes / 2;) {
        const { done, value: chunk } = await this.#chunks.next();
        if (done) break;
        if (!chunk.ok) return chunk;
        parts.push(chunk.value.slice());
        bytes += chunk.value.length;
      }
      if (parts.length === 0) return err(ENDS_EARLY);
      this.#last = parts.length === 1 ? parts[0] as Uint8Array : concat(parts);
      this.#end += this.#last.length;
    }
    return ok(this.#last.subarray(offset - (this.#end - this.#last.length)));
  }
}
