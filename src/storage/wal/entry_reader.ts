/**
 * Reads entries back from the write-ahead log while it is written, so that a follower that lags
 * after a restart needs no snapshot. A segment may also contain entries that were truncated later,
 * so an entry is identified by its index and its term.
 */

import { type Disk, err, type Hash, limits, ok, type Result } from "../../base/mod.ts";
import type { Entry, Index, ReadPurpose, Term } from "../../consensus/raft/mod.ts";
import { type StorageError, storageError, tryDisk } from "../format/errors.ts";
import { ALIGNMENT, frameBytes, parseFrame, parseHeader } from "../format/frame.ts";
import { readRecords } from "../format/records.ts";
import { HEAD_CHECKSUM_SEED, segmentName } from "../format/segment.ts";

export type Segment = {
  readonly firstSequence: number;
  sizeBytes: number;
  /**
   * The offset up to which this process has begun to write. The file has only zeros after the
   * larger of this and `sizeBytes`.
   */
  begunBytes?: number;
  /** How many times the file was truncated to remove a failed write. */
  cuts?: number;
  /** The largest index among the entries of the segment, or 0 if it has none. */
  indexMax: Index;
  /** The offsets at which a search for an entry may begin, in ascending order. */
  places?: SeekPoint[];
};

/** Where a search for an entry may begin: a frame's offset, and the largest index before it. */
export type SeekPoint = { readonly offset: number; readonly indexMax: Index };

/** The byte range of a segment between two seek points, which is read from disk in one piece. */
type Span = { readonly firstSequence: number; readonly offset: number; readonly end: number };

/** The entries in the valid frames of a byte range of a segment, and its first damage. */
type LoadedSpan = Span & {
  readonly entries: readonly Entry[];
  readonly fault: StorageError | undefined;
};

type ReaderOptions = {
  readonly disk: Disk;
  readonly hash: Hash;
  readonly path: string;
  readonly seed: number;
  /** The segments, oldest first. The writer of the log keeps this list up to date. */
  readonly segments: readonly Segment[];
};

/** The least distance between two indexed offsets of a segment, and so the usual size of a read. */
const STEP_BYTES = 128 * 1024;

/** A search for one entry blocks the node, so it reads at most this many spans. */
const FIND_SPANS_MAX = 64;

/** Appends a seek point for the frame at `offset`, unless the previous point is close to it. */
export function addSeekPoint(places: SeekPoint[], offset: number, indexMax: Index): void {
  if (offset >= (places.at(-1)?.offset ?? 0) + STEP_BYTES) places.push({ offset, indexMax });
}

export class EntryReader {
  readonly #options: ReaderOptions;
  /** The segment range that was last read for the state machine, which applies it bit by bit. */
  #cached: LoadedSpan | undefined;
  /**
   * The range whose later entries a follower needs next. A frame can hold many messages, and each
   * would otherwise read all of it, and keep that copy in memory until it is sent.
   */
  #sending: LoadedSpan | undefined;
  /** `find` has seen that the log begins at this index or later. */
  #firstIndex: Index = 0;

  constructor(options: ReaderOptions) {
    this.#options = options;
  }

  /** Reads at least one of the durable entries from `from` on, which must have the given terms. */
  read(from: Index, terms: readonly Term[], purpose: ReadPurpose): Result<Entry[], StorageError> {
    const isForApply = purpose === "apply";
    const found: Entry[] = [];
    for (const span of spansOf(this.#options.segments, from)) {
      // Entries are applied in order, so byte ranges before the cached one are skipped.
      if (isForApply && this.#cached !== undefined && isBefore(span, this.#cached)) continue;
      const { entries, fault } = isForApply
        ? this.#loadCached(span)
        : this.#loadToSend(span, from + terms.length);
      for (const entry of entries) {
        const { length } = found;
        if (entry.index === from + length && entry.term === terms[length]) found.push(entry);
      }
      if (fault !== undefined) return found.length > 0 ? ok(found) : err(fault);
      // A read for applying stops at the first range with a match, so that this range stays cached.
      if (found.length > 0 && (isForApply || found.length === terms.length)) break;
    }
    if (found.length > 0) return ok(found);
    return err(storageError("missing", this.#options.path, `entry ${from} is in no segment`));
  }

  /** Reads the entries from `from` on that one span has, as far as `termAt` names their terms. */
  readSpan(from: Index, termAt: (index: Index) => Term | undefined): Entry[] {
    const found: Entry[] = [];
    for (const span of spansOf(this.#options.segments, from).take(FIND_SPANS_MAX)) {
      for (const entry of this.#load(span).entries) {
        const { index, term } = entry;
        if (index === from + found.length && term === termAt(index)) found.push(entry);
      }
      if (found.length > 0) break;
    }
    return found;
  }

  /** Looks for an entry where its index was first written, and a little further if it was replaced. */
  find(index: Index, term: Term): Entry | undefined {
    if (index < this.#firstIndex) return undefined;
    let mayBeLater = false;
    for (const span of spansOf(this.#options.segments, index).take(FIND_SPANS_MAX)) {
      const { entries, fault } = this.#load(span);
      const found = entries.find((entry) => entry.index === index && entry.term === term);
      if (found !== undefined) return found;
      mayBeLater ||= fault !== undefined || entries.some((entry) => entry.index === index);
      if (mayBeLater) continue;
      if (entries[0] !== undefined && entries[0].index > index) this.#firstIndex = entries[0].index;
      break;
    }
    return undefined;
  }

  /** The index of the oldest entry on disk, or 0 if that cannot be told. */
  firstIndex(): Index {
    for (const span of spansOf(this.#options.segments, 1).take(FIND_SPANS_MAX)) {
      const { entries: [first], fault } = this.#load(span);
      if (fault !== undefined) break;
      if (first !== undefined) return first.index;
    }
    return 0;
  }

  clearCache(): void {
    this.#cached = undefined;
  }

  #loadCached(span: Span): LoadedSpan {
    const last = this.#cached;
    if (last !== undefined && isSame(last, span)) return last;
    const loaded = this.#load(span);
    return this.#cached = { ...loaded, entries: loaded.entries.map(withOwnLongPayload) };
  }

  #loadToSend(span: Span, next: Index): LoadedSpan {
    const last = this.#sending;
    const loaded = last !== undefined && isSame(last, span) ? last : this.#load(span);
    const hasMore = loaded.fault === undefined && (loaded.entries.at(-1)?.index ?? 0) >= next;
    this.#sending = hasMore ? loaded : undefined;
    return loaded;
  }

  #load(span: Span): LoadedSpan {
    // Each read gets a new buffer, because responses to clients may keep views of its entries.
    const buffer = new Uint8Array(span.end - span.offset);
    const { disk, hash, seed } = this.#options;
    const path = `${this.#options.path}/${segmentName(span.firstSequence)}`;
    const entries: Entry[] = [];
    const bytes = tryDisk(() => {
      const file = disk.open(path, "read");
      try {
        return buffer.subarray(0, file.readAt(span.offset, buffer));
      } finally {
        file.close();
      }
    });
    if (!bytes.ok) return { ...span, entries, fault: bytes.error };
    let fault: StorageError | undefined;
    for (let at = 0; at < buffer.length;) {
      const isHead = span.offset + at === 0;
      const checks = { hash, seed: isHead ? HEAD_CHECKSUM_SEED : seed };
      const parsed = parseFrame(bytes.value, at, checks);
      const isValid = parsed.state === "valid" &&
        (isHead || readRecords(parsed.frame.payload, (record) => {
          if (record.kind === "entry") entries.push(record.entry);
          return ok();
        }).ok);
      if (isValid) {
        at = parsed.frame.endOffset;
        continue;
      }
      // Later frames are still read, because one may have the last sound copy of a value.
      fault ??= storageError("corrupt", path, "a frame is damaged", span.offset + at);
      const header = parseHeader(bytes.value, at, checks);
      at += header === undefined ? ALIGNMENT : frameBytes(header.lengthBytes);
    }
    return { ...span, entries, fault };
  }
}

/** The byte ranges of the segments that may contain entries from `from` on, oldest first. */
function* spansOf(segments: readonly Segment[], from: Index): Generator<Span> {
  for (const { firstSequence, places = [], sizeBytes, indexMax } of segments) {
    if (indexMax < from) continue;
    let offset = 0;
    for (const { offset: end, indexMax: last } of [...places, { offset: sizeBytes, indexMax }]) {
      if (last >= from && end > offset) yield { firstSequence, offset, end };
      offset = end;
    }
  }
}

function isSame(one: Span, other: Span): boolean {
  return one.firstSequence === other.firstSequence && one.end === other.end;
}

function isBefore(one: Span, other: Span): boolean {
  return (one.firstSequence - other.firstSequence || one.offset - other.offset) < 0;
}

/** Copies a long payload, so that the state machine does not keep the whole read buffer alive. */
function withOwnLongPayload(entry: Entry): Entry {
  const isLong = entry.payload.length > limits.turnBytesMax;
  return isLong ? { ...entry, payload: entry.payload.slice() } : entry;
}
