/**
 * The binary encoding of the messages between nodes. Positions, entries, memberships and snapshots
 * are encoded by `raft/codec.ts`. Texts have a u16 length, byte strings a u32 length.
 */

import {
  assert,
  type ByteReader,
  type ByteWriter,
  decode,
  DecodeError,
  type Hash,
  type Result,
  unreachable,
} from "../../base/mod.ts";
import {
  type Entry,
  type Message,
  readEntry,
  readHistory,
  readPosition,
  readSnapshotRef,
  writeEntry,
  writeHistory,
  writePosition,
  writeSnapshotRef,
} from "../raft/mod.ts";
import { type Frame, writeFrame } from "./frame.ts";
import type { FramedMessage, LinkSenderAndReceiver } from "./types.ts";

/** The frame kind of each Raft message. The kinds 1 to 9 are for the handshake and pings. */
const RAFT_KINDS = {
  voteRequest: 10,
  voteReply: 11,
  append: 12,
  accepted: 13,
  rejected: 14,
  heartbeat: 15,
  heartbeatResponse: 16,
  readRequest: 17,
  readReply: 18,
  timeoutNow: 19,
} as const;
const RAFT_KIND_LIST = Object.values(RAFT_KINDS);
type RaftKind = typeof RAFT_KIND_LIST[number];

const KINDS = {
  forward: 30,
  forwardReply: 31,
  snapshotChunk: 32,
  snapshotAck: 33,
  statusRequest: 34,
  statusReply: 35,
  digest: 36,
  stateRequest: 37,
  history: 38,
  valueRequest: 39,
  valueReply: 40,
  notice: 41,
  historyPart: 42,
} as const;

/** Appends `message` as one frame. */
export function encodeMessage(writer: ByteWriter, hash: Hash, message: FramedMessage): void {
  if (message.kind !== "raft") {
    return writeFrame(writer, hash, KINDS[message.kind], (body) => writeOther(body, message));
  }
  const inner = message.message;
  // An `install` is never encoded: the receiver makes it from the last chunk of the snapshot.
  assert(inner.kind !== "install", "an install message is sent as chunks");
  writeFrame(writer, hash, RAFT_KINDS[inner.kind], (body) => writeRaft(body, inner));
}

/** Decodes a message. Its byte strings are views of the frame's body, not copies. */
export function decodeMessage(
  frame: Frame,
  ends: LinkSenderAndReceiver,
): Result<FramedMessage, string> {
  return decode(frame.body, (reader) => readMessage(frame.kind, reader, ends));
}

/** An upper estimate of the size of the message, in a queue and as a frame. */
export function messageBytes(message: FramedMessage): number {
  switch (message.kind) {
    case "raft":
      return 64 + (message.message.kind === "append" ? entriesBytes(message.message.entries) : 0);
    case "forward":
      return 64 + sumBytes(message.commands);
    case "forwardReply":
      return 64 + sumBytes(message.replies);
    case "snapshotChunk":
      return 256 + message.bytes.length;
    case "statusReply":
      return 64 + message.status.length;
    case "notice":
      return 64 + message.json.length;
    case "historyPart":
      return 64 + message.bytes.length;
    case "valueRequest":
      return 64 + message.key.length;
    case "valueReply":
      return 64 + (message.value?.length ?? 0);
    case "history":
      return 256 + 40 * message.history.termStarts.length + 128 * message.history.voters.length;
    default:
      return 64;
  }
}

// --- Raft ---------------------------------------------------------------------------------------

function writeRaft(body: ByteWriter, message: Exclude<Message, { kind: "install" }>): void {
  body.u64(message.term);
  switch (message.kind) {
    case "voteRequest":
      body.u8(message.pre ? 1 : 0).u8(message.transfer ? 1 : 0);
      return writePosition(body, message.last);
    case "voteReply":
      body.u8(message.pre ? 1 : 0).u8(message.granted ? 1 : 0);
      return;
    case "append":
      writePosition(body, message.previous);
      body.u64(message.commit).u32(message.entries.length);
      for (const entry of message.entries) writeEntry(body, entry);
      return;
    case "accepted":
      body.u64(message.matched);
      return;
    case "rejected":
      body.u64(message.previous);
      return writePosition(body, message.hint);
    case "heartbeat":
      body.u64(message.commit).u64(message.round);
      return;
    case "heartbeatResponse":
      body.u64(message.round);
      return;
    case "readRequest":
      body.u64(message.attempt);
      return;
    case "readReply":
      body.u64(message.attempt).u64(message.index);
      return;
    case "timeoutNow":
      return;
    default:
      return unreachable(message);
  }
}

function readRaft(
  kind: RaftKind,
  reader: ByteReader,
  { from, to }: LinkSenderAndReceiver,
): Message {
  const term = reader.u64();
  switch (kind) {
    case RAFT_KINDS.voteRequest: {
      const [pre, transfer] = [reader.flag(), reader.flag()];
      return { kind: "voteRequest", from, to, term, pre, transfer, last: readPosition(reader) };
    }
    case RAFT_KINDS.voteReply:
      return { kind: "voteReply", from, to, term, pre: reader.flag(), granted: reader.flag() };
    case RAFT_KINDS.append: {
      const previous = readPosition(reader);
      const commit = reader.u64();
      const entries = readMany(reader, readEntry);
      return { kind: "append", from, to, term, previous, commit, entries };
    }
    case RAFT_KINDS.accepted:
      return { kind: "accepted", from, to, term, matched: reader.u64() };
    case RAFT_KINDS.rejected: {
      const previous = reader.u64();
      return { kind: "rejected", from, to, term, previous, hint: readPosition(reader) };
    }
    case RAFT_KINDS.heartbeat:
      return { kind: "heartbeat", from, to, term, commit: reader.u64(), round: reader.u64() };
    case RAFT_KINDS.heartbeatResponse:
      return { kind: "heartbeatResponse", from, to, term, round: reader.u64() };
    case RAFT_KINDS.readRequest:
      return { kind: "readRequest", from, to, term, attempt: reader.u64() };
    case RAFT_KINDS.readReply:
      return { kind: "readReply", from, to, term, attempt: reader.u64(), index: reader.u64() };
    case RAFT_KINDS.timeoutNow:
      return { kind: "timeoutNow", from, to, term };
  }
}

// --- Other messages -----------------------------------------------------------------------------

function writeOther(body: ByteWriter, message: Exclude<FramedMessage, { kind: "raft" }>): void {
  switch (message.kind) {
    case "forward":
      body.u64(message.id).u32(message.deadlineMs);
      return writeMany(body, message.commands);
    case "forwardReply":
      body.u64(message.id);
      return writeMany(body, message.replies);
    case "snapshotChunk":
      body.u64(message.term);
      writeSnapshotRef(body, message.snapshot);
      body.u64(message.sizeBytes).u64(message.offset).u64(message.attempt).bytes(message.bytes);
      return;
    case "snapshotAck":
      body.u64(message.term);
      writePosition(body, message.position);
      body.u64(message.offset).u64(message.attempt).u8(message.done ? 1 : 0);
      body.text(message.refused ?? "");
      return;
    case "statusRequest":
      body.u64(message.id);
      return;
    case "statusReply":
      body.u64(message.id).bytes(message.status);
      return;
    case "digest":
      body.u64(message.index).text(message.digest);
      return;
    case "stateRequest":
      body.u64(message.index);
      return;
    case "valueRequest":
      body.u64(message.id).bytes(message.key).u64(message.revision).u64(message.asOf);
      return;
    case "valueReply":
      body.u64(message.id).u64(message.applied).u8(message.value === null ? 0 : 1);
      if (message.value !== null) body.bytes(message.value);
      return;
    case "history":
      writeHistory(body, message.history);
      return;
    case "notice":
      body.bytes(message.json);
      return;
    case "historyPart":
      body.bytes(message.bytes);
      return;
    default:
      return unreachable(message);
  }
}

function readMessage(kind: number, reader: ByteReader, ends: LinkSenderAndReceiver): FramedMessage {
  const raftKind = RAFT_KIND_LIST.find((one) => one === kind);
  if (raftKind !== undefined) return { kind: "raft", message: readRaft(raftKind, reader, ends) };
  switch (kind) {
    case KINDS.forward:
      return {
        kind: "forward",
        id: reader.u64(),
        deadlineMs: reader.u32(),
        commands: readMany(reader, (reader) => reader.bytes()),
      };
    case KINDS.forwardReply:
      return {
        kind: "forwardReply",
        id: reader.u64(),
        replies: readMany(reader, (reader) => reader.bytes()),
      };
    case KINDS.snapshotChunk:
      return {
        kind: "snapshotChunk",
        term: reader.u64(),
        snapshot: readSnapshotRef(reader),
        sizeBytes: reader.u64(),
        offset: reader.u64(),
        attempt: reader.u64(),
        bytes: reader.bytes(),
      };
    case KINDS.snapshotAck:
      return readSnapshotAck(reader);
    case KINDS.statusRequest:
      return { kind: "statusRequest", id: reader.u64() };
    case KINDS.statusReply:
      return { kind: "statusReply", id: reader.u64(), status: reader.bytes() };
    case KINDS.digest:
      return { kind: "digest", index: reader.u64(), digest: reader.text() };
    case KINDS.stateRequest:
      return { kind: "stateRequest", index: reader.u64() };
    case KINDS.valueRequest: {
      const [id, key] = [reader.u64(), reader.bytes()];
      return { kind: "valueRequest", id, key, revision: reader.u64(), asOf: reader.u64() };
    }
    case KINDS.valueReply: {
      const [id, applied] = [reader.u64(), reader.u64()];
      return { kind: "valueReply", id, applied, value: reader.flag() ? reader.bytes() : null };
    }
    case KINDS.history:
      return { kind: "history", history: readHistory(reader) };
    case KINDS.notice:
      return { kind: "notice", json: reader.bytes() };
    case KINDS.historyPart:
      return { kind: "historyPart", bytes: reader.bytes() };
    default:
      throw new DecodeError(`unknown message kind ${kind}`);
  }
}

function readSnapshotAck(reader: ByteReader): FramedMessage {
  const term = reader.u64();
  const position = readPosition(reader);
  const offset = reader.u64();
  const attempt = reader.u64();
  const done = reader.flag();
  const refused = reader.text();
  const ack = { kind: "snapshotAck", term, position, offset, attempt, done } as const;
  return refused === "" ? ack : { ...ack, refused };
}

function writeMany(body: ByteWriter, many: readonly Uint8Array[]): void {
  body.u32(many.length);
  for (const one of many) body.bytes(one);
}

/** Reads a list. Every item takes at least four bytes, so a false count is refused at once. */
function readMany<T>(reader: ByteReader, read: (reader: ByteReader) => T): T[] {
  const count = reader.u32();
  if (count * 4 > reader.remaining) throw new DecodeError(`${count} items claimed`);
  const items: T[] = [];
  for (let left = count; left > 0; left--) items.push(read(reader));
  return items;
}

function entriesBytes(entries: readonly Entry[]): number {
  return sumBytes(entries.map((entry) => entry.payload)) + 21 * entries.length;
}

function sumBytes(many: readonly Uint8Array[]): number {
  return many.reduce((sum, one) => sum + 4 + one.length, 0);
}
