/** A drain that another node forwards is checked, logged and ordered like a direct one. */

import assert from "node:assert/strict";
import { type Access, openAccess } from "../../../../src/api/service/access.ts";
import { type Answer, refusal } from "../../../../src/api/service/errors.ts";
import { OPERATOR_ROLE, Service } from "../../../../src/api/service/mod.ts";
import { MemoryLog } from "../../../support/memory_log.ts";
import { SimCluster } from "../../../support/sim_cluster.ts";

const ADMIN = { name: "admin", roles: [], token: "t1" };
const FORWARD = { forward: true };

async function setUp() {
  const cluster = await SimCluster.started({ nodes: 3 });
  const log = new MemoryLog();
  const adminOf = (id: string) => {
    const access: Access = {
      ...openAccess,
      check: ({ name }) => name === `denied at ${id}` ? refusal("forbidden", "No.") : null,
    };
    const replica = cluster.node(id);
    const { admin } = new Service({ replica, clock: cluster.host(id).clock, access, log });
    replica.answerRelayed((request) => admin.drains.answerForwarded(request));
    return admin;
  };
  const resultOf = async (answer: Answer<unknown>) => {
    const result = await cluster.wait(answer);
    return result.ok ? "done" : `${result.error.code} ${result.error.effect}`;
  };
  const drained = () => cluster.running.filter((id) => cluster.node(id).status().drained);
  return { cluster, log, n1: adminOf("n1"), n2: adminOf("n2"), resultOf, drained };
}

Deno.test("a forwarded drain and its end are logged once, with their caller", async () => {
  const { log, n1, n2, resultOf, drained } = await setUp();
  assert.equal(await resultOf(n1.drain(ADMIN, "n2", FORWARD)), "done");
  assert.deepEqual(log.of("administration").map(({ fields }) => fields), [
    { action: "drain", subject: "n2", by: "admin", tokenId: "t1" },
  ]);
  assert.equal(await resultOf(n2.drain(ADMIN, "n1", FORWARD)), "nodeNeeded none");
  assert.deepEqual(drained(), ["n2"]);
  assert.equal(await resultOf(n1.endDrain(ADMIN, "n2", FORWARD)), "done");
  assert.deepEqual(drained(), []);
});

Deno.test("a forwarded drain needs the permission on both nodes", async () => {
  const { n1, resultOf, drained } = await setUp();
  for (const name of ["denied at n1", "denied at n2"]) {
    assert.equal(await resultOf(n1.drain({ ...ADMIN, name }, "n2", FORWARD)), "forbidden none");
  }
  const operator = { ...ADMIN, roles: [OPERATOR_ROLE] };
  assert.equal(await resultOf(n1.drain(operator, "n2", FORWARD)), "nodeElsewhere none");
  assert.deepEqual(drained(), []);
});

Deno.test("a drain is not forwarded to a node that is unknown, starting or down", async () => {
  const { cluster, n1, resultOf } = await setUp();
  cluster.crash("n2");
  for (const id of ["n9", "n3", "n2"]) {
    assert.equal(await resultOf(n1.drain(ADMIN, id, FORWARD)), "nodeElsewhere none", id);
  }
});

Deno.test("a drain that is delayed between the nodes does not outlast its undoing", async () => {
  const { cluster, n1, n2, resultOf, drained } = await setUp();
  const arrival = Promise.withResolvers<void>();
  cluster.node("n2").answerRelayed(async (request) => {
    if ((request as { asOf?: string }).asOf !== "now") await arrival.promise;
    return await n2.drains.answerForwarded(request);
  });
  assert.equal(await resultOf(n1.drain(ADMIN, "n2", FORWARD)), "timeout unknown");
  assert.equal(await resultOf(n2.endDrain(ADMIN, "n2")), "done");
  arrival.resolve();
  await cluster.clock.advance(10_000);
  assert.deepEqual(drained(), []);
});

Deno.test("a node ignores forwarded messages that it does not understand", async () => {
  const { cluster, n1, resultOf } = await setUp();
  const asked = cluster.node("n1").relay("n2", { action: "new" }, cluster.clock.now() + 5_000);
  assert.deepEqual(await cluster.wait(asked), { ok: false, error: "unsupported" });
  cluster.node("n2").answerRelayed(() => Promise.resolve({ ok: false, error: { code: "new" } }));
  assert.equal(await resultOf(n1.drain(ADMIN, "n2", FORWARD)), "timeout unknown");
});

Deno.test("an undoing that has waited for the other node leaves a newer drain alone", async () => {
  const { cluster, n1, n2, resultOf, drained } = await setUp();
  const arrival = Promise.withResolvers<void>();
  cluster.node("n2").answerRelayed((request) =>
    arrival.promise.then(() => n2.drains.answerForwarded(request))
  );
  const undoing = n1.endDrain(ADMIN, "n2", FORWARD);
  await cluster.clock.advance(2_000);
  assert.equal(await resultOf(n2.drain(ADMIN, "n2")), "done");
  arrival.resolve();
  assert.equal(await resultOf(undoing), "timeout none");
  assert.deepEqual(drained(), ["n2"]);
});

Deno.test("a forwarded drain ends early if the other node dies", async () => {
  const { cluster, n1, resultOf } = await setUp();
  cluster.kill("n3");
  const draining = n1.drain(ADMIN, "n2", { ...FORWARD, timeoutMs: 60_000 });
  await cluster.clock.advance(500);
  const killedAt = cluster.clock.now();
  cluster.kill("n2");
  assert.equal(await resultOf(draining), "timeout unknown");
  assert.ok(cluster.clock.now() < killedAt + 30_000);
});
