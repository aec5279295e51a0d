/** A node that starts with a long log. */

import assert from "node:assert/strict";
import { bytesEqual, EMPTY, latin1Text, utf8 } from "../../../src/base/mod.ts";
import { failure, overwrite, value } from "../../storage/support.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { itemIn } from "../../support/state.ts";
import type { Cursor } from "../../../src/state/kv/mod.ts";

Deno.test("A node takes the snapshot that is due at the end of its replay, not within it", async () => {
  const options = { nodes: 1, snapshotEntries: 100_000 };
  const cluster = await SimCluster.started(options);
  const id = await cluster.leader();
  for (let i = 0; i < 1_000; i++) assert.ok((await cluster.put(id, `${i}`, "value")).ok);
  await cluster.stop(id);
  options.snapshotEntries = 300;
  await cluster.start(id);
  await cluster.ready();
  const snapshots = () => cluster.disk(id).list("data/snapshots").map((name) => parseInt(name));
  while (cluster.node(id).status().snapshotIndex === 0) await cluster.put(id, "more", "value");
  assert.ok(Math.min(...snapshots()) > 900, `${snapshots()}`);
});

/** A stopped node with 8 MB of log and no snapshot. Some of its values are long. */
async function withLongLog(
  historyBytes = 32_000_000,
): Promise<{ cluster: SimCluster; id: string; values: string[] }> {
  const cluster = await SimCluster.started({ nodes: 1, historyBytes });
  const id = await cluster.leader();
  const values = Array.from(
    { length: 1_500 },
    (_, at) => `${at}`.padEnd(at % 150 === 9 ? 300_000 : 3_500, `${at} `),
  );
  for (const [at, value] of values.entries()) assert.ok((await cluster.put(id, `${at}`, value)).ok);
  cluster.crash(id);
  return { cluster, id, values };
}

Deno.test("A node starts without its committed log in memory, and applies all of it", async () => {
  const { cluster, id, values } = await withLongLog();
  const { memory, status } = await cluster.wait(
    cluster.launch(id).then((node) => value(node).metrics()),
  );
  assert.ok(status.applied < 100 && memory.log < 500_000, `${status.applied} ${memory.log}`);
  await cluster.ready();
  for (const [at, text] of values.entries()) {
    assert.ok(
      bytesEqual(itemIn(cluster.node(id).state, utf8(`${at}`))?.value ?? EMPTY, utf8(text)),
      `${at}`,
    );
  }
});

Deno.test("After a replay, the history has the latest changes up to its limit", async () => {
  const { cluster, id, values } = await withLongLog(2_000_000);
  await cluster.start(id);
  await cluster.ready();
  const { history, changes } = cluster.node(id).state;
  const since = (cursor: Cursor) =>
    cluster.wait(
      Promise.resolve(changes.since(cursor, { countMax: Infinity, bytesMax: Infinity })),
    );
  const keys: string[] = [];
  for (
    let cursor: Cursor = { revision: history.floor, position: Infinity };
    history.hasAnyAfter(cursor);
  ) {
    const batch = await since(cursor) ?? assert.fail("the history has a gap");
    keys.push(...batch.changes.map(({ key }) => latin1Text(key)));
    cursor = batch.upTo;
  }
  assert.ok(keys.length > 250, `${keys.length}`);
  assert.deepEqual(keys, values.map((_, at) => `${at}`).slice(-keys.length));
  assert.equal(await since({ revision: history.floor - 1, position: Infinity }), null);
});

Deno.test("A node halts if its log is damaged between recovery and applying", async () => {
  const { cluster, id } = await withLongLog();
  const disk = cluster.disk(id);
  const path = `data/wal/${disk.list("data/wal")[2]}`;
  const node = await cluster.wait(
    cluster.launch(id).then((started) => {
      overwrite(disk, path, 500_000, Uint8Array.of(1, 2, 3));
      return value(started);
    }),
  );
  await cluster.clock.until(() => cluster.halted.has(id));
  const reason = cluster.halted.get(id) ?? "";
  assert.match(reason, /^entry \d+ of the log cannot be read to apply it: .* a frame is damaged/);
  assert.ok(reason.includes(path), reason);
  assert.equal(node.status().applied + 1, parseInt(reason.slice("entry ".length)));
});

Deno.test("A node knows the level in its log before it applies that", async () => {
  const { cluster, id } = await withLongLog();
  cluster.levelMax.set(id, 4);
  assert.match(
    failure(await cluster.start(id)).reason,
    /has format version 5, .* supports only those up to 4/,
  );
});
