/**
 * The format of a snapshot file: a head with cluster, position and membership, the blocks of the
 * snapshot data, and a trailer, without which the file is incomplete. An image does not depend on
 * the node that wrote it, so peers can copy the file as it is. The head of a checkpoint also names
 * the value files that it needs.
 */

import {
  ByteWriter,
  decode,
  type DiskFile,
  err,
  type Hash,
  lengthOf,
  limits,
  ok,
  type Result,
} from "../../base/mod.ts";
import {
  type Position,
  readSnapshotRef,
  type SnapshotRef,
  writeSnapshotRef,
} from "../../consensus/raft/mod.ts";
import type { FileExtent } from "../../state/values/mod.ts";
import { type StorageError, storageError, tryDisk } from "./errors.ts";
import {
  type Frame,
  FRAME_BYTES_MAX,
  frameBytes,
  type FrameHeader,
  type FramePieces,
  FrameWriter,
  HEADER_BYTES,
  parseFrame,
  parseHeader,
} from "./frame.ts";
import { ID_BYTES } from "./segment.ts";

/** The checksum seed is fixed, because a snapshot file must be the same on all nodes. */
const SEED = 0;
const FIRST_SEQUENCE = 1;
const SNAPSHOT_NAME = /^(\d{16})-(\d+)\.snap$/;

export type SnapshotHead = {
  readonly cluster: Uint8Array;
  readonly ref: SnapshotRef;
  /** The format level of the snapshot data, which is also the version in each frame's header. */
  readonly level: number;
  /** Set if the snapshot is a checkpoint: the files that have its values. */
  readonly valueFiles?: readonly FileExtent[] | undefined;
};
export type SnapshotTrailer = {
  readonly blocks: number;
  readonly bytes: number;
  readonly digest: string;
};
export type SnapshotPart<Block = Uint8Array> =
  | { readonly kind: "head"; readonly head: SnapshotHead }
  | { readonly kind: "block"; readonly block: Block }
  | { readonly kind: "trailer"; readonly trailer: SnapshotTrailer };

export function snapshotName(position: Position): string {
  return `${String(position.index).padStart(16, "0")}-${position.term}.snap`;
}

export function snapshotPosition(name: string): Position | undefined {
  const match = SNAPSHOT_NAME.exec(name);
  return match === null ? undefined : { index: Number(match[1]), term: Number(match[2]) };
}

/** Encodes the parts of a snapshot as frames, each with the checksum of the frame before it. */
export class SnapshotEncoder {
  readonly #frame: FrameWriter;
  #sequence = FIRST_SEQUENCE;
  #previous = 0;
  #offset = 0;

  constructor(frame: FrameWriter) {
    this.#frame = frame;
  }

  /** Returns the next frame and its offset in the file. The frame is valid until the next call. */
  encode(part: SnapshotPart<readonly Uint8Array[]>): FramePieces & { readonly offset: number } {
    const writer = this.#frame.begin();
    if (part.kind === "head") {
      this.#frame.version = part.head.level;
      writeHead(writer, part.head);
    } else if (part.kind === "block") {
      for (const piece of part.block) writer.raw(piece);
    } else {
      const { blocks, bytes, digest } = part.trailer;
      writer.u64(blocks).u64(bytes).text(digest);
    }
    const offset = this.#offset;
    const sealed = this.#frame.sealPieces({
      kind: part.kind !== "head" ? part.kind : part.head.valueFiles ? "checkpoint" : "snapshot",
      sequence: this.#sequence,
      previous: this.#previous,
      offset,
      seed: SEED,
    });
    this.#sequence++;
    this.#previous = sealed.check;
    this.#offset += sealed.lengthBytes;
    return { ...sealed, offset };
  }
}

type Chunks = Generator<Uint8Array, void, undefined>;

/**
 * Encodes an image as chunks to send elsewhere. A chunk is a frame, or a part of a long
 * frame, and is valid until the next chunk is requested.
 */
export class SnapshotStream {
  readonly #encoder: SnapshotEncoder;
  #blocks = 0;
  #bytes = 0;

  constructor(hash: Hash) {
    this.#encoder = new SnapshotEncoder(new FrameWriter(hash));
  }

  /** Encodes the first frame. Only a member gets the terms' random ids, which prove membership. */
  head({ cluster, ref, level }: SnapshotHead, { isForMember = false } = {}): Chunks {
    const { position, membership } = ref;
    const head = { cluster, ref: isForMember ? ref : { position, membership }, level };
    return this.#encode({ kind: "head", head });
  }

  *blocks(blocks: Iterable<readonly Uint8Array[]>): Chunks {
    for (const block of blocks) {
      this.#blocks++;
      this.#bytes += lengthOf(block);
      yield* this.#encode({ kind: "block", block });
    }
  }

  trailer(digest: string): Chunks {
    const trailer = { blocks: this.#blocks, bytes: this.#bytes, digest };
    return this.#encode({ kind: "trailer", trailer });
  }

  *#encode(part: SnapshotPart<readonly Uint8Array[]>): Chunks {
    for (const piece of this.#encoder.encode(part).pieces) {
      for (let at = 0; at < piece.length; at += limits.turnBytesMax) {
        yield piece.subarray(at, at + limits.turnBytesMax);
      }
    }
  }
}

/** A whole image, as the chunks of a {@link SnapshotStream}. It throws what `blocks` throws. */
export async function* snapshotFrames(
  hash: Hash,
  head: SnapshotHead,
  { blocks, digest }: {
    readonly blocks: AsyncIterable<readonly Uint8Array[]>;
    readonly digest: string;
  },
): AsyncGenerator<Uint8Array, void, undefined> {
  const file = new SnapshotStream(hash);
  yield* file.head(head);
  for await (const block of blocks) yield* file.blocks([block]);
  yield* file.trailer(digest);
}

/** The size of the image for a member that has this head, and blocks of these sizes. */
export function snapshotFileBytes(
  { cluster, ref, level }: SnapshotHead,
  blocks: readonly number[],
): number {
  const headBytes = frameBytes(writeHead(new ByteWriter(), { cluster, ref, level }).length);
  return blocks.reduce((sum, bytes) => sum + frameBytes(bytes), headBytes + TRAILER_BYTES);
}

export type ReadableFile = Pick<DiskFile, "path" | "readAt" | "size">;

/** Reads a snapshot file part by part, and verifies each one. */
export class SnapshotDecoder {
  readonly #file: ReadableFile;
  readonly #hash: Hash;
  #sequence = FIRST_SEQUENCE;
  #previous = 0;
  #offset = 0;
  #blocks = 0;
  #bytes = 0;
  #ended = false;
  /** The buffer that all short frames reuse, because allocating is slower than reading. */
  #buffer = new Uint8Array(0);

  constructor(file: ReadableFile, hash: Hash) {
    this.#file = file;
    this.#hash = hash;
  }

  /** Offset of the next frame. */
  get offset(): number {
    return this.#offset;
  }

  /**
   * Returns the head, the next block or the trailer, and undefined at the end of the file. A block
   * is valid until the next call, except for its long values: those above `limits.turnBytesMax`,
   * which are not copied.
   */
  next(): Result<SnapshotPart | undefined, StorageError> {
    if (this.#ended) return this.#expectEnd();
    const read = this.#readFrame();
    if (!read.ok) return read;
    const { header, endOffset } = read.value;
    const { sequence, previous, check } = header;
    if (sequence !== this.#sequence || previous !== this.#previous) {
      return this.#corrupt(`frame ${sequence} stands where frame ${this.#sequence} belongs`);
    }
    const part = this.#decode(read.value);
    if (!part.ok) return this.#corrupt(part.error);
    this.#sequence++;
    this.#previous = check;
    this.#offset += endOffset;
    return part;
  }

  #readFrame(): Result<Frame, StorageError> {
    const beginning = new Uint8Array(HEADER_BYTES);
    const begun = tryDisk(() => this.#file.readAt(this.#offset, beginning));
    if (!begun.ok) return begun;
    if (begun.value < HEADER_BYTES) return this.#corrupt("the file ends early");
    const options = { hash: this.#hash, seed: SEED };
    const header = parseHeader(beginning, 0, options);
    if (header === undefined) return this.#corrupt("a header does not match its check");
    const size = frameBytes(header.lengthBytes);
    if (size > FRAME_BYTES_MAX) return this.#corrupt(`a frame of ${size} bytes`);
    if (size > limits.turnBytesMax) { // a damaged length must not allocate much memory
      const left = tryDisk(() => this.#file.size() - this.#offset);
      if (!left.ok) return left;
      if (size > left.value) return this.#corrupt("the file ends early");
    }
    const bytes = this.#bufferFor(size);
    bytes.set(beginning);
    const rest = bytes.subarray(HEADER_BYTES);
    const filled = tryDisk(() => this.#file.readAt(this.#offset + HEADER_BYTES, rest));
    if (!filled.ok) return filled;
    if (filled.value < rest.length) return this.#corrupt("the file ends early");
    const parsed = parseFrame(bytes, 0, options);
    if (parsed.state === "valid") return ok(parsed.frame);
    if (parsed.state === "newer") return this.#refuse("version", "it has a newer format version");
    return this.#corrupt("a payload does not match its check");
  }

  #bufferFor(sizeBytes: number): Uint8Array {
    if (sizeBytes > limits.turnBytesMax) return new Uint8Array(sizeBytes);
    if (sizeBytes > this.#buffer.length) this.#buffer = new Uint8Array(sizeBytes);
    return this.#buffer.subarray(0, sizeBytes);
  }

  #decode({ header, payload }: Frame): Result<SnapshotPart, string> {
    const { kind } = header;
    if (isHeadFrame(header) !== (this.#sequence === FIRST_SEQUENCE)) {
      return err(`a frame of kind ${kind} where it cannot be`);
    }
    if (isHeadFrame(header)) return decodeHead(payload, header);
    if (kind === "block") {
      this.#blocks++;
      this.#bytes += payload.length;
      return ok({ kind: "block", block: payload });
    }
    if (kind !== "trailer") return err(`a frame of kind ${kind} in a snapshot`);
    const trailer = decodeTrailer(payload);
    if (!trailer.ok) return trailer;
    const { blocks, bytes } = trailer.value;
    if (blocks !== this.#blocks || bytes !== this.#bytes) {
      return err(`the trailer counts ${blocks} blocks, ${this.#blocks} were read`);
    }
    this.#ended = true;
    return ok({ kind: "trailer", trailer: trailer.value });
  }

  #expectEnd(): Result<undefined, StorageError> {
    const size = tryDisk(() => this.#file.size());
    if (!size.ok) return size;
    if (size.value !== this.#offset) return this.#corrupt("bytes follow the trailer");
    return ok(undefined);
  }

  #corrupt(reason: string): Result<never, StorageError> {
    return this.#refuse("corrupt", reason);
  }

  #refuse(code: "corrupt" | "version", reason: string): Result<never, StorageError> {
    return err(storageError(code, this.#file.path, reason, this.#offset));
  }
}

export function isHeadFrame({ kind }: FrameHeader): boolean {
  return kind === "snapshot" || kind === "checkpoint";
}

function writeHead(writer: ByteWriter, { cluster, ref, valueFiles }: SnapshotHead): ByteWriter {
  writeSnapshotRef(writer.raw(cluster), ref);
  if (valueFiles !== undefined) writer.u32(valueFiles.length);
  for (const { number, length } of valueFiles ?? []) writer.u32(number).u64(length);
  return writer;
}

export function decodeHead(
  payload: Uint8Array,
  { kind, version: level }: FrameHeader,
): Result<SnapshotPart, string> {
  return decode(payload, (reader) => {
    const head = { cluster: reader.raw(ID_BYTES).slice(), ref: readSnapshotRef(reader), level };
    if (kind !== "checkpoint") return { kind: "head", head };
    const valueFiles: FileExtent[] = [];
    for (let left = reader.u32(); left > 0; left--) {
      valueFiles.push({ number: reader.u32(), length: reader.u64() });
    }
    return { kind: "head", head: { ...head, valueFiles } };
  });
}

function decodeTrailer(payload: Uint8Array): Result<SnapshotTrailer, string> {
  return decode(payload, (reader) => {
    const blocks = reader.u64();
    const bytes = reader.u64();
    return { blocks, bytes, digest: reader.text() };
  });
}

/** The size of the last frame of a snapshot, with two counts and a state hash of 16 characters. */
export const TRAILER_BYTES: number = frameBytes(2 * 8 + 2 + 16);

/**
 * Reads the hash of the state from the last `TRAILER_BYTES` of a snapshot file. Undefined if these
 * bytes are not a valid trailer.
 */
export function readTrailerDigest(end: Uint8Array, hash: Hash): string | undefined {
  const parsed = parseFrame(end, 0, { hash, seed: SEED });
  if (parsed.state !== "valid" || parsed.frame.header.kind !== "trailer") return undefined;
  const trailer = decodeTrailer(parsed.frame.payload);
  return trailer.ok ? trailer.value.digest : undefined;
}
