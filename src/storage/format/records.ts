/**
 * The content of a frame of the write-ahead log: the parts of `LogWrite`s in the order in which
 * they take effect. Each record is one byte for its kind, and a value in the encoding of
 * `raft/codec.ts`.
 */

import {
  type ByteReader,
  type ByteWriter,
  decode,
  DecodeError,
  type Result,
} from "../../base/mod.ts";
import {
  type Entry,
  type HardState,
  type Index,
  type LogWrite,
  readEntry,
  readSnapshotRef,
  type SnapshotRef,
  writeEntry,
  writeSnapshotRef,
} from "../../consensus/raft/mod.ts";

export type LogRecord =
  | { readonly kind: "hard"; readonly hard: HardState }
  | { readonly kind: "truncate"; readonly from: Index }
  | { readonly kind: "snapshotRef"; readonly snapshotRef: SnapshotRef }
  | { readonly kind: "entry"; readonly entry: Entry };

const TAGS = { hard: 1, truncate: 2, snapshotRef: 3, entry: 4 } as const;
const TAG_LIST = Object.values(TAGS);

/** Size of an entry without its payload: tag, index, term, kind and length. */
const ENTRY_HEAD_BYTES = 1 + 8 + 8 + 1 + 4;
const OTHER_RECORD_BYTES = 4096;

/** Splits a write into records, in the order that `LogWrite` documents. */
export function logWriteToRecords(write: LogWrite): LogRecord[] {
  const records: LogRecord[] = [];
  if (write.hard) records.push({ kind: "hard", hard: write.hard });
  if (write.truncateFrom !== undefined) {
    records.push({ kind: "truncate", from: write.truncateFrom });
  }
  if (write.snapshot) records.push({ kind: "snapshotRef", snapshotRef: write.snapshot });
  for (const entry of write.entries) records.push({ kind: "entry", entry });
  return records;
}

/** Whether the write contains no records, and only has to wait for the writes before it. */
export function hasNoRecords(write: LogWrite): boolean {
  return write.entries.length === 0 && write.hard === undefined &&
    write.truncateFrom === undefined && write.snapshot === undefined;
}

/** The size of the record: exact for entries, an upper limit for others, which are small. */
export function recordBytes(record: LogRecord): number {
  if (record.kind !== "entry") return OTHER_RECORD_BYTES;
  return ENTRY_HEAD_BYTES + record.entry.payload.length;
}

export function writeRecord(writer: ByteWriter, record: LogRecord): void {
  writer.u8(TAGS[record.kind]);
  switch (record.kind) {
    case "hard":
      return writeHardState(writer, record.hard);
    case "truncate":
      return void writer.u64(record.from);
    case "snapshotRef":
      return writeSnapshotRef(writer, record.snapshotRef);
    case "entry":
      return writeEntry(writer, record.entry);
  }
}

/**
 * Calls `visit` for each record. If it returns an error, reading stops. The payloads of entries are
 * views of `payload`, not copies.
 */
export function readRecords(
  payload: Uint8Array,
  visit: (record: LogRecord) => Result<void, string>,
): Result<void, string> {
  return decode(payload, (reader) => {
    while (reader.remaining > 0) {
      const taken = visit(readRecord(reader));
      if (!taken.ok) throw new DecodeError(taken.error);
    }
  });
}

function readRecord(reader: ByteReader): LogRecord {
  switch (reader.tag(TAG_LIST, "record kind")) {
    case TAGS.hard:
      return { kind: "hard", hard: readHardState(reader) };
    case TAGS.truncate:
      return { kind: "truncate", from: reader.u64() };
    case TAGS.snapshotRef:
      return { kind: "snapshotRef", snapshotRef: readSnapshotRef(reader) };
    case TAGS.entry:
      return { kind: "entry", entry: readEntry(reader) };
  }
}

/** Writes term, commit index and vote. Node ids are never empty, so an empty text means no vote. */
export function writeHardState(writer: ByteWriter, hard: HardState): void {
  writer.u64(hard.term).u64(hard.commit).text(hard.vote ?? "");
}

export function readHardState(reader: ByteReader): HardState {
  const term = reader.u64();
  const commit = reader.u64();
  const vote = reader.text();
  return { term, commit, vote: vote === "" ? null : vote };
}
