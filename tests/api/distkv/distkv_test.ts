/** The routes of distkv, as far as the level of the cluster changes them. */

import assert from "node:assert/strict";
import { latin1Bytes, utf8 } from "../../../src/base/mod.ts";
import { HttpCounters } from "../../../src/api/http/counters.ts";
import { Router } from "../../../src/api/http/router.ts";
import { routes } from "../../../src/api/mod.ts";
import { Service } from "../../../src/api/service/mod.ts";
import { FakeReplica } from "../../support/fake_replica.ts";
import { MemoryLog } from "../../support/memory_log.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

Deno.test("POST /key says that a write was repeated", async () => {
  const replica = new FakeReplica();
  const service = new Service({ replica, clock: new VirtualClock() });
  const log = new MemoryLog();
  const router = new Router({ routes, service, log, counters: new HttpCounters() });
  const once = { "idempotency-key": "order-17" } as Record<string, string>;
  const post = () =>
    router.route({
      method: "POST",
      target: latin1Bytes("/key"),
      body: utf8('{"a":"1"}'),
      header: (name) => once[name] ?? null,
    }).handle();
  const replayed = async () => (await post()).headers?.["Idempotency-Replayed"];
  assert.equal((await post()).status, 200);
  assert.equal(await replayed(), "true");
});
