/**
 * The exact bytes on disk, in each format version. These tests detect unintended changes of the
 * format, so that old directories stay readable. `KEVA_UPDATE=1` rewrites the fixtures, which is
 * right only for a version that was not released yet.
 */

import assert from "node:assert/strict";
import { utf8 } from "../../src/base/mod.ts";
import { FIRST_LEVEL, LEVELS } from "../../src/model/mod.ts";
import { inspectDirectory } from "../../src/storage/mod.ts";
import { UPDATE } from "../support/golden.ts";
import { SimDisk } from "../support/sim_disk.ts";
import { checkpointSample, SAMPLE_OPTIONS } from "./checkpoint_sample.ts";
import { StoredState } from "./stored_state.ts";
import {
  appendAll,
  createSnapshot,
  cutTo,
  entries,
  entry,
  hardState,
  hash,
  type Open,
  openOn,
  overwrite,
  shown,
  snapshotAt,
  value,
  write,
} from "./support.ts";

const FIXTURES = new URL("./testdata/", import.meta.url);
const FILES = {
  "identity.hex": "data/identity",
  "segment_1.hex": "data/wal/0000000000000001.wal",
  "segment_2.hex": "data/wal/0000000000000005.wal",
  "snapshot.hex": "data/snapshots/0000000000000004-2.snap",
};

/** A directory with every kind of frame and record. Its first segment always has version 1. */
async function build(level: number): Promise<{ disk: SimDisk; directory: Open }> {
  const disk = new SimDisk();
  const directory = await openOn(disk, { segmentBytes: 470 });
  directory.raiseLevel(level);
  await appendAll(directory, [write(1, { hard: hardState(1, "n2"), entries: entries(1, 3, 1) })]);
  await createSnapshot(directory, snapshotAt(4, 2), [utf8("first block"), utf8("second")], level);
  const membership = { index: 4, term: 2, kind: "membership", payload: utf8("m") } as const;
  const noop = { index: 3, term: 2, kind: "noop", payload: new Uint8Array(0) } as const;
  await appendAll(directory, [
    write(2, {
      hard: hardState(2, null, 2),
      truncateFrom: 3,
      entries: [noop, membership, entry(5, 2, "five")],
    }),
  ]);
  await appendAll(directory, [write(3, { snapshot: snapshotAt(4, 2) })]);
  await appendAll(directory, [write(4, { entries: [entry(6, 2, new Uint8Array(1200))] })]);
  await directory.release();
  return { disk, directory };
}

function urlOf(name: string, level: number): URL {
  return new URL(`version_${level}/${name}`, FIXTURES);
}

function fixture(url: URL, actual: string): string {
  if (UPDATE) {
    Deno.mkdirSync(new URL(".", url), { recursive: true });
    Deno.writeTextFileSync(url, actual);
  }
  return Deno.readTextFileSync(url);
}

/** Has 32 bytes per line, the length of a frame header. */
function asLines(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += 32) lines.push(bytes.subarray(at, at + 32).toHex());
  return lines.join("\n") + "\n";
}

function fromLines(text: string): Uint8Array {
  const digits = text.replaceAll("\n", "").match(/../g) ?? [];
  return Uint8Array.from(digits, (pair) => parseInt(pair, 16));
}

for (let level = FIRST_LEVEL; level <= LEVELS.max; level++) {
  Deno.test(`storage writes the golden bytes of version ${level}`, async () => {
    const { disk } = await build(level);
    assert.deepEqual(disk.list("data/wal").length, 3, "two segments and the reserve");
    for (const [name, path] of Object.entries(FILES)) {
      const actual = asLines(disk.read(path, 1e9));
      assert.equal(actual, fixture(urlOf(name, level), actual), name);
    }
  });

  Deno.test(`openDataDirectory() reads the golden bytes of version ${level}`, async () => {
    const disk = new SimDisk();
    for (const folder of ["wal", "snapshots"]) disk.makeDirectory(`data/${folder}`);
    for (const [name, path] of Object.entries(FILES)) {
      const file = disk.open(path, "create");
      file.writeAt(0, fromLines(Deno.readTextFileSync(urlOf(name, level))));
      file.close();
    }
    const { recovered, identity, decisions } = await openOn(disk);
    assert.deepEqual(decisions, []);
    assert.deepEqual([identity.boot, identity.formatVersion], [2, level]);
    assert.deepEqual(recovered.hard, hardState(2, null, 2));
    assert.deepEqual(recovered.snapshot, snapshotAt(4, 2));
    assert.deepEqual(shown(recovered.entries.slice(0, 1)), ["5@2:five"]);
    assert.deepEqual(recovered.entries[1]?.payload, new Uint8Array(1200));
  });

  Deno.test(`inspectDirectory() shows the golden directory of version ${level}`, async () => {
    const { disk } = await build(level);
    const lines: string[] = [];
    inspectDirectory({ disk, hash, path: "data", print: (line) => lines.push(line) });
    const text = lines.join("\n") + "\n";
    assert.equal(text, fixture(urlOf("directory.txt", level), text));
  });
}

/** The files of a directory with checkpoints. They have the names of their fixtures. */
function checkpointFiles(disk: SimDisk): string[] {
  const inFolder = (folder: string) =>
    disk.list(`data/${folder}`).map((name) => `${folder}/${name}`);
  return [...inFolder("snapshots"), ...inFolder("values")];
}

function checkpointUrl(path: string): URL {
  return urlOf(`checkpoints/${path.split("/").at(-1)}.hex`, 4);
}

Deno.test("checkpoints, values and the history have the golden bytes of version 4", async () => {
  const { disk } = await checkpointSample();
  const paths = checkpointFiles(disk);
  for (const path of paths) {
    const actual = asLines(disk.read(`data/${path}`, 1e9));
    assert.equal(actual, fixture(checkpointUrl(path), actual), path);
  }
  const folder = urlOf("checkpoints", 4);
  assert.equal(paths.length, [...Deno.readDirSync(folder)].length);
});

Deno.test("a node reads items and history from each golden checkpoint of version 4", async () => {
  for (const newestIsLost of [false, true]) {
    const { disk, model } = await checkpointSample();
    for (const path of checkpointFiles(disk)) {
      cutTo(disk, `data/${path}`, 0);
      overwrite(disk, `data/${path}`, 0, fromLines(Deno.readTextFileSync(checkpointUrl(path))));
    }
    if (newestIsLost) disk.remove("data/snapshots/0000000000000006-1.snap");
    const stored = value(await StoredState.open(disk, SAMPLE_OPTIONS));
    assert.equal(stored.state.applied, newestIsLost ? 3 : 6);
    await stored.replay();
    assert.equal(stored.state.history.floor, 0);
    await model.checkItems(stored.state);
    await model.checkChanges(stored.state);
  }
});
