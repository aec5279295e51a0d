/** How writes are divided into frames. */

import assert from "node:assert/strict";
import { concat, limits } from "../../../src/base/mod.ts";
import { WriteQueue } from "../../../src/storage/wal/batch.ts";
import { FrameWriter } from "../../../src/storage/format/frame.ts";
import { LogMetadata } from "../../../src/storage/format/log_shape.ts";
import { readRecords } from "../../../src/storage/format/records.ts";
import { entry, hardState, hash, snapshotAt, write } from "../support.ts";

Deno.test("WriteQueue.take() keeps all records before the entries of a write in one frame", () => {
  const room = limits.walFrameBytesMax - 6_000; // enough for one of three records
  const queue = new WriteQueue();
  queue.push(write(1, { entries: [entry(1, 1, new Uint8Array(room))] }));
  queue.push(write(2, {
    hard: hardState(2, null, 1),
    truncateFrom: 1,
    snapshot: snapshotAt(5, 2),
    entries: [entry(6, 2, "behind the snapshot")],
  }));
  const last = { index: 0, term: 0 };
  const shape = new LogMetadata({ hard: hardState(1), snapshotRef: snapshotAt(0, 0), last });
  const frames: string[][] = [];
  while (queue.length > 0) {
    const frame = new FrameWriter(hash);
    queue.take(frame, shape);
    const kinds: string[] = [];
    const payload = concat(frame.payload.pieces()).slice(-frame.lengthBytes);
    readRecords(payload, (record) => {
      kinds.push(record.kind);
      return { ok: true, value: undefined };
    });
    frames.push(kinds);
  }
  assert.deepEqual(frames, [["entry"], ["hard", "truncate", "snapshotRef", "entry"]]);
});
