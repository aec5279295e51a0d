/**
 * A WAL segment file: its name, its first frame, and its creation. The first frame contains the
 * owner of the log and the state at this point, so that all earlier segments can be deleted once a
 * snapshot covers them.
 */

import {
  type ByteReader,
  bytesEqual,
  type ByteWriter,
  decode,
  DecodeError,
  type Disk,
  DiskError,
  type DiskFile,
  type Hash,
  replaceFile,
  type Result,
} from "../../base/mod.ts";
import {
  type NodeId,
  readPosition,
  readSnapshotRef,
  writePosition,
  writeSnapshotRef,
} from "../../consensus/raft/mod.ts";
import type { FrameWriter } from "./frame.ts";
import type { LogState } from "./log_shape.ts";
import { readHardState, writeHardState } from "./records.ts";

/** The cluster, data directory and node that a file belongs to. */
export type DataFileOwner = {
  readonly cluster: Uint8Array;
  readonly directory: Uint8Array;
  readonly node: NodeId;
};

export type SegmentHead = DataFileOwner & LogState;

export const ID_BYTES = 16;
/**
 * The checksum seed of a segment's first frame. It is fixed, because that frame must be readable
 * before its data directory is known.
 */
export const HEAD_CHECKSUM_SEED = 0;
export const TEMP_SUFFIX = ".tmp";
const SEGMENT_NAME = /^(\d{16})\.wal$/;

export function segmentName(firstSequence: number): string {
  return `${String(firstSequence).padStart(16, "0")}.wal`;
}

/** The sequence number in the name of a segment file, or undefined for other names. */
export function segmentSequence(name: string): number | undefined {
  const match = SEGMENT_NAME.exec(name);
  return match === null ? undefined : Number(match[1]);
}

/**
 * The checksum seed of the log's frames, which clients do not know. So a value that contains the
 * bytes of a frame is never taken for a frame when recovery searches the file.
 */
export function recordsChecksumSeed(hash: Hash, directory: Uint8Array): number {
  return hash.crc32(directory);
}

export function writeOwner(writer: ByteWriter, owner: DataFileOwner): void {
  writer.raw(owner.cluster).raw(owner.directory).text(owner.node);
}

/** Reads an owner. Its ids are copied, so they stay valid when the input is reused. */
export function readOwner(reader: ByteReader): DataFileOwner {
  const cluster = reader.raw(ID_BYTES).slice();
  const directory = reader.raw(ID_BYTES).slice();
  return { cluster, directory, node: reader.text() };
}

export type OwnerComparison = "same" | "otherCluster" | "otherNode" | "otherDirectory";

export function compareOwner(found: DataFileOwner, expected: DataFileOwner): OwnerComparison {
  if (!bytesEqual(found.cluster, expected.cluster)) return "otherCluster";
  if (found.node !== expected.node) return "otherNode";
  return bytesEqual(found.directory, expected.directory) ? "same" : "otherDirectory";
}

export function writeSegmentHead(writer: ByteWriter, head: SegmentHead): void {
  writeOwner(writer, head);
  writeHardState(writer, head.hard);
  writeSnapshotRef(writer, head.snapshotRef);
  writePosition(writer, head.last);
}

export function readSegmentHead(payload: Uint8Array): Result<SegmentHead, string> {
  return decode(payload, (reader) => {
    const owner = readOwner(reader);
    const hard = readHardState(reader);
    const snapshotRef = readSnapshotRef(reader);
    const last = readPosition(reader);
    if (last.index < snapshotRef.position.index) {
      throw new DecodeError("the log ends before its mark");
    }
    return { ...owner, hard, snapshotRef, last };
  });
}

/** Where the next segment is created, and what its first frame contains. */
export type CreateSegmentOptions = {
  readonly walPath: string;
  readonly sequence: number;
  readonly previous: number;
  readonly head: SegmentHead;
};

export type NewSegment = {
  readonly file: DiskFile;
  /** The size of the segment's first frame. */
  readonly sizeBytes: number;
  /** The size of the file, including preallocated space. */
  readonly fileBytes: number;
  readonly check: number;
};

/**
 * Creates the segment. After a loss of power it is either complete or absent (invariant W7). Throws
 * DiskError, and leaves the temporary file to the next attempt.
 */
export async function createSegment(
  disk: Disk,
  frame: FrameWriter,
  { walPath, sequence, previous, head }: CreateSegmentOptions,
): Promise<NewSegment> {
  const path = `${walPath}/${segmentName(sequence)}`;
  const sealed = sealSegmentHead(frame, { sequence, previous, head });
  await writeDurably(disk, path, sealed.bytes);
  const file = disk.open(path, "write");
  const sizeBytes = sealed.bytes.length;
  return { file, sizeBytes, fileBytes: sizeBytes, check: sealed.check };
}

/** Writes a small file atomically: temporary name, sync, rename, sync of the directory. */
export async function writeDurably(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  await replaceFile(disk, { path, temporary: `${path}${TEMP_SUFFIX}` }, bytes);
  await disk.syncDirectory(path.slice(0, path.lastIndexOf("/")));
}

/**
 * {@link writeDurably} for a file that keeps its length and fits into one sector. A full device has
 * no space for a temporary file, so the old file is then overwritten, which is safe because a
 * sector is written atomically.
 */
export async function rewriteSmallFile(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  try {
    await writeDurably(disk, path, bytes);
  } catch (error) {
    if (!(error instanceof DiskError && error.code === "full")) throw error;
    disk.remove(`${path}${TEMP_SUFFIX}`);
    if (!disk.exists(path)) throw error;
    await writeAndClose(disk.open(path, "write"), bytes);
  }
}

/** Writes `bytes` at the start of the file, syncs the file and closes it. */
export async function writeAndClose(file: DiskFile, bytes: Uint8Array): Promise<void> {
  try {
    file.writeAt(0, bytes);
    await file.sync();
  } finally {
    file.close();
  }
}

export function sealSegmentHead(
  frame: FrameWriter,
  { sequence, previous, head }: Omit<CreateSegmentOptions, "walPath">,
): ReturnType<FrameWriter["seal"]> {
  writeSegmentHead(frame.begin(), head);
  return frame.seal({ kind: "segment", sequence, previous, offset: 0, seed: HEAD_CHECKSUM_SEED });
}
