/** Long work gives way to clients. */

import assert from "node:assert/strict";
import { pauseWhenBusy } from "../../../src/node/core/pace.ts";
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
