/** Long values are received and decoded in several turns of the event loop. */

import assert from "node:assert/strict";
import { setImmediate } from "node:timers";
import { limits, type Log, utf8 } from "../../../src/base/mod.ts";
import { HttpCounters } from "../../../src/api/http/counters.ts";
import { Router } from "../../../src/api/http/router.ts";
import { routes } from "../../../src/api/server/routes.ts";
import { Service } from "../../../src/api/service/mod.ts";
import { FakeReplica } from "../../support/fake_replica.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { Harness, request, statuses } from "../support.ts";
import { itemIn } from "../../support/state.ts";

/** The steps of a request: `pause` lets others run, `write` gives the command to the node. */
async function stepsOf(method: string, target: string, body: string): Promise<string[]> {
  const steps: string[] = [];
  const clock = new VirtualClock();
  clock.yield = () => Promise.resolve(void steps.push("pause"));
  clock.soon = (run) => void setImmediate(run);
  const replica = new FakeReplica();
  const execute = replica.execute.bind(replica);
  replica.execute = (...request) => {
    steps.push("write");
    return execute(...request);
  };
  const service = new Service({ replica, clock });
  const router = new Router({ routes, service, log: {} as Log, counters: new HttpCounters() });
  const request = { method, target: utf8(target), body: utf8(body), header: () => null };
  assert.equal((await router.route(request).handle()).status, 200);
  return steps;
}

Deno.test("PUT lets others run while a long value arrives", async () => {
  const harness = await Harness.start({ valueBytesMax: 1_000_000 });
  const { clock, replica } = harness;
  const wait = clock.yield.bind(clock);
  let pauses = 0;
  clock.yield = () => (pauses++, wait());
  const client = await harness.connect();
  let sentBytes = 0;
  for (const length of [limits.turnBytesMax / 2, 1_000_000, limits.turnBytesMax / 2]) {
    const value = "a".repeat(length);
    client.send(request("PUT /v1/storage/key/a", [], value));
    await clock.advance(100);
    assert.deepEqual(statuses(client.take()), [200]);
    assert.deepEqual(itemIn(replica.state, utf8("a"))?.value, utf8(value));
    // Bytes count across requests, or many connections with shorter values would never pause.
    sentBytes += length;
    assert.equal(pauses, Math.floor(sentBytes / limits.turnBytesMax));
  }
  await harness.stop();
});

Deno.test("POST /key lets others run between decoding long texts and the write", async () => {
  const json = (length: number) => JSON.stringify({ a: "a".repeat(length) });
  assert.deepEqual(await stepsOf("POST", "/key", json(1)), ["write"]);
  const steps = await stepsOf("POST", "/key", json(1e6));
  assert.deepEqual(steps, ["pause", "pause", "pause", "pause", "write"]);
});
