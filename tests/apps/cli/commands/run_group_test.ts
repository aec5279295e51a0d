/** What the instances of `keva run --one-at-a-time` conclude from each other's records. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import type { Reading } from "../../../../src/apps/programs/key_environment.ts";
import { type Change, RestartGroup } from "../../../../src/apps/programs/restart_group.ts";
import { diagnose } from "../../../../src/model/diagnosis/mod.ts";
import { until } from "../../../support/wait.ts";
import { world } from "../fake_context.ts";
import { withCluster } from "../machines.ts";
import { programAppOf } from "../../../../src/apps/cli/connect/program_app.ts";

const { signal } = new AbortController();
const GOOD = at(1, { X: "1", Y: "1" });

function at(revision: number, variables: Record<string, string>): Reading {
  return { revision, variables: new Map(Object.entries(variables)), sources: [] };
}

function objection(group: RestartGroup, change: Change): Promise<string | undefined> {
  return group.objection(change, { isDaring: false, signal });
}

function test(
  name: string,
  body: (instance: (...prefixes: string[]) => RestartGroup) => Promise<void>,
): void {
  Deno.test(name, () =>
    withCluster(async (cluster) => {
      const [{ context }, client] = [world(), cluster.node("n1").client()];
      const options = { client, folder: utf8("r/"), ttlMs: 60_000, registeredKey: undefined };
      await body((...prefixes) =>
        new RestartGroup(programAppOf(context, {}), {
          ...options,
          prefixes: prefixes.map((one) => utf8(one)),
        })
      );
      assert.equal(await client.get("r/unproven"), null, "the last record takes its key along");
    }));
}

test("an instance with other prefixes leaves a halt alone", async (instance) => {
  const [change, other] = [{ good: GOOD, next: at(2, { X: "bad", Y: "1" }) }, instance("a/", "c/")];
  await instance("a/", "b/").announce(change, signal);
  const own = { good: GOOD, next: at(3, { X: "1", Y: "2" }) };
  assert.equal(await objection(other, own), undefined);
  assert.equal(await other.rollbackFor(own.next, signal), undefined);
  await other.announce(own, signal);
  await other.reportReady(own.next, signal);
  const successor = instance("a/", "b/");
  assert.match(`${await objection(successor, change)}`, /new X;/);
  assert.equal((await successor.rollbackFor(change.next, signal))?.revision, 1);
  await successor.reportReady(at(4, { X: "2", Y: "2" }), signal);
});

test("values are proven by any instance that is ready with them", async (instance) => {
  const change = { good: GOOD, next: at(9, { X: "2", Y: "2" }) };
  await instance("a/").announce(change, signal);
  await instance("a/", "b/").reportReady(at(9, { X: "own", Y: "2" }), signal);
  assert.match(`${await objection(instance("a/"), change)}`, /new X;/);
  await instance("a/").reportReady({ ...change.next, revision: 2 }, signal);
});

test("a change that was never tried allows a fallback, and is no suspect", async (instance) => {
  const [waiting, other] = [instance("a/"), instance("a/")];
  const first = { good: GOOD, next: at(2, { X: "2", Y: "1" }) };
  await waiting.postpone(first, signal);
  assert.equal((await other.rollbackFor(first.next, signal))?.revision, 1);
  assert.equal(await objection(other, first), undefined);
  await waiting.announce({ good: GOOD, next: at(3, { X: "2", Y: "bad" }) }, signal);
  const half = { good: GOOD, next: at(4, { X: "1", Y: "bad" }) };
  assert.match(`${await objection(other, half)}`, /new Y;/);
  await other.reportReady({ ...GOOD, revision: 5 }, signal);
});

test("a value that comes with a correction is a suspect too", async (instance) => {
  const failing = instance("a/");
  await failing.announce({ good: GOOD, next: at(2, { X: "bad", Y: "1" }) }, signal);
  const change = { good: GOOD, next: at(3, { X: "2", Y: "bad" }) };
  await failing.announce(change, signal);
  assert.match(`${await objection(instance("a/"), change)}`, /new X and Y;/);
  await failing.reportReady(at(4, { X: "2", Y: "2" }), signal);
});

test("a change after an instance's start does not make its values suspect", async (instance) => {
  const [failing, starting] = [instance("a/"), instance("a/")];
  const next = at(3, { X: "bad", Y: "1" });
  await failing.announce({ good: GOOD, next }, signal);
  assert.deepEqual(await starting.suspectsIn(GOOD, signal), []);
  for (const reading of [{ ...next, revision: 2 }, at(4, { X: "2", Y: "2" })]) {
    assert.deepEqual(await starting.suspectsIn(reading, signal), ["X"]);
  }
  await failing.reportReady(at(4, { X: "2", Y: "2" }), signal);
});

Deno.test("the doctor names a halted rollout, but none that is under way or over", () =>
  withCluster(async (cluster) => {
    const client = cluster.node("n1").client();
    // The rollout comes after more keys than the leader looks at in one step.
    await Promise.all(Array.from({ length: 1_100 }, (_, at) => client.put(`a/${at}`, "")));
    await client.put("own/unproven", "a value of an application");
    const options = { client, folder: utf8("r/"), ttlMs: 60_000, registeredKey: undefined };
    const group = new RestartGroup(programAppOf(world().context, {}), {
      ...options,
      prefixes: [utf8("a/")],
    });
    const halted = async () =>
      diagnose(await client.status()).findings.filter(({ kind }) => kind === "haltedRollout")
        .map(({ severity, problem }) => `${severity}: ${problem}`).join();
    const HALTED = "warning: the rollout r/ is halted";
    const change = { good: GOOD, next: at(2, { X: "bad", Y: "1" }) };

    await group.withTurn(signal, () => group.announce(change, signal));
    await until("a finding for the abandoned turn", async () => await halted() === HALTED);
    await group.withTurn(signal, async () => {
      assert.equal(await halted(), "");
      await group.reportDown("has failed", signal);
      assert.equal(await halted(), HALTED);
    });
    await group.reportReady(at(3, { X: "2", Y: "1" }), signal);
    assert.equal(await halted(), "");
  }));
