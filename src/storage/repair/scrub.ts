/**
 * Finds damage in the files of a running node, and repairs it from the node's memory. Small files
 * are written again. A segment or a snapshot is deleted once a valid snapshot has made it needless.
 */

import { type Disk, type DiskFile, type Hash, limits } from "../../base/mod.ts";
import type { Position } from "../../consensus/raft/mod.ts";
import type { Segment } from "../wal/entry_reader.ts";
import { type StorageError, storageError, tryDisk, tryDiskAsync } from "../format/errors.ts";
import type { RepairableFile } from "../files/repairable_file.ts";
import { segmentSequences } from "./recovery.ts";
import { FileVerifier } from "./file_verifier.ts";
import { spaceReservePath } from "../wal/reserve.ts";
import { segmentName } from "../format/segment.ts";
import { snapshotName } from "../format/snapshot_file.ts";
import type { SnapshotFiles } from "../snapshots/snapshots.ts";
import type { FileDamage, RepairContext, Scrub, ScrubPause } from "../types.ts";
import type { SegmentedWal } from "../wal/wal.ts";

export type ScrubOptions = {
  readonly disk: Disk;
  readonly hash: Hash;
  readonly path: string;
  /** The seed for the checksums of the log's frames. */
  readonly seed: number;
  readonly wal: SegmentedWal;
  readonly snapshots: SnapshotFiles;
};

type Check = (reader: FileVerifier, file: DiskFile) => Promise<StorageError | undefined>;

export class DirectoryScrub implements Scrub {
  readonly #options: ScrubOptions;
  readonly #kept = new Set<RepairableFile>();

  constructor(options: ScrubOptions) {
    this.#options = options;
  }

  keep(file: RepairableFile): void {
    this.#kept.add(file);
  }

  async *all(pause: ScrubPause): AsyncGenerator<FileDamage> {
    for (const file of this.#kept) {
      const fault = await file.check();
      if (fault === undefined || !isConclusive(fault)) continue;
      yield { fault, repair: async () => (await file.rewrite()).ok };
    }
    yield* this.#strays();
    yield* this.#reserve(pause);
    yield* this.neededSnapshots(pause);
    const { wal, snapshots } = this.#options;
    for (const segment of [...wal.segments]) yield* this.#segment(segment, pause);
    const listed = snapshots.positions();
    for (const position of listed.ok ? listed.value : []) {
      if (!this.#isNeeded(position)) yield* this.#snapshot(position, pause);
    }
  }

  async *neededSnapshots(pause: ScrubPause): AsyncGenerator<FileDamage> {
    const { wal, snapshots } = this.#options;
    const { snapshotRef } = wal.status();
    const latest = snapshots.latest()?.position ?? snapshotRef;
    if (snapshotRef.index > 0) yield* this.#snapshot(snapshotRef, pause);
    if (latest.index !== snapshotRef.index) yield* this.#snapshot(latest, pause);
  }

  /** Finds segment files that somebody has copied into the log, which would fail the next start. */
  *#strays(): Generator<FileDamage> {
    const { disk, path, wal } = this.#options;
    const listed = tryDisk(() => segmentSequences(disk, `${path}/wal`));
    for (const sequence of listed.ok ? listed.value.filter((one) => !wal.owns(one)) : []) {
      const file = `${path}/wal/${segmentName(sequence)}`;
      const moveAside = async () => {
        if (!wal.owns(sequence) && disk.exists(file)) disk.rename(file, `${file}.stray`);
        await disk.syncDirectory(`${path}/wal`);
      };
      const fault = storageError("foreign", file, "it is no segment of this log");
      yield { fault, repair: async () => (await tryDiskAsync(moveAside)).ok };
    }
  }

  async *#reserve(pause: ScrubPause): AsyncGenerator<FileDamage> {
    const { wal, path } = this.#options;
    if (!wal.hasReserve) return;
    const fault = await this.#read(spaceReservePath(`${path}/wal`), pause, async (reader, file) => {
      const isShort = file.size() < limits.walReserveBytes;
      return isShort
        ? storageError("corrupt", file.path, "it is too short")
        : await reader.zeros(() => 0);
    });
    if (!fault || !wal.hasReserve) return;
    const repair = () => {
      if (wal.hasReserve) wal.renewReserve();
      return Promise.resolve(true);
    };
    yield { fault, repair };
  }

  async *#segment(segment: Segment, pause: ScrubPause): AsyncGenerator<FileDamage> {
    const { wal, path, seed } = this.#options;
    const { firstSequence, sizeBytes: endOffset, cuts } = segment;
    const check: Check = async (reader) =>
      await reader.frames({ firstSequence, endOffset, seed }) ??
        await reader.zeros(() => Math.max(segment.sizeBytes, segment.begunBytes ?? 0));
    const fault = await this.#read(`${path}/wal/${segmentName(firstSequence)}`, pause, check);
    if (!fault || !wal.segments.includes(segment)) return;
    // A fault after the last frame is ignored if the file was truncated during the check.
    if (segment.cuts !== cuts && (fault.offset ?? 0) >= endOffset) return;
    yield { fault, repair: (help) => Promise.resolve(help.dropLog(wal.part(segment))) };
  }

  async *#snapshot(position: Position, pause: ScrubPause): AsyncGenerator<FileDamage> {
    const fault = await this.#readSnapshot(position, pause);
    if (!fault) return;
    const { snapshots } = this.#options;
    const repair = async ({ needSnapshot }: RepairContext) => {
      if (!snapshots.isDamaged(position)) return true;
      if (!this.#isNeeded(position)) await snapshots.discard(position);
      else needSnapshot(position.index);
      return !snapshots.isDamaged(position);
    };
    yield { fault, repair };
  }

  async #readSnapshot(position: Position, pause: ScrubPause): Promise<Finding> {
    const { snapshots, path } = this.#options;
    const name = `${path}/snapshots/${snapshotName(position)}`;
    const fault = await this.#read(name, pause, async (reader, file) => {
      const frames = { firstSequence: 1, endOffset: file.size(), seed: 0 };
      const inFrames = await reader.frames({ ...frames, lastKind: "trailer" });
      if (inFrames !== undefined) return inFrames;
      const opened = snapshots.open(position); // This checks its cluster and its position.
      return opened.ok ? void opened.value.close() : opened.error;
    });
    if (fault?.code === "missing" && !this.#isNeeded(position)) return undefined;
    if (fault) snapshots.markDamaged(position);
    return fault;
  }

  #isNeeded({ index }: Position): boolean {
    const { wal, snapshots } = this.#options;
    return index >= wal.status().snapshotRef.index &&
      index <= (snapshots.latest()?.position.index ?? 0);
  }

  async #read(path: string, pause: ScrubPause, check: Check): Promise<Finding> {
    const { disk, hash } = this.#options;
    const opened = tryDisk(() => disk.open(path, "read"));
    if (!opened.ok) return isConclusive(opened.error) ? opened.error : undefined;
    const file = opened.value;
    const reader = new FileVerifier(file, { hash, pause });
    const checked = await tryDiskAsync(() => check(reader, file));
    // The result is ignored if the check was cancelled or the file was deleted meanwhile.
    const isVoid = reader.isCancelled || file.isAtPath?.() === false;
    tryDisk(() => file.close());
    const fault = checked.ok ? checked.value : checked.error;
    if (isVoid) return undefined;
    return fault === undefined ? null : isConclusive(fault) ? fault : undefined;
  }
}

/** The result of a check: an error, null if the file is valid, or undefined if that is unknown. */
type Finding = StorageError | null | undefined;

/** Whether an error proves damage. A failed open does not, because descriptors may have run out. */
function isConclusive({ isOpenFailure }: StorageError): boolean {
  return !isOpenFailure;
}
