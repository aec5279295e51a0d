/**
 * Prints a data directory as text, for `keva inspect`. Uses the same code as recovery, takes no
 * lock, writes nothing and never fails: it prints where the data becomes unreadable, and why.
 *
 * Positions are printed as `5@2`: index 5 of term 2. Payloads are printed as size and kind only.
 * The caller's `describe` can add what a command contains.
 */

import {
  type Disk,
  type Hash,
  ok,
  printable,
  printableText,
  type Result,
  utf8,
} from "../../base/mod.ts";
import type {
  Entry,
  HardState,
  Membership,
  Position,
  SnapshotRef,
} from "../../consensus/raft/mod.ts";
import { type FileExtent, valueFileName } from "../../state/values/mod.ts";
import { describeStorageError, type StorageError, tryDisk } from "../format/errors.ts";
import type { Frame } from "../format/frame.ts";
import { identityPath, readIdentity } from "../files/identity.ts";
import { type LogRecord, readRecords } from "../format/records.ts";
import { checkForLostLogTail, readSegment, segmentSequences } from "./recovery.ts";
import {
  type DataFileOwner,
  recordsChecksumSeed,
  type SegmentHead,
  segmentName,
  segmentSequence,
} from "../format/segment.ts";
import { SnapshotDecoder, type SnapshotPart, snapshotPosition } from "../format/snapshot_file.ts";
import { incrementPosition } from "../snapshots/increments.ts";
import { type DurableLogEnd, readDurableLogEnd } from "../wal/synced_end.ts";
import {
  appendErrorDetail,
  findValidFrameAfter,
  type LastValidFrame,
  walkSegment,
} from "../wal/walk.ts";

export type InspectOptions = {
  readonly disk: Disk;
  readonly hash: Hash;
  readonly path: string;
  readonly print: (line: string) => void;
  /** Describes a command in one line, for example by its keys. */
  readonly describe?: (command: Uint8Array) => string;
};

/** Prints every frame and record of one WAL segment. */
export function inspectSegment(options: InspectOptions): void {
  const named = segmentSequence(baseName(options.path));
  inspectOne(options, { named, owner: undefined, after: undefined, newerSegments: false });
}

type SegmentContext = {
  readonly named: number | undefined;
  readonly owner: DataFileOwner | undefined;
  readonly after: LastValidFrame | undefined;
  readonly newerSegments: boolean;
  readonly synced?: DurableLogEnd | undefined;
};

function inspectOne(options: InspectOptions, context: SegmentContext): LastValidFrame | undefined {
  const { disk, hash, path, print } = options;
  const bytes = readSegment(disk, path);
  if (!bytes.ok) return void print(describeStorageError(bytes.error));
  print(`segment ${path}, ${bytes.value.length} bytes`);
  if (context.named === undefined) print("  its name is not the name of a segment");
  // If the file was renamed, its sequence number is taken from its header.
  const named = context.named ?? sequenceInHead(bytes.value);
  let seed: number | undefined;
  let walk = walkSegment(
    { ...context, bytes: bytes.value, hash, named },
    {
      head(head, frame) {
        seed = recordsChecksumSeed(hash, head.directory);
        printHead(print, head, frame);
        return ok();
      },
      records: (frame, offset) => printRecords(options, frame, offset),
    },
  );
  if (walk.row.action !== "refuse" && walk.end !== undefined && !context.newerSegments) {
    const judged = checkForLostLogTail(walk.end, context.synced);
    if (judged.row.action === "refuse") walk = { ...walk, ...judged };
  }
  if (walk.row.action === "accept") {
    print(`  at ${walk.offset}: end of the segment`);
    return walk.end;
  }
  const verdict = walk.row.action === "cut" ? "recovery cuts here" : "recovery refuses";
  const reason = appendErrorDetail(walk.row.reason, walk.detail);
  print(`  at ${walk.offset}: stop, ${verdict} (${walk.row.id}): ${reason}`);
  if (seed === undefined || walk.end === undefined) return undefined;
  const damaged = { offset: walk.offset, end: walk.end, seed };
  const behind = findValidFrameAfter({ bytes: bytes.value, hash }, damaged);
  if (behind !== undefined) print(`  at ${behind}: the next sound frame`);
  return undefined;
}

function sequenceInHead(bytes: Uint8Array): number {
  if (bytes.length < 24) return 0;
  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(16, true);
}

function printHead(print: (line: string) => void, head: SegmentHead, frame: Frame): void {
  const { header } = frame;
  print(`  at 0: frame ${header.sequence}, segment head, ${showCheck(header)}`);
  print(`    format ${header.version}, node ${safe(head.node)}, cluster ${head.cluster.toHex()}`);
  print(`    directory ${head.directory.toHex()}`);
  print(`    ${showHard(head.hard)}`);
  print(`    ${showSnapshotRef(head.snapshotRef)}`);
  print(`    last ${showPosition(head.last)}`);
}

function printRecords(
  options: InspectOptions,
  frame: Frame,
  offset: number,
): Result<void, string> {
  const { header } = frame;
  options.print(
    `  at ${offset}: frame ${header.sequence}, ${header.lengthBytes} bytes, ${showCheck(header)}`,
  );
  return readRecords(frame.payload, (record) => {
    options.print(`    ${showRecord(record, options.describe)}`);
    return ok();
  });
}

function showRecord(record: LogRecord, describe: InspectOptions["describe"]): string {
  switch (record.kind) {
    case "hard":
      return showHard(record.hard);
    case "truncate":
      return `truncate from ${record.from}`;
    case "snapshotRef":
      return showSnapshotRef(record.snapshotRef);
    case "entry":
      return showEntry(record.entry, describe);
  }
}

function showEntry(entry: Entry, describe: InspectOptions["describe"]): string {
  const text = `entry ${showPosition(entry)} ${entry.kind}, ${entry.payload.length} bytes`;
  if (entry.kind !== "command" || describe === undefined) return text;
  return `${text}: ${printableText(describe(entry.payload))}`;
}

function showHard({ term, vote, commit }: HardState): string {
  return `hard state term ${term}, vote ${vote === null ? "none" : safe(vote)}, commit ${commit}`;
}

function showSnapshotRef({ position, membership }: SnapshotRef): string {
  return `snapshot mark ${showPosition(position)}, ${showMembership(membership)}`;
}

function showMembership({ voters, learners }: Membership): string {
  const names = (members: Membership["voters"]): string =>
    members.map(({ id }) => safe(id)).join(" ") || "none";
  return `voters ${names(voters)}, learners ${names(learners)}`;
}

function showPosition({ index, term }: Position): string {
  return `${index}@${term}`;
}

function showCheck(header: { check: number; previous: number }): string {
  const word = (check: number): string => check.toString(16).padStart(8, "0");
  return `check ${word(header.check)} after ${word(header.previous)}`;
}

/** Escapes text from the disk, so that it cannot forge a line or control the terminal. */
function safe(text: string): string {
  return printable(utf8(text), 256);
}

function baseName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

// --- Snapshots --------------------------------------------------------------------------------

/** Prints the head, blocks and trailer of one snapshot file. */
export function inspectSnapshot(options: InspectOptions): void {
  const { disk, hash, path, print } = options;
  const opened = tryDisk(() => disk.open(path, "read"));
  if (!opened.ok) return print(describeStorageError(opened.error));
  const file = opened.value;
  const size = tryDisk(() => file.size());
  print(`snapshot ${path}, ${size.ok ? size.value : "unknown"} bytes`);
  const name = baseName(path);
  if (incrementPosition(name) !== undefined) {
    print("  it is an increment, which has no items, and only makes a start quicker");
  } else if (snapshotPosition(name) === undefined) {
    print("  its name is not the name of a snapshot");
  }
  const decoder = new SnapshotDecoder(file, hash);
  for (;;) {
    const offset = decoder.offset;
    const part = decoder.next();
    if (!part.ok) {
      print(`  at ${offset}: stop: ${part.error.reason}`);
      break;
    }
    if (part.value === undefined) {
      print(`  at ${offset}: end of the snapshot`);
      break;
    }
    for (const line of showPart(part.value)) print(`  at ${offset}: ${line}`);
    const needed = part.value.kind === "head" ? part.value.head.valueFiles : undefined;
    for (const extent of needed ?? []) print(`    ${showNeededFile(options, extent)}`);
  }
  tryDisk(() => file.close());
}

/** A checkpoint's value files are looked for in the folder `values` next to its own folder. */
function showNeededFile({ disk, path }: InspectOptions, { number, length }: FileExtent): string {
  const folders = path.split("/").slice(0, -1);
  const parent = folders.at(-1) === "snapshots" ? folders.slice(0, -1) : [...folders, ".."];
  const file = [...parent, "values", valueFileName(number)].join("/");
  const size = sizeOf(disk, file);
  const found = !size.ok
    ? size.error.code === "missing" ? "MISSING" : `UNREADABLE: ${size.error.reason}`
    : size.value < length
    ? `TOO SHORT, it has ${size.value}`
    : "present";
  return `needs ${length} bytes of ${file}: ${found}`;
}

function sizeOf(disk: Disk, path: string): Result<number, StorageError> {
  return tryDisk(() => {
    const file = disk.open(path, "read");
    try {
      return file.size();
    } finally {
      file.close();
    }
  });
}

function showPart(part: SnapshotPart): string[] {
  switch (part.kind) {
    case "head": {
      const { cluster, ref, valueFiles } = part.head;
      const kind = valueFiles === undefined ? "" : ", a checkpoint";
      return [
        `snapshot at ${showPosition(ref.position)}, cluster ${cluster.toHex()}${kind}`,
        showMembership(ref.membership),
      ];
    }
    case "block":
      return [`block, ${part.block.length} bytes`];
    case "trailer": {
      const { blocks, bytes, digest } = part.trailer;
      return [`trailer, ${blocks} blocks, ${bytes} bytes, digest ${safe(digest)}`];
    }
  }
}

// --- The whole directory ----------------------------------------------------------------------

/** Prints the identity, all segments as one chain, all snapshots, and the value files. */
export function inspectDirectory(options: InspectOptions): void {
  const { disk, hash, path, print } = options;
  const identity = readIdentity(disk, hash, identityPath(path));
  print(`directory ${path}`);
  const owner = identity.ok ? identity.value : undefined;
  if (!identity.ok) print(`  identity: ${describeStorageError(identity.error)}`);
  else if (owner === undefined) print("  identity: missing");
  else {
    print(`  identity: node ${safe(owner.node)}, cluster ${owner.cluster.toHex()}`);
    print(
      `  directory ${owner.directory.toHex()}, format ${owner.formatVersion}, boot ${owner.boot}`,
    );
  }
  inspectSegments(options, owner);
  const snapshots = `${path}/snapshots`;
  // File names are untrusted and could contain control sequences for the terminal.
  const printSafely = (line: string): void => print(printableText(line));
  const names = tryDisk(() => disk.list(snapshots));
  if (!names.ok) return print(describeStorageError(names.error));
  for (const name of names.value) {
    inspectSnapshot({ ...options, path: `${snapshots}/${name}`, print: printSafely });
  }
  inspectValues({ ...options, path: `${path}/values`, print: printSafely });
}

/** Value files have no structure, so only their sizes can be shown. */
function inspectValues({ disk, path, print }: InspectOptions): void {
  const names = tryDisk(() => disk.list(path));
  if (!names.ok) return print(describeStorageError(names.error));
  for (const name of names.value) {
    const size = sizeOf(disk, `${path}/${name}`);
    print(
      size.ok
        ? `value file ${path}/${name}, ${size.value} bytes, contents not checked`
        : describeStorageError(size.error),
    );
  }
}

function inspectSegments(options: InspectOptions, owner: DataFileOwner | undefined): void {
  const walPath = `${options.path}/wal`;
  // The log's recorded end is read first, so that it is never ahead of a running node's log.
  const synced = owner && readDurableLogEnd(options, owner);
  const sequences = tryDisk(() => segmentSequences(options.disk, walPath));
  if (!sequences.ok) return options.print(describeStorageError(sequences.error));
  if (sequences.value.length === 0) options.print(`  no log segment in ${walPath}`);
  let after: LastValidFrame | undefined;
  for (const [at, named] of sequences.value.entries()) {
    const newerSegments = at < sequences.value.length - 1;
    const path = `${walPath}/${segmentName(named)}`;
    after = inspectOne({ ...options, path }, { named, owner, after, newerSegments, synced });
  }
}
