/** Files that recovery reads: segments, snapshots and whole data directories. */

import { utf8 } from "../../../src/base/mod.ts";
import { type RecoveredLog, writeSnapshotRef } from "../../../src/consensus/raft/mod.ts";
import { FrameWriter } from "../../../src/storage/format/frame.ts";
import { inspectDirectory } from "../../../src/storage/mod.ts";
import { recoverLog } from "../../../src/storage/repair/recovery.ts";
import type { DataFileOwner } from "../../../src/storage/format/segment.ts";
import { snapshotName } from "../../../src/storage/format/snapshot_file.ts";
import { SnapshotFileReader } from "../../../src/storage/snapshots/reader.ts";
import { openDataDirectory } from "../../../src/storage/mod.ts";
import { checkpointSample } from "../../storage/checkpoint_sample.ts";
import {
  appendAll,
  CLUSTER,
  createSnapshot,
  DATA,
  entries,
  hardState,
  hash,
  loggedDecisions,
  type Open,
  openOn,
  optionsFor,
  snapshotAt,
  value,
  write,
} from "../../storage/support.ts";
import { MemoryLog } from "../../support/memory_log.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { diskWith, type Files, filesOn, packFiles, unpackFiles } from "../bundle.ts";
import type { Target } from "../target.ts";
import { expect, expectPrintable } from "./check.ts";
import { ReadOnlyDisk } from "./read_only_disk.ts";
import { repairStorageFrames } from "./storage_frames.ts";

/** Has the directory id that the seeded generator creates first. */
const OWNER: DataFileOwner = await ownerOf();
const SEGMENT_BYTES = 400;

/** The segments of a log. */
export const wal: Target = {
  name: "wal",
  smokeCases: 2_500,
  seeds: async () => (await directories()).map((files) => packFiles(within(files, "/wal/"))),
  repair: (bytes, random) => repairStorageFrames(bytes, OWNER.directory, random),
  run(input) {
    const disk = new ReadOnlyDisk(unpackFiles(input));
    const found = recoverLog({ disk, hash, walPath: `${DATA}/wal`, owner: OWNER });
    if (!found.ok) {
      expectPrintable(found.error.path, "the path");
      return `${found.error.code} ${found.error.reason}`;
    }
    const { replay, end, segments, decisions, lastFrame } = found.value;
    const { startIndex, lastIndex, snapshotRef } = replay.shape;
    const kept = replay.after(0).entries;
    expect(lastIndex >= snapshotRef.position.index, () => `ends at ${lastIndex}, below its mark`);
    expect(lastFrame.bytes.length > 0 && end.sequence > 0, () => "there is no last frame");
    const sizeBytes = kept.reduce((sum, { payload }) => sum + payload.length + 22, 0);
    expect(sizeBytes <= input.length, () => `${sizeBytes} bytes of entries`);
    kept.forEach(({ index }, at) =>
      expect(index === startIndex + 1 + at, () => `entry ${index} at ${startIndex}+${at}`)
    );
    const rows = decisions.map(({ row }) => row);
    return `${segments.length} segments, ${kept.length > 0} ${rows}`;
  },
};

/** All files of a data directory. */
export const directory: Target = {
  name: "directory",
  smokeCases: 250,
  allocationBytesBase: 8 * 1024 * 1024,
  seeds: async () => (await directories()).map(packFiles),
  repair: (bytes, random) => repairStorageFrames(bytes, OWNER.directory, random),
  async run(input) {
    const disk = diskWith(unpackFiles(input));
    inspectDirectory({ disk, hash, path: DATA, print: (line) => expectPrintable(line, "a line") });
    const before = contentText(disk);
    const log = new MemoryLog();
    const opened = await openDataDirectory(optionsFor(disk, { log }));
    if (!opened.ok) {
      const { code, reason } = opened.error;
      expect(contentText(disk) === before, () => `a refusal changed something: ${reason}`);
      return `${code} ${reason.replace(/\(it is node.*/, "")}`; // Each new name would be a new outcome.
    }
    const { recovered, identity } = opened.value;
    await opened.value.release();
    // A second recovery finds the same, also after a crash that loses all unsynced data.
    const again = await openDataDirectory(optionsFor(disk.afterCrash("drop")));
    expect(again.ok, () => `the second start: ${JSON.stringify(again)}`);
    if (!again.ok) return "";
    await again.value.release();
    expect(
      again.value.identity.boot === identity.boot + 1,
      () => "the boot counter did not increase",
    );
    const [first, second] = [recovered, again.value.recovered].map(recoveredText);
    expect(first === second, () => `found ${first}, then ${second}`);
    return `open ${loggedDecisions(log)}`;
  },
};

/** One snapshot file. */
export const snapshots: Target = {
  name: "snapshots",
  smokeCases: 5_000,
  seeds: async () => {
    const all = (await directories()).flatMap((
      files,
    ) => [...within(files, "/snapshots/").values()]);
    return all.map((bytes) => bytes.slice());
  },
  repair: (bytes, random) => repairStorageFrames(bytes, OWNER.directory, random),
  run(input) {
    const path = snapshotName({ index: 6, term: 2 });
    const file = new ReadOnlyDisk(new Map([[path, input]])).open(path);
    let closed = 0;
    const position = { index: 6, term: 2 };
    const expected = { hash, cluster: CLUSTER, position, closed: () => closed++ };
    const opened = SnapshotFileReader.open(file, expected);
    if (!opened.ok) return `${opened.error.code} ${opened.error.reason}`;
    const reader = opened.value;
    let sizeBytes = 0;
    for (;;) {
      const block = reader.next();
      if (!block.ok) return `${sizeBytes > 0} ${block.error.code} ${block.error.reason}`;
      if (block.value === undefined) break;
      sizeBytes += block.value.length;
    }
    expect(sizeBytes <= input.length, () => `${sizeBytes} bytes in blocks`);
    expect(reader.digest !== undefined, () => "a complete snapshot without a digest");
    const raw = reader.readRaw(0, 2 ** 31);
    expect(raw.ok && raw.value.length === input.length, () => "raw bytes are missing");
    reader.close();
    expect(closed === 1, () => `closed ${closed} times`);
    const { length: files } = reader.head.valueFiles ?? [];
    expect(12 * files <= input.length, () => `${files} value files`);
    return `complete ${files}`;
  },
};

/** Directories that are new, have several segments, snapshots or checkpoints, or lack old segments. */
async function directories(): Promise<Files[]> {
  const stages: Files[] = [];
  const disk = new SimDisk();
  const opened = await openOn(disk, { segmentBytes: SEGMENT_BYTES });
  stages.push(filesOn(disk, DATA));
  await appendAll(opened, [
    write(1, { hard: hardState(1, "n1"), entries: entries(1, 3, 1) }),
    write(2, { hard: hardState(2, null, 2), truncateFrom: 3, entries: entries(3, 6, 2) }),
  ]);
  stages.push(filesOn(disk, DATA));
  const snapshot = snapshotAt(6, 2);
  await createSnapshot(opened, snapshot, [utf8("one"), utf8("another block")]);
  await appendAll(opened, [write(3, { snapshot, entries: entries(7, 9, 2) })]);
  stages.push(filesOn(disk, DATA));
  await fill(opened);
  stages.push(filesOn(disk, DATA));
  value(await opened.retire(6));
  stages.push(filesOn(disk, DATA));
  const valueFiles = [{ number: 1, length: 5 }, { number: 7, length: 2 ** 33 }];
  const checkpoint = value(opened.snapshots.create(snapshot, 4, valueFiles));
  value(await checkpoint.append(utf8("places")));
  value(await checkpoint.finish("digest"));
  stages.push(filesOn(disk, DATA));
  await opened.release();
  stages.push(filesOn((await checkpointSample()).disk, DATA));
  return stages.map(withoutLock);
}

/** Writes until there is a new segment. */
async function fill(opened: Open): Promise<void> {
  for (let index = 10; index < 20; index += 2) {
    await appendAll(opened, [write(index, { entries: entries(index, index + 1, 3) })]);
  }
}

async function ownerOf(): Promise<DataFileOwner> {
  const opened = await openOn(new SimDisk());
  await opened.release();
  return opened.identity;
}

function withoutLock(files: Files): Files {
  return new Map([...files].filter(([path]) => !path.endsWith("/LOCK")));
}

function within(files: Files, folder: string): Files {
  return new Map([...files].filter(([path]) => path.includes(folder)));
}

function contentText(disk: SimDisk): string {
  const files = withoutLock(filesOn(disk, DATA));
  return [...files].map(([path, bytes]) => `${path} ${bytes.toHex()}`).join("\n");
}

function recoveredText({ hard, snapshot, entries }: RecoveredLog): string {
  const writer = new FrameWriter(hash).begin();
  writeSnapshotRef(writer, snapshot);
  const log = entries.map(({ index, term, kind, payload }) =>
    `${index}@${term} ${kind} ${payload.toHex()}`
  );
  return `${JSON.stringify(hard)} ${writer.view().toHex()} ${log.join()}`;
}
