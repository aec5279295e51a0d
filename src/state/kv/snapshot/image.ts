/**
 * Makes the image of a state from the blocks of its checkpoint, by putting each value where the
 * checkpoint has its place. An image is complete in itself, so backups and other nodes get that.
 */

import { ByteWriter, decode, invariant, limits } from "../../../base/mod.ts";
import { UnreadableError, type ValueStore } from "../../values/mod.ts";
import {
  readStoredItem,
  VERSION_AND_LEASE_BYTES_MAX,
  versionAndLeaseBytes,
  writeVersionAndLease,
} from "../items/item_codec.ts";
import {
  type Block,
  BLOCK_PREFIX_BYTES,
  ITEMS_BLOCK_TAG,
  LOCAL_BLOCK_TAGS,
  PLACED_ITEMS_BLOCK_TAG,
  PLACED_VERSIONED_ITEMS_BLOCK_TAG,
  VERSIONED_ITEMS_BLOCK_TAG,
} from "../snapshot_data.ts";
import type { StoredItem } from "../types.ts";

/** A block of an image that still lacks its values. */
export type ImagePart = {
  readonly hasCounts: boolean;
  readonly items: StoredItem[];
  sizeBytes: number;
};

/** The bytes of an item in an image, besides its key, content type, value and counts. */
const ITEM_BYTES = 18;

/**
 * The blocks of the image. Each is valid until the next, and the caller must hold the value files.
 * Throws UnreadableError.
 */
export async function* imageBlocks(
  checkpoint: Iterable<Block>,
  values: ValueStore,
): AsyncGenerator<Block, void, undefined> {
  // All blocks share one buffer, because allocating one takes longer than filling it.
  const writer = new ByteWriter(limits.snapshotBlockBytes, limits.turnBytesMax);
  for (const block of checkpoint) {
    const parts = imagePartsOf(block[0] as Uint8Array);
    if (parts === null) yield block;
    for (const part of parts ?? []) {
      const read = await values.readAll(part.items, "bulk");
      if (!read.ok) throw new UnreadableError(read.error);
      yield writeImagePart(writer.reset(), part, read.value);
    }
  }
}

/** The sizes of the blocks of the image that one block of a checkpoint becomes. */
export function imageBlockSizes(block: Uint8Array): number[] {
  return imagePartsOf(block)?.map(({ sizeBytes }) => sizeBytes) ?? [block.length];
}

/** What a block of a checkpoint becomes in the image, or null if it stays as it is. */
export function imagePartsOf(block: Uint8Array): ImagePart[] | null {
  const [tag = 0] = block;
  if (LOCAL_BLOCK_TAGS.includes(tag)) return [];
  const hasCounts = tag === PLACED_VERSIONED_ITEMS_BLOCK_TAG;
  if (!hasCounts && tag !== PLACED_ITEMS_BLOCK_TAG) return null;
  const parts: ImagePart[] = [];
  const read = decode(block.subarray(1), (reader) => {
    for (let left = reader.u32(); left > 0; left--) {
      const item = readStoredItem(reader, reader.bytes());
      const bytes = ITEM_BYTES + item.key.length + item.typeBytes + item.length;
      let part = parts.at(-1);
      const bytesMax = bytes + (hasCounts ? VERSION_AND_LEASE_BYTES_MAX : 0);
      if (part === undefined || part.sizeBytes + bytesMax > limits.snapshotBlockBytes) {
        parts.push(part = { hasCounts, items: [], sizeBytes: BLOCK_PREFIX_BYTES });
      }
      part.items.push(item);
      part.sizeBytes += bytes + (hasCounts ? versionAndLeaseBytes(item) : 0);
    }
  });
  invariant("S5", read.ok, () => "a verified block of a checkpoint cannot be decoded");
  return parts;
}

export function writeImagePart(
  writer: ByteWriter,
  { hasCounts, items }: ImagePart,
  values: readonly Uint8Array[],
): Block {
  writer.u8(hasCounts ? VERSIONED_ITEMS_BLOCK_TAG : ITEMS_BLOCK_TAG).u32(items.length);
  for (const [at, item] of items.entries()) {
    writer.bytes(item.key).text(item.contentType).u64(item.revision).bytes(
      values[at] as Uint8Array,
    );
    if (hasCounts) writeVersionAndLease(writer, item);
  }
  return writer.pieces();
}
