import assert from "node:assert/strict";
import { certainAgeMs, isExpiryDoubtful } from "../../../src/node/time/age.ts";
import { SimCluster } from "../../support/sim_cluster.ts";

const HOUR_MS = 3_600_000;
const jumps = [{ revision: 5, fromMs: 10 * HOUR_MS, toMs: 58 * HOUR_MS }];

Deno.test("the certain age omits a jump until as much time has passed again", () => {
  const hours: [since: number, now: number, age: number][] = [
    [9, 58, 1],
    [9, 60, 3],
    [59, 60, 1],
    [9, 105, 48],
    [9, 106, 97],
    [70, 60, 0],
  ];
  for (const [since, now, age] of hours) {
    assert.equal(certainAgeMs({ nowMs: now * HOUR_MS, jumps }, since * HOUR_MS) / HOUR_MS, age);
  }
});

Deno.test("an expiry is doubtful only just after a long jump over it", () => {
  const toMs = 58 * HOUR_MS;
  const rows: [fromMs: number, afterMs: number, expiresMs: number, isDoubtful: boolean][] = [
    [0, 19_000, toMs, true],
    [0, 20_000, toMs, false],
    [0, 19_000, toMs + 1, false],
    [toMs - 60_000, 0, toMs, false],
  ];
  for (const [fromMs, afterMs, expiresMs, isDoubtful] of rows) {
    const time = { nowMs: toMs + afterMs, jumps: [{ revision: 5, fromMs, toMs }] };
    assert.equal(isExpiryDoubtful(time, expiresMs), isDoubtful);
  }
});

for (const wrong of [["n3"], ["n1", "n2", "n3"]]) {
  Deno.test(`the history survives a start of ${wrong} with clocks two days ahead`, async () => {
    const cluster = await SimCluster.started({ nodes: 3 });
    for (const value of ["good", "bad"]) assert.ok((await cluster.put("n1", "url", value)).ok);
    await cluster.clock.advance(1_000);
    for (const id of cluster.ids) await cluster.stop(id);
    for (const id of wrong) {
      const starting = cluster.launch(id);
      cluster.host(id).wallOffsetMs = 48 * HOUR_MS;
      await cluster.wait(starting);
    }
    await cluster.clock.advance(30_000);
    for (const id of wrong) {
      const { floor, sizeBytes } = cluster.node(id).state.history;
      assert.ok(floor === 0 && sizeBytes > 0, id);
    }
  });
}
