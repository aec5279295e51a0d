/**
 * Reads the log and the snapshots of a directory and finds the state to start from. Changes
 * nothing: the caller cuts off a torn tail.
 */

import {
  type Clock,
  type Disk,
  DiskError,
  EMPTY,
  err,
  type Hash,
  ok,
  type Result,
} from "../../base/mod.ts";
import type { Entry, Position, RecoveredLog, SnapshotRef } from "../../consensus/raft/mod.ts";
import { ValueStore } from "../../state/values/mod.ts";
import {
  findDecisionRow,
  LOG_END_RECOVERY_RULES,
  type RecoveryVerdict,
  SNAPSHOT_RECOVERY_RULES,
  type SnapshotConditions,
} from "../format/decision.ts";
import { addSeekPoint, type SeekPoint, type Segment } from "../wal/entry_reader.ts";
import { type StorageError, storageError, tryDisk } from "../format/errors.ts";
import { FRAME_BYTES_MAX } from "../format/frame.ts";
import type { LogMetadata } from "../format/log_shape.ts";
import { Replay } from "../wal/replay.ts";
import { type DataFileOwner, segmentName, segmentSequence } from "../format/segment.ts";
import { snapshotName } from "../format/snapshot_file.ts";
import { SnapshotFiles } from "../snapshots/snapshots.ts";
import { type DurableLogEnd, readDurableLogEnd } from "../wal/synced_end.ts";
import type {
  RecoveryLoader,
  SnapshotStore,
  StartupLoadProgress,
  StorageSettings,
} from "../types.ts";
import {
  appendErrorDetail,
  type LastValidFrame,
  type SegmentWalkResult,
  walkSegment,
} from "../wal/walk.ts";

/** Where a data directory is, and what is needed to read it. */
export type DirectoryContext = {
  readonly disk: Disk;
  readonly hash: Hash;
  readonly clock: Clock;
  readonly path: string;
  readonly settings?: Pick<StorageSettings, "values">;
};

export type RecoveredLogAndSnapshots = {
  readonly log: WalScanResult;
  readonly state: RecoveredStartState;
  readonly snapshots: SnapshotFiles;
};

/** Reads log and snapshots of the directory, and refuses files that do not belong to `owner`. */
export function recoverLogAndSnapshots(
  place: DirectoryContext,
  owner: DataFileOwner,
): Result<RecoveredLogAndSnapshots, StorageError> {
  const log = recoverLog(sourceOf(place, owner));
  if (!log.ok) return log;
  const store = createSnapshotStore(place, owner);
  if (!store.ok) return store;
  const snapshots = store.value;
  snapshots.startFrom(log.value.replay.shape.snapshotRef);
  const state = recoverState(log.value, snapshots, { path: `${place.path}/snapshots` });
  return state.ok ? ok({ log: log.value, state: state.value, snapshots }) : state;
}

/**
 * Like {@link recoverLogAndSnapshots}, but for a starting node. Its loader loads the referenced
 * snapshot, which also verifies it, and the payloads of committed entries are not kept in memory.
 */
export async function recoverForStartup(
  place: DirectoryContext & { readonly loader?: RecoveryLoader },
  owner: DataFileOwner,
): Promise<Result<RecoveredLogAndSnapshots, StorageError>> {
  const { path, loader } = place;
  const store = createSnapshotStore(place, owner);
  if (!store.ok) return store;
  const snapshots = store.value;
  const reading = readLog(sourceOf(place, owner), loader?.needs);
  let step = reading.next();
  for (; !step.done; step = reading.next()) await loader?.segmentRead(step.value);
  const log = step.value;
  if (!log.ok) return log;
  const { replay } = log.value;
  const { snapshotRef, hard } = replay.shape;
  snapshots.startFrom(snapshotRef);
  // The voters in an increment decide whether its values are verified, so they must be current.
  const canResumeAt = (at: Position) =>
    at.index <= hard.commit && replay.holds(at) &&
    replay.after(at.index).entries.every(({ kind }) => kind !== "membership");
  const isValid = snapshotRef.position.index > 0 &&
    (await loader?.load(snapshots, snapshotRef, canResumeAt) ?? false);
  const state = recoverState(log.value, snapshots, { path: `${path}/snapshots`, isValid });
  // Only a loaded checkpoint holds the files of its history, which the start would otherwise delete.
  if (state.ok && state.value.fellBack && state.value.snapshot !== undefined) {
    await loader?.load(snapshots, state.value.snapshot, () => false);
  }
  return state.ok ? ok({ log: log.value, state: state.value, snapshots }) : state;
}

function sourceOf(place: DirectoryContext, owner: DataFileOwner): WalScanOptions {
  return { ...place, walPath: `${place.path}/wal`, owner, synced: readDurableLogEnd(place, owner) };
}

export function createSnapshotStore(
  { path, disk, hash, clock, settings }: DirectoryContext,
  { cluster }: DataFileOwner,
): Result<SnapshotFiles, StorageError> {
  const folder = { disk, clock, path: `${path}/values` };
  const paths = { path: `${path}/snapshots`, incomingPath: `${path}/incoming` };
  return tryDisk(() => {
    const values = new ValueStore({ hash, folder, settings: settings?.values });
    return new SnapshotFiles({ disk, hash, clock, cluster, ...paths }, values);
  });
}

/** The size limit of a segment file: the largest that can be configured, plus one frame. */
const SEGMENT_READ_BYTES_MAX = 1024 ** 3 + FRAME_BYTES_MAX;

/** A repair that recovery decided on, for logging. `row` names its rule in `format/decision.ts`. */
export type RecoveryRepair = {
  readonly row: string;
  readonly path: string;
  readonly offset?: number;
  readonly reason: string;
};

export type WalScanResult = {
  readonly segments: Segment[];
  readonly replay: Replay;
  readonly end: LastValidFrame;
  /** Size of the last segment's file, including the preallocated room after its last frame. */
  readonly fileBytes: number;
  /** The last frame of the log, which may be in the page cache but not yet on the device. */
  readonly lastFrame: {
    readonly path: string;
    readonly offset: number;
    readonly bytes: Uint8Array;
  };
  readonly cut: { readonly path: string; readonly offset: number } | undefined;
  readonly decisions: readonly RecoveryRepair[];
};

export type WalScanOptions = {
  readonly disk: Disk;
  readonly hash: Hash;
  readonly walPath: string;
  readonly owner: DataFileOwner;
  /** How far the log is known to have been durable. A shorter log is refused. */
  readonly synced?: DurableLogEnd;
};

/** The sequence number of the first frame of each segment, in ascending order. */
export function segmentSequences(disk: Disk, walPath: string): number[] {
  return disk.list(walPath).map(segmentSequence).filter((sequence) => sequence !== undefined);
}

/** Reads and replays all segments of the write-ahead log. Fails if there is none. */
export function recoverLog(source: WalScanOptions): Result<WalScanResult, StorageError> {
  const reading = readLog(source);
  for (let step = reading.next();; step = reading.next()) if (step.done) return step.value;
}

/** Reads all segments, yielding after each. `isNeeded` picks committed entries to keep loaded. */
function* readLog(
  source: WalScanOptions,
  isNeeded?: (entry: Entry) => boolean,
): Generator<StartupLoadProgress, Result<WalScanResult, StorageError>> {
  const { disk, walPath } = source;
  const listed = tryDisk(() => segmentSequences(disk, walPath));
  if (!listed.ok) return listed;
  const sequences = listed.value;
  const segments: Segment[] = [];
  let replay: Replay | undefined;
  let end: LastValidFrame | undefined;
  /** One buffer is reused for all segments, because allocating takes longer than reading. */
  let spare: Uint8Array = EMPTY;
  for (const [position, named] of sequences.entries()) {
    const path = `${walPath}/${segmentName(named)}`;
    const bytes = readSegment(disk, path, spare);
    if (!bytes.ok) return bytes;
    const newerSegments = position < sequences.length - 1;
    const { hash, owner } = source;
    const input = { bytes: bytes.value, hash, named, owner, after: end, newerSegments };
    const places: SeekPoint[] = [];
    const walk = walkSegment(input, {
      head(head) {
        if (replay !== undefined) return replay.shape.resume(head);
        replay = new Replay(head, isNeeded);
        return ok();
      },
      records(frame, offset) {
        addSeekPoint(places, offset, (replay as Replay).segmentIndexMax);
        return (replay as Replay).read(frame.payload);
      },
    });
    if (walk.row.action === "refuse") return err(refusalOf(path, walk));
    const read = replay as unknown as Replay;
    const indexMax = read.segmentIndexMax;
    segments.push({ firstSequence: named, sizeBytes: walk.offset, indexMax, places });
    spare = new Uint8Array(bytes.value.buffer);
    read.endSegment(spare.buffer);
    yield { bytes: walk.offset, share: (position + 1) / sequences.length };
    end = walk.end;
    if (!newerSegments) {
      const last = { ...walk, ...checkForLostLogTail(end as LastValidFrame, source.synced) };
      if (last.row.action === "refuse") return err(refusalOf(path, last));
      return ok(found(path, bytes.value, { walk, segments, replay: read }));
    }
  }
  return err(storageError("missing", walPath, "there is no log segment"));
}

export function checkForLostLogTail(
  end: LastValidFrame,
  synced?: DurableLogEnd,
): Pick<SegmentWalkResult, "row" | "detail"> {
  const sequence = synced?.sequence ?? 0;
  return {
    row: findDecisionRow(LOG_END_RECOVERY_RULES, { short: end.sequence < sequence }),
    detail: `it ends with frame ${end.sequence}, but was synced up to frame ${sequence}`,
  };
}

function found(
  path: string,
  bytes: Uint8Array,
  parts: { walk: SegmentWalkResult } & Pick<WalScanResult, "segments" | "replay">,
): WalScanResult {
  const { walk, ...log } = parts;
  const cut = walk.row.action === "cut" ? { path, offset: walk.offset } : undefined;
  const decisions = cut === undefined ? [] : [decisionOf(path, walk.row, walk)];
  const last = bytes.slice(walk.lastFrameOffset, walk.offset);
  const lastFrame = { path, offset: walk.lastFrameOffset, bytes: last };
  const end = walk.end as LastValidFrame;
  return { ...log, end, fileBytes: bytes.length, lastFrame, cut, decisions };
}

/** Reads a whole segment file, into the buffer `spare` if that is large enough. */
export function readSegment(
  disk: Disk,
  path: string,
  spare: Uint8Array = EMPTY,
): Result<Uint8Array, StorageError> {
  return tryDisk(() => {
    const file = disk.open(path, "read");
    try {
      const size = file.size();
      if (size > SEGMENT_READ_BYTES_MAX) {
        const reason = `${size} bytes, at most ${SEGMENT_READ_BYTES_MAX} expected`;
        throw new DiskError("io", path, "read", reason);
      }
      // The buffer is larger than needed, so that it fits the next segments too. Memory that is
      // never written costs nothing.
      const memory = size <= spare.length ? spare : new Uint8Array(size + Math.floor(size / 8));
      return memory.subarray(0, file.readAt(0, memory.subarray(0, size)));
    } finally {
      file.close();
    }
  });
}

function refusalOf(path: string, walk: SegmentWalkResult): StorageError {
  const { code, reason } = walk.row;
  return storageError(code ?? "corrupt", path, appendErrorDetail(reason, walk.detail), walk.offset);
}

function decisionOf(
  path: string,
  row: RecoveryVerdict<string>,
  more: { offset?: number; detail?: string | undefined },
): RecoveryRepair {
  const where = more.offset === undefined ? {} : { offset: more.offset };
  return { row: row.id, path, ...where, reason: appendErrorDetail(row.reason, more.detail) };
}

// --- Snapshots --------------------------------------------------------------------------------

export type RecoveredStartState = {
  readonly recovered: RecoveredLog;
  /** The state of the log with which the writer continues. */
  readonly shape: LogMetadata;
  /** The snapshot to load. Undefined if the log starts at index 0. */
  readonly snapshot: SnapshotRef | undefined;
  readonly fellBack: boolean;
  readonly decisions: readonly RecoveryRepair[];
};

/**
 * Chooses the state to start from: the referenced snapshot, or an older one if that cannot be read.
 * With `isValid`, the caller has verified the referenced snapshot already.
 */
export function recoverState(
  { replay }: Pick<WalScanResult, "replay">,
  snapshots: SnapshotFiles,
  { path: snapshotsPath, isValid = false }: { path: string; isValid?: boolean },
): Result<RecoveredStartState, StorageError> {
  const { snapshotRef } = replay.shape;
  const file: ReferencedFile = isValid ? { state: "valid" } : checkFile(snapshotRef, snapshots);
  const logReaches = replay.reaches(snapshotRef.position.index);
  const unusable = file.state === "missing" || file.state === "damaged";
  const older = logReaches && unusable ? findFallback(replay, snapshotRef, snapshots) : undefined;
  const row = findDecisionRow(SNAPSHOT_RECOVERY_RULES, {
    referenced: file.state,
    logReaches,
    fallback: older !== undefined,
  });
  const path = `${snapshotsPath}/${snapshotName(snapshotRef.position)}`;
  if (row.action === "refuse") {
    const { error } = file;
    // An error of access, version or I/O does not prove damage, so it is returned unchanged.
    if (logReaches && error && ["denied", "version", "io"].includes(error.code)) return err(error);
    const reason = appendErrorDetail(row.reason, error?.reason);
    return err(storageError(row.code ?? "corrupt", path, reason, error?.offset));
  }
  if (row.action === "start" || older === undefined) {
    const snapshot = file.state === "none" ? undefined : snapshotRef;
    return ok({ ...startAt(replay, snapshotRef), snapshot, fellBack: false, decisions: [] });
  }
  const { index, term } = older.position;
  const detail = `${file.error?.reason}; starting from ${index}@${term}`;
  const decisions = [decisionOf(path, row, { detail })];
  const snapshot = index === 0 ? undefined : older;
  return ok({ ...startAt(replay, older), snapshot, fellBack: true, decisions });
}

type ReferencedFile = { state: SnapshotConditions["referenced"]; error?: StorageError };

function checkFile(snapshotRef: SnapshotRef, snapshots: SnapshotFiles): ReferencedFile {
  if (snapshotRef.position.index === 0) return { state: "none" };
  const checked = checkSnapshot(snapshotRef.position, snapshots);
  if (checked.ok) return { state: "valid" };
  return { state: checked.error.code === "missing" ? "missing" : "damaged", error: checked.error };
}

export function checkSnapshot(
  position: Position,
  snapshots: SnapshotStore,
): Result<SnapshotRef, StorageError> {
  const reader = snapshots.open(position);
  if (!reader.ok) return reader;
  let block = reader.value.next();
  while (block.ok && block.value !== undefined) block = reader.value.next();
  reader.value.close();
  return block.ok ? ok(reader.value.ref) : block;
}

/**
 * Finds a replacement for the unreadable snapshot `snapshotRef`: the newest older one that is
 * valid, and after which the log is complete.
 */
function findFallback(
  replay: Replay,
  snapshotRef: SnapshotRef,
  snapshots: SnapshotFiles,
): SnapshotRef | undefined {
  if (!replay.holds(snapshotRef.position)) return undefined;
  const positions = snapshots.positions();
  if (!positions.ok) return undefined;
  for (const position of positions.value.reverse()) {
    if (position.index >= snapshotRef.position.index || !replay.reaches(position.index)) continue;
    const checked = checkSnapshot(position, snapshots);
    if (checked.ok) return checked.value;
  }
  // The empty state at index 0 needs no file. It can be used as long as the first segment exists.
  const { snapshotRef: origin } = replay.oldest;
  return origin.position.index === 0 && replay.reaches(0) ? origin : undefined;
}

function startAt(
  replay: Replay,
  snapshot: SnapshotRef,
): { recovered: RecoveredLog; shape: LogMetadata } {
  const { hard } = replay.shape;
  const { index } = snapshot.position;
  const { entries, terms, lengths } = replay.after(index);
  const shape = replay.shape.upTo(snapshot);
  terms.forEach((term, at) => shape.append({ index: index + 1 + at, term }));
  for (const entry of entries) if (entry.index > shape.lastIndex) shape.append(entry);
  if (terms.length === 0) return { recovered: { hard, snapshot, entries }, shape };
  return { recovered: { hard, snapshot, entries, evicted: { terms, lengths } }, shape };
}
