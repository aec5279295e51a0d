/** How fast snapshots are written. */

import assert from "node:assert/strict";
import { type Log, ok, sleep } from "../../../src/base/mod.ts";
import type { SnapshotData } from "../../../src/kv/mod.ts";
import { Snapshotter } from "../../../src/node/snapshots/snapshotter.ts";
import type { SnapshotStore } from "../../../src/storage/mod.ts";
import { snapshotAt } from "../../storage/support.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

Deno.test("Snapshotter pauses for clients, unless its image keeps much memory", async () => {
  const clock = new VirtualClock();
  const writer = { append: () => sleep(clock, 10).then(ok), finish: () => Promise.resolve(ok()) };
  const snapshotter = new Snapshotter({
    clock,
    log: { info: () => {} } as unknown as Log,
    store: { create: () => ok(writer) } as unknown as SnapshotStore,
  });
  const secondsWith = async (keptBytes: number) => {
    const startedAt = clock.now();
    const snapshotData = { keptBytes, blocks: () => Array(100).fill([]), close: () => {} };
    let isDurable = false;
    void snapshotter.take(snapshotAt(1, 1), snapshotData as unknown as SnapshotData).then((is) =>
      isDurable = is
    );
    await clock.until(() => isDurable);
    return Math.round((clock.now() - startedAt) / 1_000);
  };
  assert.deepEqual([await secondsWith(1e6), await secondsWith(1e8)], [4, 1]);
});

Deno.test("Snapshotter lets clients wait while its image keeps more than its progress allows", async () => {
  const clock = new VirtualClock();
  const urgent: boolean[] = [];
  const writer = {
    isUrgent: false,
    append: () => (urgent.push(writer.isUrgent), Promise.resolve(ok())),
    finish: () => Promise.resolve(ok()),
  };
  const snapshotter = new Snapshotter({
    clock,
    log: { info: () => {} } as unknown as Log,
    store: { create: () => ok(writer) } as unknown as SnapshotStore,
  });
  const block = [new Uint8Array(2 ** 20)];
  const snapshotData = {
    keptBytes: 33 * 2 ** 20,
    blocks: () => Array(100).fill(block),
    close: () => {},
  };
  let isDurable = false;
  void snapshotter.take(snapshotAt(1, 1), snapshotData as unknown as SnapshotData).then((is) =>
    isDurable = is
  );
  await clock.until(() => isDurable);
  assert.deepEqual([urgent.indexOf(true), urgent.lastIndexOf(true), urgent.length], [1, 32, 100]);
});
