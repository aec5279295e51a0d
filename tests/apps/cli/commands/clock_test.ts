/** `keva clock`, and what the service answers to `keva clock sync`. */

import assert from "node:assert/strict";
import { nobody, Service } from "../../../../src/api/service/mod.ts";
import { fakeCluster } from "../../../client/fake_cluster.ts";
import { SimCluster } from "../../../support/sim_cluster.ts";
import { keva } from "../fake_context.ts";

Deno.test("clock shows both times of each node", async () => {
  const members = [
    { id: "n1", status: { wallTimeMs: 1_000, clusterTimeMs: 36_001_000 } },
    { id: "n2" },
  ];
  const cluster = fakeCluster(Response.json({ cluster: "shop", answeredBy: "n1", members }));
  assert.equal(
    (await keva(["clock"], { cluster })).stdout,
    `\
NODE  CLOCK                 CLUSTER TIME
n1    1970-01-01T00:00:01Z  1970-01-01T10:00:01Z
n2    -                     -
`,
  );
});

Deno.test("clock sync says what it has done", async () => {
  for (const [byMs, says] of [[0, /agrees/], [-36_000_000, /set back by 10/]] as const) {
    const cluster = fakeCluster(Response.json({ byMs }));
    assert.match((await keva(["clock", "sync"], { cluster })).stdout, says);
    assert.match(cluster.calls[0]?.url ?? "", /\/v1\/clock\/sync$/);
  }
});

Deno.test("clock sync needs clocks that agree", async () => {
  const cluster = await SimCluster.started({ nodes: 2 });
  cluster.host("n2").wallOffsetMs = 60_000;
  const { admin } = new Service({ replica: cluster.node("n1"), clock: cluster.clock });
  const answer = await cluster.wait(admin.syncClock(nobody));
  assert.deepEqual(answer.ok || [answer.error.code, answer.error.effect], ["clockRefused", "none"]);
});
