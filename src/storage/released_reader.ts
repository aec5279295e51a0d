/**
 * Reads the entries that recovery has released, in their order, for the state machine. All pass through
 * one buffer, because new memory would take longer to get than to fill.
 */

import { EMPTY, err, limits, ok, type Result } from "../base/mod.ts";
import type { Entry, Index, Term } from "../raft/mod.ts";
import type { ReaderOptions, Segment } from "./entry_reader.ts";
import { attempt, type StorageError, storageError } from "./errors.ts";
import { parseFrame } from "./frame.ts";
import { readRecords } from "./records.ts";
import { HEAD_SEED, segmentName } from "./segment.ts";

/** Whole frames of a segment. No entry up to their end has a larger index than `indexMax`. */
type Span = {
  readonly path: string;
  readonly offset: number;
  readonly lengthBytes: number;
  readonly indexMax: Index;
};

export class ReleasedReader {
  readonly #options: ReaderOptions;
  /** Those that were not read yet, the next one last. */
  readonly #spans: Span[];
  #buffer: Uint8Array = EMPTY;
  /** Of the span that was read last. Some may have been truncated later. */
  #entries: Entry[] = [];

  constructor(options: ReaderOptions, segments: readonly Segment[]) {
    this.#options = options;
    this.#spans = segments.flatMap((segment) => spansOf(segment, options.path)).reverse();
  }

  /** See `Released.read`. */
  read(from: Index, terms: readonly Term[]): Result<Entry[], StorageError> {
    for (;;) {
      const found: Entry[] = [];
      for (const entry of this.#entries) {
        const { length } = found;
        if (entry.index === from + length && entry.term === terms[length]) found.push(entry);
      }
      if (found.length > 0) return ok(found);
      const span = this.#spans.pop();
      if (span === undefined) {
        return err(storageError("missing", this.#options.path, `entry ${from} is in no segment`));
      }
      if (span.indexMax < from) continue;
      const loaded = this.#load(span);
      if (!loaded.ok) return loaded;
    }
  }

  #load(span: Span): Result<void, StorageError> {
    const { hash, seed } = this.#options;
    const entries: Entry[] = this.#entries = [];
    const bytes = attempt(() => this.#bytesOf(span));
    if (!bytes.ok) return bytes;
    for (let at = 0; at < span.lengthBytes;) {
      const isHead = span.offset + at === 0;
      const parsed = parseFrame(bytes.value, at, { hash, seed: isHead ? HEAD_SEED : seed });
      const isSound = parsed.state === "sound" &&
        (isHead || readRecords(parsed.frame.payload, (record) => {
          if (record.kind === "entry") entries.push(withOwnLongPayload(record.entry));
          return ok();
        }).ok);
      if (!isSound) {
        return err(storageError("corrupt", span.path, "a frame is damaged", span.offset + at));
      }
      at = parsed.frame.endOffset;
    }
    return ok();
  }

  #bytesOf({ path, offset, lengthBytes }: Span): Uint8Array {
    if (this.#buffer.length < lengthBytes) this.#buffer = new Uint8Array(2 * lengthBytes);
    const file = this.#options.disk.open(path, "read");
    try {
      return this.#buffer.subarray(0, file.readAt(offset, this.#buffer.subarray(0, lengthBytes)));
    } finally {
      file.close();
    }
  }
}

function spansOf({ firstSequence, places = [], sizeBytes, indexMax }: Segment, folder: string) {
  const path = `${folder}/${segmentName(firstSequence)}`;
  return [...places, { offset: sizeBytes, indexMax }].map((end, at): Span => {
    const offset = places[at - 1]?.offset ?? 0;
    return { path, offset, lengthBytes: end.offset - offset, indexMax: end.indexMax };
  });
}

/** The state machine keeps long values without copying them. */
function withOwnLongPayload(entry: Entry): Entry {
  const isLong = entry.payload.length > limits.turnBytesMax;
  return isLong ? { ...entry, payload: entry.payload.slice() } : entry;
}
