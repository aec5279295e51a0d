/**
 * The snapshots of a data directory. A file with its final name is durable. At a start, the
 * snapshot reference in the log decides which one is loaded, not the newest file.
 * Each checkpoint holds its value files (invariant W10).
 */

import { assert, err, ok, type Result } from "../../base/mod.ts";
import {
  type Index,
  isSnapshotOfForkedLog,
  type Position,
  type SnapshotRef,
} from "../../consensus/raft/mod.ts";
import { type FileExtent, type ValueFile, ValueStore } from "../../state/values/mod.ts";
import { type StorageError, storageError, tryDisk, tryDiskAsync } from "../format/errors.ts";
import type { SnapshotContext } from "./context.ts";
import { type SnapshotHead, snapshotName, snapshotPosition } from "../format/snapshot_file.ts";
import { IncrementFiles } from "./increments.ts";
import { SnapshotFileReader } from "./reader.ts";
import { SnapshotFileReceiver } from "./receiver.ts";
import { SnapshotFileWriter } from "./writer.ts";
import type { SnapshotReader, SnapshotReceiver, SnapshotStore, SnapshotWriter } from "../types.ts";

export class SnapshotFiles implements SnapshotStore {
  readonly values: ValueStore;
  readonly increments: IncrementFiles;
  readonly #context: SnapshotContext;
  /** The value files of each checkpoint, by its name. */
  readonly #held = new Map<string, readonly ValueFile[]>();
  #latest: SnapshotRef | undefined;
  /** The number of open readers of each file, by name. */
  readonly #readers = new Map<string, number>();
  /** Files to remove when their last reader closes. */
  readonly #removeOnClose = new Set<string>();
  /** The names of files that are known to be damaged or missing. */
  readonly #damaged = new Set<string>();

  constructor(
    context: Omit<SnapshotContext, "naming" | "added">,
    values = new ValueStore({ hash: context.hash }),
  ) {
    this.values = values;
    this.increments = new IncrementFiles(context);
    this.#context = {
      ...context,
      naming: (head) => this.#naming(head),
      added: (head) => this.#added(head),
    };
  }

  /**
   * Holds the value files of all checkpoints, before the others are deleted at a start. A
   * checkpoint whose head cannot be read is of no use, unless the node starts from it.
   */
  holdValueFiles(): Result<void, StorageError> {
    const positions = this.positions();
    if (!positions.ok) return positions;
    for (const position of positions.value) {
      const reader = this.open(position);
      if (reader.ok) {
        this.#hold(snapshotName(position), reader.value.head.valueFiles);
        reader.value.close();
      } else if (snapshotName(position) === (this.#latest && snapshotName(this.#latest.position))) {
        return reader;
      }
    }
    return ok();
  }

  valueFiles(): Set<number> {
    return new Set(this.#held.values().flatMap((files) => files.map(({ number }) => number)));
  }

  releaseValueFiles(): void {
    for (const name of [...this.#held.keys()]) this.#hold(name, undefined);
  }

  latest(): SnapshotRef | undefined {
    return this.#latest;
  }

  isDamaged(position: Position): boolean {
    return this.#damaged.has(snapshotName(position));
  }

  /** Marks the snapshot at `position` as damaged until its file is written again or removed. */
  markDamaged(position: Position): void {
    this.#damaged.add(snapshotName(position));
  }

  /** Removes a damaged file that nothing needs. */
  discard(position: Position): Promise<Result<void, StorageError>> {
    return this.#removeDurably([position]);
  }

  /** Sets the snapshot at which the log starts. `open` refuses files that contradict it. */
  startFrom(ref: SnapshotRef | undefined): void {
    this.#latest = ref;
  }

  create(
    ref: SnapshotRef,
    level: number,
    valueFiles?: readonly FileExtent[],
  ): Result<SnapshotWriter, StorageError> {
    assert(ref.position.index > 0, "the origin needs no snapshot");
    const head = { cluster: this.#context.cluster, ref, level, ...valueFiles && { valueFiles } };
    return tryDisk(() => new SnapshotFileWriter(this.#context, head));
  }

  open(position: Position): Result<SnapshotReader, StorageError> {
    const { disk, hash, cluster, path } = this.#context;
    const name = snapshotName(position);
    const file = tryDisk(() => disk.open(`${path}/${name}`, "read"));
    if (!file.ok) return file;
    this.#readers.set(name, (this.#readers.get(name) ?? 0) + 1);
    // The file may be replaced while it is read, so the reader holds the value files itself.
    const held = (this.#held.get(name) ?? []).map((one) => one.hold());
    const closed = (): void => {
      for (const one of held) one.release();
      this.#closed(name);
    };
    const reader = SnapshotFileReader.open(file.value, { hash, cluster, position, closed });
    if (!reader.ok) closed();
    else if (this.#latest && isSnapshotOfForkedLog(reader.value.ref, this.#latest)) {
      reader.value.close();
      const reason = "the snapshot belongs to another history than the log";
      return err(storageError("foreign", file.value.path, reason, 0));
    }
    return reader;
  }

  receive(ref: SnapshotRef, sizeBytes: number): Result<SnapshotReceiver, StorageError> {
    if (sizeBytes <= 0) {
      return err(storageError("mismatch", this.#context.incomingPath, "an empty snapshot"));
    }
    return tryDisk(() => new SnapshotFileReceiver(this.#context, { ref, sizeBytes }));
  }

  discardIncoming(): void {
    const { disk, incomingPath } = this.#context;
    // After a failure, the next transfer removes what is left.
    tryDisk(() =>
      disk.list(incomingPath).forEach((name) => disk.remove(`${incomingPath}/${name}`))
    );
  }

  /** Deletes the snapshots that a crash has left before the log referred to them. */
  async discardUnreferenced(): Promise<Result<void, StorageError>> {
    const positions = this.positions();
    if (!positions.ok) return positions;
    const last = this.#latest?.position.index ?? 0;
    const left = positions.value.filter((position) => position.index > last);
    return left.length === 0 ? ok() : await this.#removeDurably(left);
  }

  /** Positions of all snapshot files, oldest first, whether readable or not. */
  positions(): Result<Position[], StorageError> {
    const names = tryDisk(() => this.#context.disk.list(this.#context.path));
    if (!names.ok) return names;
    const positions = names.value.map(snapshotPosition);
    return ok(positions.filter((position) => position !== undefined));
  }

  /** Removes the snapshots before `index`, except the one that the next start needs. */
  async retire(index: Index): Promise<Result<void, StorageError>> {
    this.increments.removeThrough(index);
    const positions = this.positions();
    if (!positions.ok) return positions;
    // A snapshot that another program has deleted is not listed, but still holds its value files.
    const names = new Set([...positions.value.map(snapshotName), ...this.#held.keys()]);
    const old = [...names].flatMap((name) => snapshotPosition(name) ?? []).filter((position) =>
      position.index < index && position.index !== this.#latest?.position.index
    );
    return old.length === 0 ? ok() : await this.#removeDurably(old);
  }

  #removeDurably(positions: readonly Position[]): Promise<Result<void, StorageError>> {
    const { disk, path } = this.#context;
    const names = positions.map(snapshotName);
    return tryDiskAsync(async () => {
      const before = names.map((name) => this.#held.get(name));
      for (const name of names) this.#remove(name);
      await disk.syncDirectory(path);
      // A file that is still being read stays for a while, but no start will choose it.
      for (const [at, name] of names.entries()) {
        if (this.#held.get(name) === before[at]) this.#hold(name, undefined);
      }
    });
  }

  /** Replaces the value files that the snapshot `name` holds. */
  #hold(name: string, files: readonly FileExtent[] | undefined): void {
    const before = this.#held.get(name) ?? [];
    if (files === undefined) this.#held.delete(name);
    else this.#held.set(name, files.map((file) => this.values.open(file)));
    for (const file of before) file.release();
  }

  #remove(name: string): void {
    if (this.#readers.has(name)) return void this.#removeOnClose.add(name);
    this.#context.disk.remove(`${this.#context.path}/${name}`);
    this.#damaged.delete(name);
  }

  #closed(name: string): void {
    const left = (this.#readers.get(name) ?? 0) - 1;
    if (left > 0) return void this.#readers.set(name, left);
    this.#readers.delete(name);
    // A failure is ignored, because the next cleanup of old snapshots removes the file.
    if (this.#removeOnClose.delete(name)) tryDisk(() => this.#remove(name));
  }

  /** Until the new name is durable, a start may find either file under it. */
  #naming({ ref, valueFiles = [] }: SnapshotHead): void {
    const name = snapshotName(ref.position);
    this.#hold(name, [...this.#held.get(name) ?? [], ...valueFiles]);
  }

  #added({ ref, valueFiles }: SnapshotHead): void {
    this.#hold(snapshotName(ref.position), valueFiles);
    this.increments.removeThrough(ref.position.index);
    this.#removeOnClose.delete(snapshotName(ref.position));
    this.#damaged.delete(snapshotName(ref.position));
    if (ref.position.index >= (this.#latest?.position.index ?? 0)) this.#latest = ref;
  }
}
