/** Long work gives way to clients. */

import assert from "node:assert/strict";
import { Pacer, pauseWhenBusy } from "../../../src/node/core/pace.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

Deno.test("pauseWhenBusy() rests three times as long as it worked, but only after writes", async () => {
  const clock = new VirtualClock();
  let writes = 0;
  const pause = pauseWhenBusy(clock, () => writes);
  const restAfter = async (workedMs: number) => {
    clock.stall(workedMs);
    const from = clock.now();
    let isOver = false;
    void pause().then(() => isOver = true);
    await clock.until(() => isOver);
    return clock.now() - from;
  };
  assert.equal(await restAfter(5), 0);
  writes++;
  assert.deepEqual([await restAfter(5), await restAfter(1), await restAfter(200)], [15, 3, 0]);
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
  const pause = pauseWhenBusy(clock, () => writes++, { signal: closed.signal });
  clock.stall(10);
  void pause().then(() => ended++).then(pause).then(() => ended++);
  closed.abort();
  await clock.settle();
  assert.equal(ended, 2);
  const { events } = clock;
  await clock.advance(1_000);
  assert.equal(clock.events, events);
});
