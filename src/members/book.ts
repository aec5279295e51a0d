/**
 * The address book: who belongs to the cluster, where each member is, and what it is meant to be.
 * Operators change only the book. The leader then adapts Raft's membership, one step at a time.
 *
 * Invariant M1: a book is committed state. So any node may pass it on, and of two books with the
 * same origin, the one with the higher revision is newer.
 */

import {
  type ByteReader,
  ByteWriter,
  decode,
  type Location,
  type PublicKeyBytes,
  type Result,
} from "../base/mod.ts";
import type { Member, NodeId } from "../raft/mod.ts";

/** Invariant M2: the goal of a member only moves to the right in this list. */
const GOALS = ["spare", "voter", "leaving", "removed"] as const;

export type BookEntry = Member & {
  readonly goal: typeof GOALS[number];
  /** It was in `keva.toml` when the cluster was founded. Otherwise it was invited. */
  readonly isFounder: boolean;
  readonly location: Location;
  /** Two while one replaces the other; none in a cluster without keys. */
  readonly keys: readonly PublicKeyBytes[];
  readonly version: string;
};

export type Book = {
  /** The identity of the cluster; see `origin.ts`. */
  readonly origin: string;
  readonly revision: number;
  /** Ordered by name, without removed members. Empty: the reader of this book was removed. */
  readonly entries: readonly BookEntry[];
};

const KEY_BYTES = 32;

export function entryOf(book: Book | null, id: NodeId): BookEntry | undefined {
  return book?.entries.find((entry) => entry.id === id);
}

/** The members that vote or are about to, which are all but the spares. */
export function votersOf({ entries }: Book): BookEntry[] {
  return entries.filter(({ goal }) => goal !== "spare");
}

/** Whether the book has this name with this data directory. A founder that has never run has none. */
export function lists(book: Book, { id, directory }: Member): boolean {
  const listed = entryOf(book, id)?.directory;
  return listed === directory || listed === "";
}

/**
 * Whether a node with the book `own`, which `newer` does not list, was never a member. It has taken
 * the place of a founder that `own` says has never run, and that has run with another data directory.
 */
export function tookPlaceOfLateFounder(own: Book | null, newer: Book, id: NodeId): boolean {
  return entryOf(own, id)?.directory === "" && entryOf(newer, id)?.isFounder === true;
}

// --- Encoding; see storage/FORMAT.md ------------------------------------------------------------

export function encodeBook(book: Book): Uint8Array {
  return writeBook(new ByteWriter(), book).finish();
}

export function decodeBook(bytes: Uint8Array): Result<Book, string> {
  return decode(bytes, readBook);
}

export function writeBook(writer: ByteWriter, { origin, revision, entries }: Book): ByteWriter {
  writer.text(origin).u64(revision).u8(entries.length);
  for (const entry of entries) writeBookEntry(writer, entry);
  return writer;
}

export function readBook(reader: ByteReader): Book {
  return { origin: reader.text(), revision: reader.u64(), entries: readFew(reader, readBookEntry) };
}

export function writeBookEntry(writer: ByteWriter, entry: BookEntry): ByteWriter {
  writer.text(entry.id).text(entry.directory);
  writer.u8(GOALS.indexOf(entry.goal)).u8(Number(entry.isFounder));
  writeLocation(writer, entry.location);
  return writeKeys(writer, entry.keys).text(entry.version);
}

export function readBookEntry(reader: ByteReader): BookEntry {
  return {
    id: reader.text(),
    directory: reader.text(),
    goal: GOALS[reader.tag([...GOALS.keys()], "goal of a member")] as BookEntry["goal"],
    isFounder: reader.flag(),
    location: readLocation(reader),
    keys: readKeys(reader),
    version: reader.text(),
  };
}

export function writeLocation(writer: ByteWriter, location: Location): ByteWriter {
  return writer.text(location.host).u16(location.peerPort).u16(location.userPort);
}

export function readLocation(reader: ByteReader): Location {
  return { host: reader.text(), peerPort: reader.u16(), userPort: reader.u16() };
}

export function writeKeys(writer: ByteWriter, keys: readonly PublicKeyBytes[]): ByteWriter {
  writer.u8(keys.length);
  for (const key of keys) writer.raw(key);
  return writer;
}

export function readKeys(reader: ByteReader): PublicKeyBytes[] {
  return readFew(reader, () => reader.raw(KEY_BYTES).slice());
}

/** A list after its length (u8). */
export function readFew<T>(reader: ByteReader, read: (reader: ByteReader) => T): T[] {
  return Array.from({ length: reader.u8() }, () => read(reader));
}
