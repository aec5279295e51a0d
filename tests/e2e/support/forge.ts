/** Changes the data of a stopped node in such a way that its files stay valid. */

import assert from "node:assert/strict";
import { latin1Bytes, latin1Text } from "../../../src/base/mod.ts";
import { SnapshotLoader } from "../../../src/kv/snapshot/loader.ts";
import { nativeDisk, nativeHash } from "../../../src/platform/mod.ts";
import { snapshotFrames } from "../../../src/storage/mod.ts";
import { SnapshotFileReader } from "../../../src/storage/snapshot_reader.ts";

/**
 * Replaces the text `from` by `to` in the snapshots of the data directory. In all of them, because a
 * node that stops may finish one that its log never names, and then starts from the one before.
 */
export function forgeSnapshot(data: string, from: string, to: string): void {
  assert.equal(from.length, to.length);
  for (const { name } of Deno.readDirSync(`${data}/snapshots`)) {
    forgeFile(`${data}/snapshots/${name}`, from, to);
  }
}

function forgeFile(path: string, from: string, to: string): void {
  const hash = nativeHash();
  const file = nativeDisk().open(path, "read");
  const opened = SnapshotFileReader.open(file, { hash, closed: () => {} });
  assert.ok(opened.ok);
  const reader = opened.value;
  const blocks: Uint8Array[] = [];
  for (let next = reader.next(); next.ok && next.value !== undefined; next = reader.next()) {
    blocks.push(latin1Bytes(latin1Text(next.value).replaceAll(from, to)));
  }
  reader.close();
  const image = { blocks: () => blocks.map((block) => [block]), digest: digestOf(blocks) };
  const bytes = [...snapshotFrames(hash, reader.head, image).flatMap((frame) => frame)];
  Deno.writeFileSync(path, Uint8Array.from(bytes));
}

/** Only the error for a wrong digest says what the right one is. */
function digestOf(blocks: readonly Uint8Array[]): string {
  const loader = new SnapshotLoader(nativeHash());
  for (const block of blocks) assert.ok(loader.block(block).ok);
  const loaded = loader.finish("wrong");
  return /has (\w+)$/.exec(loaded.ok ? "" : loaded.error)?.[1] ?? assert.fail();
}
