/** The binary encoding of the parts of items, and of lists, in commands, outcomes and snapshots. */

import { type ByteReader, type ByteWriter, DecodeError, limits } from "../../../base/mod.ts";
import type { Place } from "../../values/mod.ts";
import { readLeaseId } from "./leases.ts";
import type { Item, KeyRange, StoredItem } from "../types.ts";

const TEXT_LENGTH_BYTES = 2;
const REVISION_AND_PLACE_BYTES = 24;
/** Flags for the optional fields after an item: creation revision and version, and lease. */
const REWRITTEN = 1;
const LEASED = 2;
const COUNT_FLAGS = [0, REWRITTEN, LEASED, REWRITTEN | LEASED];

type Counts = Pick<Item, "created" | "version" | "lease">;

const NO_COUNTS: Counts = {};

export const VERSION_AND_LEASE_BYTES_MAX = 25;

/** Most items have the content type of the one before. */
let lastContentType = "";

export function readKey(reader: ByteReader): Uint8Array {
  const key = reader.bytes();
  if (key.length === 0 || key.length > limits.keyBytesMax) {
    throw new DecodeError(`key of ${key.length} bytes`);
  }
  return key;
}

export function readContentType(reader: ByteReader): string {
  const before = reader.offset;
  const contentType = lastContentType = reader.text(lastContentType);
  if (reader.offset - before > TEXT_LENGTH_BYTES + limits.contentTypeBytesMax) {
    throw new DecodeError("content type too long");
  }
  return contentType;
}

export function readValue(reader: ByteReader): Uint8Array {
  const value = reader.bytes();
  if (value.length > limits.valueBytesCeiling) throw new DecodeError("value too long");
  return value;
}

export function writeRange(writer: ByteWriter, { start, end }: KeyRange): void {
  writeBoolean(writer.bytes(start), end !== null);
  if (end !== null) writer.bytes(end);
}

/** Reads a range of keys. Unlike keys, its bounds may be empty. */
export function readRange(reader: ByteReader, boundBytesMax: number): KeyRange {
  const readBound = (): Uint8Array => {
    const bound = reader.bytes();
    if (bound.length > boundBytesMax) throw new DecodeError(`bound of ${bound.length} bytes`);
    return bound;
  };
  return { start: readBound(), end: readBoolean(reader) ? readBound() : null };
}

/** Writes an item's "counts": creation revision, version and lease (from format level 3 on). */
export function writeVersionAndLease(
  writer: ByteWriter,
  { created = 0, version = 1, lease }: Counts,
): void {
  writer.u8((version > 1 ? REWRITTEN : 0) | (lease === undefined ? 0 : LEASED));
  if (version > 1) writer.u64(created).u64(version);
  if (lease !== undefined) writer.i64(lease);
}

export function versionAndLeaseBytes({ version, lease }: StoredItem): number {
  return 1 + (version > 1 ? 16 : 0) + (lease === undefined ? 0 : 8);
}

/** Reads what `writeVersionAndLease` has written. The result has only the fields that it found. */
export function readVersionAndLease(reader: ByteReader): Counts {
  const flags = reader.tag(COUNT_FLAGS, "flags of an item");
  let counts = NO_COUNTS;
  if (flags & REWRITTEN) {
    const [created, version] = [reader.u64(), reader.u64()];
    if (created === 0 || version < 2) throw new DecodeError("impossible counts of an item");
    counts = { created, version };
  }
  return flags & LEASED ? { ...counts, lease: readLeaseId(reader) } : counts;
}

export function writePlace(writer: ByteWriter, { file, offset, length, check }: Place): void {
  writer.u32(file).u32(offset).u32(length).u32(check);
}

export function readPlace(reader: ByteReader): Place {
  return { file: reader.u32(), offset: reader.u32(), length: reader.u32(), check: reader.u32() };
}

/** Writes an item for a checkpoint or the history, without its key and its expiry time. */
export function writeStoredItem(writer: ByteWriter, stored: StoredItem): void {
  writePlace(writer.text(stored.contentType).u64(stored.revision), stored);
  writeVersionAndLease(writer, stored);
}

/** The offset of the revision of the stored item that begins at `start`. */
export function storedItemRevisionAt(bytes: Uint8Array, start: number): number {
  return start + TEXT_LENGTH_BYTES + ((bytes[start] as number) | (bytes[start + 1] as number) << 8);
}

/** The offset after the stored item that begins at `start`. */
export function storedItemEnd(bytes: Uint8Array, start: number): number {
  const flagsAt = storedItemRevisionAt(bytes, start) + REVISION_AND_PLACE_BYTES;
  const flags = bytes[flagsAt] as number;
  return flagsAt + 1 + (flags & REWRITTEN ? 16 : 0) + (flags & LEASED ? 8 : 0);
}

export function readStoredItem(reader: ByteReader, key: Uint8Array, expiresMs = 0): StoredItem {
  const typeAt = reader.offset;
  const contentType = lastContentType = reader.text(lastContentType);
  const typeBytes = reader.offset - typeAt - TEXT_LENGTH_BYTES;
  const revision = reader.u64();
  const { file, offset, length, check } = readPlace(reader);
  if (length > limits.valueBytesCeiling) throw new DecodeError("value too long");
  const { created = revision, version = 1, lease } = readVersionAndLease(reader);
  return {
    key,
    contentType,
    typeBytes,
    revision,
    file,
    offset,
    length,
    check,
    created,
    version,
    lease,
    expiresMs,
  };
}

export function writeBoolean(writer: ByteWriter, value: boolean): void {
  writer.u8(value ? 1 : 0);
}

export function readBoolean(reader: ByteReader): boolean {
  return reader.tag([0, 1], "boolean") === 1;
}

export function writeList<T>(
  writer: ByteWriter,
  many: readonly T[],
  write: (writer: ByteWriter, one: T) => void,
): ByteWriter {
  writer.u16(Math.min(many.length, 0xffff)); // a count that wrapped around could look valid
  for (const one of many) write(writer, one);
  return writer;
}

export function readList<T>(
  reader: ByteReader,
  read: (reader: ByteReader) => T,
  countMax: number = limits.operationsPerLargeCommandMax,
): T[] {
  const count = reader.u16();
  if (count > countMax) throw new DecodeError("too many operations");
  const many = new Array<T>(count); // a growing array would start with space for 17
  for (let at = 0; at < count; at++) many[at] = read(reader);
  return many;
}
