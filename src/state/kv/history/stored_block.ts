/** How a checkpoint names a block of the history. */

import type { ByteReader, ByteWriter } from "../../../base/mod.ts";
import { readPlace, writePlace } from "../items/item_codec.ts";
import type { StoredBlock } from "./history.ts";

export function writeStoredBlock(writer: ByteWriter, stored: StoredBlock): void {
  const { revision, timeMs, position, writtenBytes } = stored;
  writePlace(writer, stored);
  writer.u64(revision).u64(timeMs).u32(position === Infinity ? 0 : position + 1).u64(writtenBytes);
}

export function readStoredBlock(reader: ByteReader): StoredBlock {
  const place = readPlace(reader);
  const [revision, timeMs, next] = [reader.u64(), reader.u64(), reader.u32()];
  const [position, writtenBytes] = [next === 0 ? Infinity : next - 1, reader.u64()];
  return { ...place, revision, position, timeMs, writtenBytes, changeBytes: writtenBytes };
}
