/**
 * Reads entries back from the write-ahead log while it is written. A segment may also contain entries
 * that were truncated later, so an entry is identified by its index and its term.
 */

import { type Disk, type DiskFile, err, type Hash, ok, type Result } from "../base/mod.ts";
import type { Entry, Index, Term } from "../raft/mod.ts";
import { attempt, type StorageError, storageError } from "./errors.ts";
import { frameBytes, HEADER_BYTES, parseFrame, parseHeader } from "./frame.ts";
import { readRecords } from "./records.ts";
import { HEAD_SEED, segmentName } from "./segment.ts";

export type Segment = {
  readonly firstSequence: number;
  sizeBytes: number;
  /** The end of the frames that were begun since the start. Only zeros follow it and `sizeBytes`. */
  begunBytes?: number;
  /** How often a refused write was cut off. */
  cuts?: number;
  /** The largest index among its entries, 0 for none. */
  indexMax: Index;
  /** Where a search may begin, in ascending order. */
  places?: Place[];
};

/** The start of a frame, and the largest index before it in its segment. */
export type Place = { readonly offset: number; readonly indexMax: Index };
type Search = { readonly from: Index; readonly terms: readonly Term[]; readonly found: Entry[] };
export type ReaderOptions = {
  readonly disk: Disk;
  readonly hash: Hash;
  readonly path: string;
  readonly seed: number;
};

/** The distance between known places, and the size of a read. */
const STEP_BYTES = 128 * 1024;

/** Adds the start of a frame after all `places`, unless the last one is near. */
export function notePlace(places: Place[], offset: number, indexMax: Index): void {
  if (offset >= (places.at(-1)?.offset ?? 0) + STEP_BYTES) places.push({ offset, indexMax });
}

export class EntryReader {
  readonly #options: ReaderOptions;

  constructor(options: ReaderOptions) {
    this.#options = options;
  }

  /** A frame was added to `segment`. */
  grown(segment: Segment): void {
    notePlace(segment.places ??= [], segment.sizeBytes, segment.indexMax);
  }

  /** See `Wal.read`. */
  read(
    segments: readonly Segment[],
    from: Index,
    terms: readonly Term[],
  ): Result<Entry[], StorageError> {
    const { disk, path } = this.#options;
    const search: Search = { from, terms, found: [] };
    for (const segment of segments) {
      if (segment.indexMax < from) continue;
      const file = attempt(() =>
        disk.open(`${path}/${segmentName(segment.firstSequence)}`, "read")
      );
      if (!file.ok) return file;
      const searched = attempt(() => this.#search(file.value, segment, search));
      file.value.close();
      if (search.found.length > 0) return ok(search.found);
      if (!searched.ok) return searched;
      if (!searched.value.ok) return searched.value;
    }
    return err(storageError("missing", path, `entry ${from} is in no segment`));
  }

  #search(file: DiskFile, segment: Segment, search: Search): Result<void, StorageError> {
    const { from, terms, found } = search;
    let offset = segment.places?.findLast((place) => place.indexMax < from)?.offset ?? 0;
    const frames = new Frames(file, this.#options);
    while (offset < segment.sizeBytes && found.length < terms.length) {
      const payload = frames.payloadAt(offset);
      const isSound = payload !== undefined && (offset === 0 || readRecords(payload, (record) => {
        if (record.kind !== "entry") return ok();
        const { index, term } = record.entry;
        if (index === from + found.length && term === terms[found.length]) found.push(record.entry);
        return ok();
      }).ok);
      if (!isSound) return err(storageError("corrupt", file.path, "a frame is damaged", offset));
      offset += frameBytes(payload.length);
    }
    return ok();
  }
}

/** Reads the frames of a segment in ascending order, many at a time. */
class Frames {
  readonly #file: DiskFile;
  readonly #options: ReaderOptions;
  #bytes: Uint8Array = new Uint8Array();
  #start = 0;

  constructor(file: DiskFile, options: ReaderOptions) {
    this.#file = file;
    this.#options = options;
  }

  /** Undefined if the frame is not sound. The result stays valid. */
  payloadAt(offset: number): Uint8Array | undefined {
    const checks = {
      hash: this.#options.hash,
      seed: offset === 0 ? HEAD_SEED : this.#options.seed,
    };
    const header = parseHeader(this.#from(offset, HEADER_BYTES), 0, checks);
    if (header === undefined) return undefined;
    const parsed = parseFrame(this.#from(offset, frameBytes(header.lengthBytes)), 0, checks);
    return parsed.state === "sound" ? parsed.frame.payload : undefined;
  }

  /** At least `lengthBytes`, unless the file ends before. */
  #from(offset: number, lengthBytes: number): Uint8Array {
    if (offset + lengthBytes > this.#start + this.#bytes.length) {
      const buffer = new Uint8Array(Math.max(STEP_BYTES, lengthBytes + HEADER_BYTES));
      this.#bytes = buffer.subarray(0, this.#file.readAt(offset, buffer));
      this.#start = offset;
    }
    return this.#bytes.subarray(offset - this.#start);
  }
}
