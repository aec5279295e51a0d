/**
 * Reads a snapshot file outside of a data directory, whichever cluster it comes from. The file
 * arrives in chunks, because it may be stored on another machine.
 */

import {
  assert,
  bytesEqual,
  err,
  type Hash,
  latin1Bytes,
  latin1Text,
  ok,
  type Result,
} from "../../base/mod.ts";
import { type StorageError, storageError } from "../format/errors.ts";
import {
  FRAME_BYTES_MAX,
  frameBytes,
  HEADER_BYTES,
  parseFrame,
  parseHeader,
} from "../format/frame.ts";
import {
  type ReadableFile,
  SnapshotDecoder,
  type SnapshotHead,
  type SnapshotPart,
} from "../format/snapshot_file.ts";

export type BackupSource = {
  /** The name of the file in error messages. */
  readonly path: string;
  readonly chunks: AsyncIterable<Uint8Array>;
};

const MAGIC = "KEVA";
const PADDING_TEXT =
  "\nThis is a backup of Keva. Restore it with keva restore; etcd cannot read it.\n";
/** etcdctl takes a snapshot only if its length is that of whole sectors and a SHA-256. */
const [SECTOR_BYTES, CHECKSUM_BYTES] = [512, 32];
export const PADDING_BYTES_MAX = PADDING_TEXT.length + SECTOR_BYTES;

/** The bytes that may follow a backup of `sizeBytes`, so that etcdctl accepts its length. */
export function backupPadding(sizeBytes: number): Uint8Array {
  const rest = (sizeBytes + PADDING_TEXT.length) % SECTOR_BYTES;
  return latin1Bytes(
    PADDING_TEXT + " ".repeat((SECTOR_BYTES + CHECKSUM_BYTES - rest) % SECTOR_BYTES),
  );
}

/** Removes the padding from the end of a backup, if there is one. */
export function withoutPadding(end: Uint8Array): Uint8Array {
  const text = latin1Text(end).replace(/ +$/, "");
  return text.endsWith(PADDING_TEXT) ? end.subarray(0, text.length - PADDING_TEXT.length) : end;
}

/** How many bytes {@link snapshotLevelOf} needs. */
export const SNAPSHOT_LEVEL_BYTES = HEADER_BYTES;

/** The format level of the snapshot that begins with `bytes`, or 0 if they do not tell. */
export function snapshotLevelOf(bytes: Uint8Array, hash: Hash): number {
  return parseHeader(bytes, 0, { hash, seed: 0 })?.version ?? 0;
}

/**
 * Checks that a backup of any format level is complete and undamaged, and returns its size. It relies
 * only on what no level may change: a chain of frames from a head to a trailer.
 */
export async function checkBackupFrames(
  source: BackupSource,
  hash: Hash,
): Promise<Result<number, StorageError>> {
  const received = new Received(source);
  const options = { hash, seed: 0 };
  let [offset, previous] = [0, 0];
  const corrupt = (reason: string) => err(storageError("corrupt", source.path, reason, offset));
  try {
    for (let isLast = false; !isLast;) {
      const beginning = await received.fill(HEADER_BYTES);
      if (beginning.length < HEADER_BYTES) return corrupt("the file ends early");
      const header = parseHeader(beginning, 0, options);
      if (header === undefined) return corrupt("a header does not match its check");
      if (header.previous !== previous) return corrupt("a frame is missing");
      const size = frameBytes(header.lengthBytes);
      if (size > FRAME_BYTES_MAX) return corrupt(`a frame of ${size} bytes`);
      await received.fill(size);
      const frame = new Uint8Array(size);
      if (received.readAt(offset, frame) < size) return corrupt("the file ends early");
      const { state } = parseFrame(frame, 0, options);
      if (state === "payload") return corrupt("a payload does not match its check");
      received.forgetUntil(offset += size);
      [previous, isLast] = [header.check, header.kind === "trailer"];
    }
    return (await received.fill(1)).length > 0 ? corrupt("bytes follow the trailer") : ok(offset);
  } finally {
    await received.close();
  }
}

/** Reads and verifies a backup block by block. It rejects only if reading `chunks` does. */
export class BackupReader {
  readonly #received: Received;
  readonly #decoder: SnapshotDecoder;
  readonly #hash: Hash;
  #head: SnapshotHead | undefined;
  #digest: string | undefined;

  private constructor(source: BackupSource, hash: Hash) {
    this.#received = new Received(source);
    this.#decoder = new SnapshotDecoder(this.#received, hash);
    this.#hash = hash;
  }

  /** Reads the first frame, and refuses a file that is not a backup. */
  static async open(
    source: BackupSource,
    hash: Hash,
  ): Promise<Result<BackupReader, StorageError>> {
    const reader = new BackupReader(source, hash);
    const beginning = latin1Text(await reader.#received.fill(MAGIC.length));
    if (beginning !== MAGIC) {
      await reader.close();
      const reason = beginning === "" ? "the file is empty" : "the file is no backup of Keva";
      return err(storageError("foreign", source.path, reason));
    }
    const head = await reader.#part();
    if (head.ok && head.value?.kind === "head" && head.value.head.valueFiles === undefined) {
      reader.#head = head.value.head;
      return ok(reader);
    }
    await reader.close();
    if (head.ok && head.value?.kind === "head") {
      const reason = "the file is a checkpoint, whose values are in other files of its data " +
        'directory; use a file from "keva backup", or make one from the whole directory of a ' +
        'stopped node with "keva recover DIRECTORY --to FILE.snap"';
      return err(storageError("foreign", source.path, reason));
    }
    return head.ok ? err(storageError("corrupt", source.path, "it has no head", 0)) : head;
  }

  get head(): SnapshotHead {
    assert(this.#head !== undefined, "an open backup has a head");
    return this.#head;
  }

  /** How many bytes were read so far. At the end, this is the size of the file. */
  get sizeBytes(): number {
    return this.#received.end;
  }

  /** Returns the next verified block. At the end, verifies the trailer and returns undefined. */
  async next(): Promise<Result<Uint8Array | undefined, StorageError>> {
    const part = await this.#part();
    if (!part.ok) return part;
    if (part.value?.kind === "block") return ok(part.value.block);
    if (part.value?.kind === "trailer") this.#digest = part.value.trailer.digest;
    if (await this.#endsWithPadding()) return ok(undefined);
    const end = await this.#part();
    return end.ok ? ok(undefined) : end;
  }

  /** The hash of the state, from the file's last frame. Set once `next` has returned undefined. */
  get digest(): string | undefined {
    return this.#digest;
  }

  /** Stops reading. This call is needed only if the file was not read to its end. */
  async close(): Promise<void> {
    await this.#received.close();
  }

  async #endsWithPadding(): Promise<boolean> {
    const { offset } = this.#decoder;
    const padding = backupPadding(offset);
    const rest = new Uint8Array(padding.length + 1);
    await this.#received.fill(rest.length);
    return bytesEqual(rest.subarray(0, this.#received.readAt(offset, rest)), padding);
  }

  async #part(): Promise<Result<SnapshotPart | undefined, StorageError>> {
    const header = await this.#received.fill(HEADER_BYTES);
    const { lengthBytes = 0 } = parseHeader(header, 0, { hash: this.#hash, seed: 0 }) ?? {};
    const size = frameBytes(lengthBytes);
    if (size <= FRAME_BYTES_MAX) await this.#received.fill(size);
    const part = this.#decoder.next();
    this.#received.forgetUntil(this.#decoder.offset);
    return part;
  }
}

/** Buffers the bytes that have arrived and are not decoded yet, and presents them as a file. */
class Received implements ReadableFile {
  readonly path: string;
  readonly #chunks: AsyncIterator<Uint8Array>;
  /** A reused buffer that begins with the undecoded bytes of earlier chunks. */
  #rest: Uint8Array = new Uint8Array(0);
  #restBytes = 0;
  /** The undecoded bytes of the latest chunk, valid until the next chunk is requested. */
  #chunk: Uint8Array = new Uint8Array(0);
  #start = 0;
  #ended = false;

  constructor({ path, chunks }: BackupSource) {
    this.path = path;
    this.#chunks = chunks[Symbol.asyncIterator]();
  }

  get end(): number {
    return this.#start + this.#restBytes + this.#chunk.length;
  }

  /** Buffers `count` bytes, or the rest of the file. Returns at most the first `HEADER_BYTES`. */
  async fill(count: number): Promise<Uint8Array> {
    while (this.end - this.#start < count && !this.#ended) {
      this.#keepChunk();
      const next = await this.#chunks.next();
      if (next.done === true) this.#ended = true;
      else this.#chunk = next.value;
    }
    const header = new Uint8Array(Math.min(count, HEADER_BYTES));
    return header.subarray(0, this.readAt(this.#start, header));
  }

  forgetUntil(offset: number): void {
    const count = offset - this.#start;
    const ofRest = Math.min(count, this.#restBytes);
    if (ofRest > 0) this.#rest.copyWithin(0, ofRest, this.#restBytes);
    this.#restBytes -= ofRest;
    this.#chunk = this.#chunk.subarray(count - ofRest);
    this.#start = offset;
  }

  readAt(offset: number, buffer: Uint8Array): number {
    const from = offset - this.#start;
    const rest = this.#rest.subarray(0, this.#restBytes).subarray(from, from + buffer.length);
    buffer.set(rest);
    const at = Math.max(0, from - this.#restBytes);
    const part = this.#chunk.subarray(at, at + buffer.length - rest.length);
    buffer.set(part, rest.length);
    return rest.length + part.length;
  }

  size(): number {
    return this.end;
  }

  async close(): Promise<void> {
    if (!this.#ended) await this.#chunks.return?.();
    this.#ended = true;
  }

  #keepChunk(): void {
    const length = this.#restBytes + this.#chunk.length;
    if (length > this.#rest.length) {
      const larger = new Uint8Array(Math.max(length, 2 * this.#rest.length));
      larger.set(this.#rest.subarray(0, this.#restBytes));
      this.#rest = larger;
    }
    this.#rest.set(this.#chunk, this.#restBytes);
    this.#restBytes = length;
    this.#chunk = this.#chunk.subarray(this.#chunk.length);
  }
}
