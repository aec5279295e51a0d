import assert from "node:assert/strict";
import { withLimits } from "../../support/with_limits.ts";
import { gate, Harness, request, statuses } from "../support.ts";

Deno.test("a probe is answered while other requests from its address wait for the cluster", () =>
  withLimits({ publicRequestsMax: 2 }, async () => {
    const harness = await Harness.start();
    const open = gate(harness);
    for (let left = 3; left > 0; left--) {
      await (await harness.connect()).exchange(request("PUT /v1/storage/key/a", [], "1"));
    }
    assert.equal(harness.service.scheduler.requests.used, 3);
    assert.deepEqual(statuses(await harness.exchange(request("GET /livez"))), [200]);
    open();
    await harness.clock.advance(100);
    assert.equal(harness.service.scheduler.requests.used, 0);
    await harness.stop();
  }));
