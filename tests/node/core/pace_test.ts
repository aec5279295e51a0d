/** Long work gives way to clients. */

import assert from "node:assert/strict";
import { Pacer, pauseWhenBusy } from "../../../src/node/core/pace.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

async function restAfter(
  clock: VirtualClock,
  pause: () => Promise<void>,
  workedMs: number,
): Promise<number> {
  clock.stall(workedMs);
  const from = clock.now();
  let isOver = false;
  void pause().then(() => isOver = true);
  await clock.until(() => isOver);
  return clock.now() - from;
}

Deno.test("pauseWhenBusy() rests three times as long as it worked, but only after requests", async () => {
  const clock = new VirtualClock();
  let writes = 0;
  const pause = pauseWhenBusy({ clock, activity: () => writes });
  assert.equal(await restAfter(clock, pause, 5), 0);
  writes++;
  assert.deepEqual(
    [
      await restAfter(clock, pause, 5),
      await restAfter(clock, pause, 1),
      await restAfter(clock, pause, 200),
    ],
    [15, 3, 0],
  );
});

Deno.test("a node's background work also gives way to clients that only read", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const [{ clock }, node] = [cluster, cluster.node("n1")];
  await cluster.put("n1", "a", "1");
  const { pause, close } = valueOf(node.backup());
  assert.equal(await restAfter(clock, pause, 5), 0);
  valueOf(await cluster.wait(node.linearize(clock.now() + 1_000)));
  assert.ok(await restAfter(clock, pause, 5) >= 15);
  close();
});

Deno.test("Pacer gets a quarter of the time, also if each pause lasts a whole busy turn", async () => {
  const clock = new VirtualClock();
  const after = clock.after.bind(clock);
  clock.after = (ms, run) => after(Math.max(ms, 9), run);
  const [pacer, from] = [new Pacer(clock), clock.now()];
  let tookMs = 0;
  void (async () => {
    for (let step = 0; step < 200; step++) {
      clock.stall(0.5);
      await pacer.pause();
    }
    tookMs = clock.now() - from;
  })();
  await clock.until(() => tookMs > 0);
  assert.ok(tookMs >= 380 && tookMs <= 440, `100 ms of work took ${tookMs} ms`);
});

Deno.test("pauseWhenBusy() leaves no timer behind after its signal", async () => {
  const [clock, closed] = [new VirtualClock(), new AbortController()];
  let [writes, ended] = [0, 0];
  const pause = pauseWhenBusy({ clock, activity: () => writes++ }, { signal: closed.signal });
  clock.stall(10);
  void pause().then(() => ended++).then(pause).then(() => ended++);
  closed.abort();
  await clock.settle();
  assert.equal(ended, 2);
  const { events } = clock;
  await clock.advance(1_000);
  assert.equal(clock.events, events);
});
