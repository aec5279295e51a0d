/** How fast snapshots are written. */

import assert from "node:assert/strict";
import { limits, type Log, ok, sleep } from "../../../src/base/mod.ts";
import type { SnapshotData } from "../../../src/state/kv/mod.ts";
import { Snapshotter } from "../../../src/node/snapshots/snapshotter.ts";
import type { SnapshotStore } from "../../../src/storage/mod.ts";
import { snapshotAt } from "../../storage/support.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { LEVELS } from "../../../src/model/mod.ts";

Deno.test("Snapshotter pauses for clients three times as long as it has worked", async () => {
  const clock = new VirtualClock();
  const done = () => Promise.resolve(ok());
  const writer = { append: () => sleep(clock, 10).then(ok), finish: done, abort: () => {} };
  const snapshotter = new Snapshotter({
    clock,
    log: { info: () => {} } as unknown as Log,
    store: { create: () => ok(writer), values: { sync: done } } as unknown as SnapshotStore,
  });
  const blocks = () => Array(100).fill([new Uint8Array(limits.snapshotBlockBytes)]);
  const snapshotData = { level: LEVELS.min, blocks, close: () => {} };
  const startedAt = clock.now();
  let isDurable = false;
  void snapshotter.take(snapshotAt(1, 1), snapshotData as unknown as SnapshotData).then((is) =>
    isDurable = is
  );
  await clock.until(() => isDurable);
  assert.equal(Math.round((clock.now() - startedAt) / 1_000), 4);
});
