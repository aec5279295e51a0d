/**
 * The binary encoding of types that are used both in the log on disk and in messages between nodes.
 * Framing, checksums and versions are added by the folders `storage` and `peers`.
 *
 * ```
 * position    index u64, term u64
 * entry       index u64, term u64, kind u8 (0 noop, 1 command, 2 membership), payload (u32 length)
 * membership  voters, learners: count u16, then for each member id and directory (u16 length)
 * term starts count u16, then for each a position and the id (24 bytes)
 * snapshot    position, membership; with term starts: position, 0xffff u16, term starts, membership
 * history     id and directory, origin, term u64, commit u64, term starts, voters,
 *             index of the last change of members u64
 * ```
 */

import { type ByteReader, ByteWriter, decode, type Result } from "../../base/mod.ts";
import { TERM_ID_BYTES } from "./history.ts";
import type {
  Entry,
  EntryKind,
  LogHistorySummary,
  Member,
  Membership,
  Position,
  SnapshotRef,
  TermStart,
} from "./types.ts";

const ENTRY_KINDS: readonly EntryKind[] = ["noop", "command", "membership"];
/** Written in place of a snapshot's voter count to say that a list of term ids comes first. */
const HAS_TERM_STARTS = 0xffff;

export function writePosition(writer: ByteWriter, position: Position): void {
  writer.u64(position.index).u64(position.term);
}

export function readPosition(reader: ByteReader): Position {
  return { index: reader.u64(), term: reader.u64() };
}

export function writeEntry(writer: ByteWriter, entry: Entry): void {
  writer.u64(entry.index).u64(entry.term).u8(ENTRY_KINDS.indexOf(entry.kind)).bytes(entry.payload);
}

/** Reads an entry. Its payload is a view of the input, so copy it if it is kept for long. */
export function readEntry(reader: ByteReader): Entry {
  const { index, term } = readPosition(reader);
  const kind = ENTRY_KINDS[reader.tag([0, 1, 2], "entry kind")] as EntryKind;
  return { index, term, kind, payload: reader.bytes() };
}

function writeMembership(writer: ByteWriter, membership: Membership): void {
  writeMembers(writer, membership.voters);
  writeMembers(writer, membership.learners);
}

function writeMembers(writer: ByteWriter, members: readonly Member[]): void {
  writer.u16(members.length);
  for (const { id, directory } of members) writer.text(id).text(directory);
}

function readMembership(reader: ByteReader, voters = reader.u16()): Membership {
  return { voters: readMembers(reader, voters), learners: readMembers(reader) };
}

function readMembers(reader: ByteReader, count = reader.u16()): Member[] {
  const members: Member[] = [];
  for (let left = count; left > 0; left--) {
    members.push({ id: reader.text(), directory: reader.text() });
  }
  return members;
}

export function writeSnapshotRef(writer: ByteWriter, snapshot: SnapshotRef): void {
  writePosition(writer, snapshot.position);
  if (snapshot.termStarts) writeTermStarts(writer.u16(HAS_TERM_STARTS), snapshot.termStarts);
  writeMembership(writer, snapshot.membership);
}

export function readSnapshotRef(reader: ByteReader): SnapshotRef {
  const [position, count] = [readPosition(reader), reader.u16()];
  if (count !== HAS_TERM_STARTS) return { position, membership: readMembership(reader, count) };
  return { position, termStarts: readTermStarts(reader), membership: readMembership(reader) };
}

function writeTermStarts(writer: ByteWriter, starts: readonly TermStart[]): void {
  writer.u16(starts.length);
  for (const { index, term, id } of starts) writer.u64(index).u64(term).raw(Uint8Array.fromHex(id));
}

function readTermStarts(reader: ByteReader): TermStart[] {
  const starts: TermStart[] = [];
  for (let left = reader.u16(); left > 0; left--) {
    starts.push({ ...readPosition(reader), id: reader.raw(TERM_ID_BYTES).toHex() });
  }
  return starts;
}

export function writeHistory(writer: ByteWriter, history: LogHistorySummary): ByteWriter {
  const { from, origin, term, commit } = history;
  writer.text(from.id).text(from.directory).text(origin).u64(term).u64(commit);
  writeTermStarts(writer, history.termStarts);
  writeMembers(writer, history.voters);
  return writer.u64(history.membersChangedAt);
}

export function readHistory(reader: ByteReader): LogHistorySummary {
  return {
    from: { id: reader.text(), directory: reader.text() },
    origin: reader.text(),
    term: reader.u64(),
    commit: reader.u64(),
    termStarts: readTermStarts(reader),
    voters: readMembers(reader),
    membersChangedAt: reader.u64(),
  };
}

export function encodeMembership(membership: Membership): Uint8Array {
  const writer = new ByteWriter();
  writeMembership(writer, membership);
  return writer.finish();
}

export function decodeMembership(bytes: Uint8Array): Result<Membership, string> {
  return decode(bytes, (reader) => readMembership(reader));
}
