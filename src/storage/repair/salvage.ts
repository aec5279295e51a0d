/**
 * Reads what is valid in a data directory that recovery refuses: the newest valid snapshot, and the
 * entries after it up to the first one that is lost. Later entries are left out, because their
 * outcome may depend on the lost one. Nothing is changed.
 */

import { bytesEqual, type DiskFile, EMPTY, err, ok, type Result } from "../../base/mod.ts";
import { FIRST_LEVEL } from "../../model/mod.ts";
import {
  committedTerm,
  type Entry,
  type Index,
  isSnapshotOfForkedLog,
  LOG_START,
  type Position,
  type RecoveredLog,
  type SnapshotRef,
  type Term,
} from "../../consensus/raft/mod.ts";
import { type Identity, identityPath, NO_EPOCH, readIdentity } from "../files/identity.ts";
import { type StorageError, storageError, tryDisk } from "../format/errors.ts";
import {
  ALIGNMENT,
  allZero,
  type Frame,
  frameBytes,
  HEADER_BYTES,
  parseFrame,
  parseHeader,
} from "../format/frame.ts";
import { type LogRecord, readRecords } from "../format/records.ts";
import {
  compareOwner,
  type DataFileOwner,
  ID_BYTES,
  readSegmentHead,
  recordsChecksumSeed,
  type SegmentHead,
  segmentName,
} from "../format/segment.ts";
import {
  decodeHead,
  isHeadFrame,
  type SnapshotHead,
  snapshotName,
  snapshotPosition,
} from "../format/snapshot_file.ts";
import type { SnapshotStore } from "../types.ts";
import { readDurableLogEnd } from "../wal/synced_end.ts";
import {
  checkSnapshot,
  createSnapshotStore,
  type DirectoryContext,
  recoverLog,
  segmentSequences,
} from "./recovery.ts";

export type SalvagedDirectory = {
  /** If its file is lost, the identity is rebuilt without the epoch, and perhaps the node name. */
  readonly identity: Identity;
  readonly recovered: RecoveredLog;
  readonly snapshots: SnapshotStore;
  readonly salvage: SalvageReport;
};

export type SalvageReport = {
  readonly hasIdentity: boolean;
  /** The highest log index that any file in the directory mentions. */
  readonly knownThrough: Index;
  /** The end of the log cannot be read, so there may have been entries after `knownThrough`. */
  readonly isEndLost: boolean;
  /** Set if only a damaged snapshot is left: its format level, and the blocks that are valid. */
  readonly partial?: { readonly level: number; blocks(): Iterable<Uint8Array> };
};

export function salvageDirectory(place: DirectoryContext): Result<SalvagedDirectory, StorageError> {
  const { disk, hash, path } = place;
  const listed = tryDisk(() => ({
    segments: segmentPaths(place),
    positions: disk.list(`${path}/snapshots`).flatMap((name) => snapshotPosition(name) ?? [])
      .reverse(),
  }));
  if (!listed.ok) return listed;
  const { segments } = listed.value;
  const fileOf = (position: Position) => `${path}/snapshots/${snapshotName(position)}`;
  const snapshotHeads = listed.value.positions.flatMap((one) =>
    snapshotHeadOf(place, fileOf(one)) ?? []
  );
  const heads = segments.flatMap((one) => segmentHeadOf(firstFrame(place, one)) ?? []);
  const read = readIdentity(disk, hash, identityPath(path));
  const stored = read.ok ? read.value : undefined;
  const identity = stored ?? identityOf(heads.at(-1), snapshotHeads[0]);
  if (identity === undefined) return err(storageError("corrupt", path, NOTHING));
  // Snapshots that contradict the log are from another cluster of the same name, and are skipped.
  const whole = recoverLog({ disk, hash, walPath: `${path}/wal`, owner: identity });
  const snapshotRef = whole.ok ? whole.value.replay.shape.snapshotRef : heads.at(-1)?.snapshotRef;
  const foreign = snapshotHeads.filter(({ ref }) =>
    snapshotRef && isSnapshotOfForkedLog(ref, snapshotRef)
  );
  const positions = listed.value.positions.filter(({ index }) =>
    !foreign.some(({ ref }) => ref.position.index === index)
  );
  const store = createSnapshotStore(place, identity);
  if (!store.ok) return store;
  const snapshots = store.value;
  const logAfter = (start: SnapshotRef) => readLog(place, { segments, owner: identity, start });
  const origin = heads.find(({ snapshotRef }) => snapshotRef.position.index === 0)?.snapshotRef ??
    NO_START;
  const valid = positions.values().map((one) => checkSnapshot(one, snapshots)).find(({ ok }) => ok);
  let log = logAfter(valid?.ok ? valid.value : origin);
  let partial: SalvageReport["partial"];
  if (log.last.index === 0) {
    const head = positions.values().map((position) =>
      snapshotHeadOf(place, fileOf(position)) ??
        lostHeadOf(place, fileOf(position), { position, cluster: identity.cluster, snapshotRef })
    ).find((one) => one !== undefined && bytesEqual(one.cluster, identity.cluster));
    if (head === undefined) return err(storageError("corrupt", path, NOTHING));
    log = logAfter(head.ref);
    partial = { level: head.level, blocks: () => validBlocks(place, fileOf(head.ref.position)) };
  }
  const { start: snapshot, entries, isEndLost } = log;
  const knownThrough = Math.max(log.end, positions[0]?.index ?? 0);
  const hard = { term: log.last.term, vote: null, commit: 0 };
  const hasIdentity = stored !== undefined;
  const salvage = { hasIdentity, knownThrough, isEndLost, ...partial && { partial } };
  return ok({ identity, recovered: { hard, snapshot, entries }, snapshots, salvage });
}

export type EntryLookup = (index: Index) => Entry | undefined;

/** Makes lookups of the committed entries up to a snapshot. Each reads the log at its first call. */
export function committedEntries(
  place: DirectoryContext,
  owner: DataFileOwner,
): (snapshot: SnapshotRef) => EntryLookup {
  const read = (snapshot: SnapshotRef) => {
    const listed = tryDisk(() => segmentPaths(place));
    const records = [...readableLog(place, listed.ok ? listed.value : [], owner)];
    const entries = new Map<Index, Entry>();
    // A snapshot knows only the latest terms. But the entry to which a committed one was appended
    // is committed too, unless a snapshot or an unreadable record has replaced it meanwhile.
    let preceding: { readonly index: Index; readonly term?: Term } | undefined;
    for (const record of records.reverse()) {
      if (record.kind === "gap") preceding = undefined;
      if (record.kind === "snapshotRef" && preceding !== undefined) {
        const { position } = record.snapshotRef;
        if (position.index === preceding.index) preceding = position;
        else if (position.index > preceding.index) preceding = undefined;
      }
      if (record.kind !== "entry" || record.entry.index > snapshot.position.index) continue;
      const { index, term } = record.entry;
      const isPreceding = index === preceding?.index && term === (preceding.term ?? term);
      if (!isPreceding && term !== committedTerm(snapshot, index)) continue;
      entries.set(index, record.entry);
      preceding = { index: index - 1 };
    }
    return entries;
  };
  return (snapshot) => {
    let found: Map<Index, Entry> | undefined;
    return (index) => (found ??= read(snapshot)).get(index);
  };
}

function segmentPaths({ disk, path }: DirectoryContext): string[] {
  return segmentSequences(disk, `${path}/wal`).map((one) => `${path}/wal/${segmentName(one)}`);
}

const NOTHING = "neither a snapshot nor the beginning of the log can be read";
const NO_START: SnapshotRef = { position: LOG_START, membership: { voters: [], learners: [] } };

function firstFrame(place: DirectoryContext, path: string): Frame | undefined {
  const [frame] = validFrames(place, path);
  return frame ?? undefined;
}

function segmentHeadOf(frame: Frame | undefined): SegmentHead | undefined {
  const head = frame?.header.kind === "segment" ? readSegmentHead(frame.payload) : undefined;
  return head?.ok ? head.value : undefined;
}

function snapshotHeadOf(place: DirectoryContext, path: string): SnapshotHead | undefined {
  const frame = firstFrame(place, path);
  if (frame === undefined || !isHeadFrame(frame.header)) return undefined;
  const head = decodeHead(frame.payload, frame.header);
  return head.ok && head.value.kind === "head" ? head.value.head : undefined;
}

/**
 * Rebuilds the damaged head of a snapshot. The position comes from the file name, the format level
 * from a block, and the members and the ids of the terms from the log.
 */
function lostHeadOf(
  place: DirectoryContext,
  path: string,
  known: { position: Position; cluster: Uint8Array; snapshotRef: SnapshotRef | undefined },
): SnapshotHead | undefined {
  const { position, cluster, snapshotRef = NO_START } = known;
  const block = validFrames(place, path).find((frame) => frame?.header.kind === "block");
  if (!block) return undefined;
  const termStarts = snapshotRef.termStarts?.filter(({ index }) => index <= position.index);
  const ref = { position, membership: snapshotRef.membership, ...termStarts && { termStarts } };
  return { cluster, ref, level: block.header.version };
}

function identityOf(owner?: DataFileOwner, snapshot?: SnapshotHead): Identity | undefined {
  const cluster = (owner ?? snapshot)?.cluster;
  const { node = "", directory = new Uint8Array(ID_BYTES) } = owner ?? {};
  return cluster &&
    { cluster, node, directory, epoch: NO_EPOCH, boot: 0, formatVersion: FIRST_LEVEL };
}

function* validBlocks(place: DirectoryContext, path: string): Generator<Uint8Array> {
  let sequence = 0;
  for (const frame of validFrames(place, path)) {
    if (frame?.header.kind !== "block" || frame.header.sequence <= sequence) continue;
    sequence = frame.header.sequence;
    yield frame.payload;
  }
}

function readLog(
  place: DirectoryContext,
  { segments, owner, start }: {
    segments: readonly string[];
    owner: DataFileOwner;
    start: SnapshotRef;
  },
): ValidLog {
  const log = new ValidLog(start);
  let sequence = 0;
  for (const record of readableLog(place, segments, owner)) {
    if (record.kind === "frame") sequence = record.sequence;
    else if (record.kind === "gap") log.gap();
    else if (record.kind === "head") log.head(record.head);
    else log.apply(record);
  }
  const synced = readDurableLogEnd(place, owner);
  if (sequence < synced.sequence) {
    log.gap();
    log.end = Math.max(log.end, synced.lastIndex);
  }
  return log;
}

type LogPart =
  | LogRecord
  | { readonly kind: "frame"; readonly sequence: number }
  | { readonly kind: "head"; readonly head: SegmentHead }
  | { readonly kind: "gap" };

/** What can be read of a log, in the order of writing, and the gaps where something cannot. */
function* readableLog(
  place: DirectoryContext,
  segments: readonly string[],
  owner: DataFileOwner,
): Generator<LogPart> {
  const seed = recordsChecksumSeed(place.hash, owner.directory);
  let before: Frame["header"] | undefined;
  for (const path of segments) {
    for (const frame of validFrames(place, path, seed)) {
      const head = segmentHeadOf(frame ?? undefined);
      if (frame === null || (head !== undefined && compareOwner(head, owner) !== "same")) {
        yield { kind: "gap" };
        continue;
      }
      const { sequence, previous } = frame.header;
      if (sequence <= (before?.sequence ?? 0)) continue;
      if (previous !== before?.check) yield { kind: "gap" };
      before = frame.header;
      yield { kind: "frame", sequence };
      if (head !== undefined) {
        yield { kind: "head", head };
        continue;
      }
      const records: LogRecord[] = [];
      const read = readRecords(frame.payload, (record) => ok(void records.push(record)));
      yield* records;
      if (!read.ok) yield { kind: "gap" };
    }
  }
}

/** Collects the readable entries that follow the snapshot `start` without a gap. */
class ValidLog {
  readonly entries: Entry[] = [];
  /** The last index of the whole log, as far as the readable records show. */
  end: Index = 0;
  isEndLost = true;
  /** Whether unreadable records were skipped, which may have replaced uncommitted entries. */
  #isAfterGap = false;
  #commit: Index;
  /** Whether the log contradicts the snapshot `start`, so that later entries do not follow it. */
  #isOtherHistory = false;

  constructor(readonly start: SnapshotRef) {
    this.#commit = start.position.index;
  }

  get last(): Position {
    return this.entries.at(-1) ?? this.start.position;
  }

  gap(): void {
    this.#isAfterGap = this.isEndLost = true;
  }

  head({ last }: SegmentHead): void {
    [this.end, this.isEndLost] = [last.index, false];
    if (last.index === this.last.index && last.term === this.last.term) this.#isAfterGap = false;
  }

  apply(record: LogRecord): void {
    switch (record.kind) {
      case "hard":
        if (!this.#isAfterGap) this.#commit = Math.max(this.#commit, record.hard.commit);
        return;
      case "snapshotRef":
        this.end = Math.max(this.end, record.snapshotRef.position.index);
        return;
      case "truncate":
        return this.#truncate(record.from);
      case "entry":
        return this.#append(record.entry);
    }
  }

  #truncate(from: Index): void {
    const kept = from - 1 - this.start.position.index;
    if (kept < this.entries.length) this.entries.length = Math.max(0, kept);
    if (kept < 0) this.#isOtherHistory = false;
    [this.end, this.isEndLost] = [from - 1, false];
  }

  #append(entry: Entry): void {
    const { index, term } = entry;
    const { start: { position } } = this;
    this.#truncate(index);
    this.end = index;
    if (index === position.index) this.#isOtherHistory = term !== position.term;
    const { last } = this;
    if (index !== last.index + 1 || term < last.term || this.#isOtherHistory) return;
    // Unreadable records may have replaced an uncommitted last entry. So the log continues only
    // with an entry of the same term, whose leader never replaces its own entries.
    if (this.#isAfterGap && last.index > this.#commit && last.term !== term) return;
    this.#isAfterGap = false;
    this.entries.push(entry);
  }
}

const READ_BYTES = 1024 * 1024;
/** A device fails to read whole pages of this size. */
const PAGE_BYTES = 4096;

/**
 * Finds the valid frames of a damaged file, and yields null in place of what cannot be read. No
 * buffer is reused. `seed` is the checksum seed of all frames but the first, whose seed is 0.
 */
function* validFrames(
  { disk, hash }: DirectoryContext,
  path: string,
  seed = 0,
): Generator<Frame | null, void, undefined> {
  const opened = tryDisk(() => disk.open(path, "read"));
  if (!opened.ok) return yield null;
  const file = opened.value;
  try {
    const size = tryDisk(() => file.size());
    if (!size.ok || size.value === 0) return yield null;
    let [start, bytes] = [0, EMPTY];
    const read = (offset: number, lengthBytes: number): Uint8Array => {
      if (Math.min(offset + lengthBytes, size.value) > start + bytes.length) {
        const length = Math.min(Math.max(lengthBytes, READ_BYTES), size.value - offset);
        [start, bytes] = [offset, readAround(file, offset, length)];
      }
      return bytes.subarray(offset - start, offset - start + lengthBytes);
    };
    for (let offset = 0; offset < size.value;) {
      const checks = { hash, seed: offset === 0 ? 0 : seed };
      const beginning = read(offset, HEADER_BYTES);
      const header = parseHeader(beginning, 0, checks);
      const lengthBytes = header === undefined ? ALIGNMENT : frameBytes(header.lengthBytes);
      const parsed = header && parseFrame(read(offset, lengthBytes), 0, checks);
      if (parsed?.state === "valid") yield parsed.frame;
      else if (!allZero(beginning, 0, beginning.length)) yield null;
      offset += lengthBytes;
    }
  } finally {
    tryDisk(() => file.close());
  }
}

/** Reads a range, and fills unreadable pages with 0xff, because zeros look like unused space. */
function readAround(file: DiskFile, offset: number, lengthBytes: number): Uint8Array {
  const bytes = new Uint8Array(lengthBytes);
  if (tryDisk(() => file.readAt(offset, bytes)).ok) return bytes;
  for (let at = 0; at < lengthBytes;) {
    const page = bytes.subarray(at, at + PAGE_BYTES - (offset + at) % PAGE_BYTES);
    if (!tryDisk(() => file.readAt(offset + at, page)).ok) page.fill(0xff);
    at += page.length;
  }
  return bytes;
}
