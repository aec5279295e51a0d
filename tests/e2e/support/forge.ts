/** Changes the data of a stopped node in such a way that its files stay valid. */

import assert from "node:assert/strict";
import { concat, latin1Bytes, latin1Text } from "../../../src/base/mod.ts";
import { imageBlocks } from "../../../src/state/kv/mod.ts";
import { SnapshotLoader } from "../../../src/state/kv/snapshot/loader.ts";
import { nativeDisk, nativeHash, systemClock } from "../../../src/server/platform/mod.ts";
import {
  openStoppedDirectory,
  snapshotFrames,
  type SnapshotReader,
} from "../../../src/storage/mod.ts";
import { snapshotName } from "../../../src/storage/format/snapshot_file.ts";

/**
 * Replaces the snapshot from which the node starts by an image, in which the text `from` has become
 * `to`.
 */
export async function forgeSnapshot(data: string, from: string, to: string): Promise<void> {
  assert.equal(from.length, to.length);
  const hash = nativeHash();
  const stopped = openStoppedDirectory({
    disk: nativeDisk(),
    hash,
    clock: systemClock(),
    path: data,
  });
  assert.ok(stopped.ok);
  const { snapshots, recovered: { snapshot: { position } }, release } = stopped.value;
  const opened = snapshots.open(position);
  assert.ok(opened.ok);
  const { head } = opened.value;
  for (const file of head.valueFiles ?? []) snapshots.values.open(file);
  const forged = await Array.fromAsync(
    imageBlocks(blocksOf(opened.value), snapshots.values),
    (block) => latin1Bytes(latin1Text(concat(block)).replaceAll(from, to)),
  );
  opened.value.close();
  await snapshots.values.close();
  release();
  const blocks = ReadableStream.from(forged.map((block) => [block]));
  const frames = snapshotFrames(hash, head, { blocks, digest: digestOf(forged) });
  const bytes = concat(await Array.fromAsync(frames, (frame) => frame.slice()));
  Deno.writeFileSync(`${data}/snapshots/${snapshotName(position)}`, bytes);
}

function* blocksOf(reader: SnapshotReader): Generator<[Uint8Array]> {
  for (let next = reader.next(); next.ok && next.value !== undefined; next = reader.next()) {
    yield [next.value];
  }
}

/** Only the error for a wrong digest says what the right one is. */
function digestOf(blocks: readonly Uint8Array[]): string {
  const loader = new SnapshotLoader(nativeHash());
  for (const block of blocks) assert.ok(loader.block(block).ok);
  const loaded = loader.finish("wrong");
  return /has (\w+)$/.exec(loaded.ok ? "" : loaded.error)?.[1] ?? assert.fail();
}
