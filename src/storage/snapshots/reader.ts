/** Reads a snapshot: as blocks for the state machine, or as raw bytes for a peer. */

import {
  bytesEqual,
  type DiskFile,
  err,
  type Hash,
  limits,
  ok,
  type Result,
} from "../../base/mod.ts";
import type { Position, SnapshotRef } from "../../consensus/raft/mod.ts";
import { type StorageError, storageError, tryDisk } from "../format/errors.ts";
import type { SnapshotContext } from "./context.ts";
import { SnapshotDecoder, type SnapshotHead, type SnapshotPart } from "../format/snapshot_file.ts";
import type { SnapshotReader } from "../types.ts";

export class SnapshotFileReader implements SnapshotReader {
  readonly head: SnapshotHead;
  readonly sizeBytes: number;
  readonly #file: DiskFile;
  readonly #hash: Hash;
  #decoder: SnapshotDecoder;
  readonly #closed: () => void;
  #digest: string | undefined;
  #ended = false;
  #open = true;

  private constructor(
    file: DiskFile,
    parts: {
      head: SnapshotHead;
      sizeBytes: number;
      decoder: SnapshotDecoder;
      closed: () => void;
      hash: Hash;
    },
  ) {
    this.#file = file;
    this.head = parts.head;
    this.sizeBytes = parts.sizeBytes;
    this.#decoder = parts.decoder;
    this.#closed = parts.closed;
    this.#hash = parts.hash;
  }

  /**
   * Takes ownership of `file`, and closes it if it is not the expected snapshot. Without cluster
   * and position, every snapshot is accepted.
   */
  static open(
    file: DiskFile,
    expected: { hash: Hash; closed: () => void } & Expected,
  ): Result<SnapshotFileReader, StorageError> {
    const decoder = new SnapshotDecoder(file, expected.hash);
    const size = tryDisk(() => file.size());
    const head = size.ok ? checkHead(decoder.next(), file.path, expected) : size;
    if (!head.ok || !size.ok) {
      tryDisk(() => file.close());
      return head.ok ? size as Result<never, StorageError> : head;
    }
    const parts = {
      head: head.value,
      sizeBytes: size.value,
      decoder,
      closed: expected.closed,
      hash: expected.hash,
    };
    return ok(new SnapshotFileReader(file, parts));
  }

  get ref(): SnapshotRef {
    return this.head.ref;
  }

  get digest(): string | undefined {
    return this.#ended ? this.#digest : undefined;
  }

  next(): Result<Uint8Array | undefined, StorageError> {
    if (!this.#open) return err(storageError("io", this.#file.path, "it was closed"));
    if (this.#ended) return ok(undefined);
    const part = this.#decoder.next();
    if (!part.ok) return part;
    if (part.value?.kind === "head") return this.next();
    if (part.value?.kind === "block") return ok(part.value.block);
    if (part.value?.kind === "trailer") this.#digest = part.value.trailer.digest;
    const end = this.#decoder.next();
    if (!end.ok) return end;
    this.#ended = true;
    return ok(undefined);
  }

  rewind(): void {
    this.#decoder = new SnapshotDecoder(this.#file, this.#hash);
    this.#ended = false;
  }

  readRaw(offset: number, lengthBytes: number): Result<Uint8Array, StorageError> {
    const buffer = new Uint8Array(Math.max(0, Math.min(lengthBytes, this.sizeBytes - offset)));
    const read = tryDisk(() => this.#file.readAt(offset, buffer));
    return read.ok ? ok(buffer.subarray(0, read.value)) : read;
  }

  close(): void {
    if (!this.#open) return;
    this.#open = false;
    tryDisk(() => this.#file.close());
    this.#closed();
  }
}

type Expected = { readonly cluster?: Uint8Array; readonly position?: Position };

function checkHead(
  part: Result<SnapshotPart | undefined, StorageError>,
  path: string,
  { cluster, position }: Expected,
): Result<SnapshotHead, StorageError> {
  if (!part.ok) return part;
  if (part.value?.kind !== "head") return err(storageError("corrupt", path, "it has no head", 0));
  const { head } = part.value;
  if (cluster !== undefined && !bytesEqual(head.cluster, cluster)) {
    return err(storageError("foreign", path, "the snapshot belongs to another cluster", 0));
  }
  const { index, term } = head.ref.position;
  if (position !== undefined && (index !== position.index || term !== position.term)) {
    const reason = `it holds the snapshot at ${index}@${term}, not the one that its name says`;
    return err(storageError("corrupt", path, reason, 0));
  }
  return ok(head);
}

/** Verifies all of a received snapshot without blocking the event loop, and closes the file. */
export async function verifyReceived(
  file: DiskFile,
  { hash, cluster, clock }: SnapshotContext,
  position: Position,
): Promise<Result<SnapshotHead, StorageError>> {
  const opened = SnapshotFileReader.open(file, { hash, cluster, position, closed: () => {} });
  if (!opened.ok) return opened;
  const reader = opened.value;
  if (reader.head.valueFiles !== undefined) {
    reader.close();
    return err(storageError("foreign", file.path, "it is a checkpoint of another node", 0));
  }
  let block = reader.next();
  for (let bytes = 0; block.ok && block.value !== undefined; block = reader.next()) {
    bytes += block.value.length;
    if (bytes > limits.turnBytesMax) {
      await clock.yield();
      bytes = 0;
    }
  }
  reader.close();
  return block.ok ? ok(reader.head) : block;
}
