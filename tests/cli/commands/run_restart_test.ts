/** Which values `keva run --restart` uses if keys change while the program shuts down. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { batchesOf } from "../../../src/cli/programs/batches.ts";
import { KeyEnvironment } from "../../../src/cli/programs/key_environment.ts";
import type { Variables } from "../../../src/cli/programs/key_variables.ts";
import { restartAtOnce, RestartsInTurn } from "../../../src/cli/programs/restarts.ts";
import type { Supervisor } from "../../../src/cli/programs/supervisor.ts";
import type { KevaClient, WatchEvent } from "../../../src/client/mod.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { world } from "../fake_context.ts";

/** The value of the second start. `later` gives the stored value by the time since the stop. */
async function restartedWith(later: (ms: number) => string): Promise<string | undefined> {
  const [given, clock, { signal }] = [world().context, new VirtualClock(), new AbortController()];
  const context = { ...given, ports: { ...given.ports, clock } };
  let stored: typeof later = () => "old";
  const client = {
    revision: () => 1,
    list: () => [{ key: utf8("a/A"), value: utf8(stored(clock.now())) }],
  } as unknown as KevaClient;
  const prefixes = [utf8("a/")];
  const environment = new KeyEnvironment(context, {
    client,
    prefixes,
    allow: [],
    isOwn: () => false,
  });
  const first = await environment.read(signal);
  stored = () => "wrong";
  await environment.read(signal);
  const starts: Variables[] = [];
  const supervisor = {
    start: (variables: Variables) => assert.equal(starts.push(variables), 1, "restarted"),
    stop: () => stored = later,
  } as unknown as Supervisor;
  await Promise.all([
    assert.rejects(restartAtOnce(context, { supervisor, environment, first, signal }), /restarted/),
    clock.advance(5_000),
  ]);
  return starts[1]?.get("A");
}

Deno.test("a restart uses a correction, but not half of a batch", async () => {
  assert.equal(await restartedWith(() => "right"), "right");
  assert.equal(await restartedWith((ms) => ms < 300 ? "half" : "whole"), "whole");
});

Deno.test("neither endless changes nor an outage keep the program down", async () => {
  assert.equal(await restartedWith(String), "wrong");
  assert.equal(await restartedWith(() => assert.fail("no node answers")), "wrong");
});

Deno.test("a batch of several watches begins with the oldest change", async () => {
  const clock = new VirtualClock();
  const watch = (signal: AbortSignal) =>
    [11, 10].map(async function* (revision) {
      yield { kind: "delete", key: utf8("a"), revision, id: `${revision}` } as WatchEvent;
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
    });
  const batches = batchesOf(watch, { clock, signal: new AbortController().signal });
  const [{ value }] = await Promise.all([batches.next(), clock.advance(1_000)]);
  await batches.return();
  assert.equal(value?.first.revision, 10);
});

Deno.test("during a halt, variables are read only after a batch has ended", async () => {
  const [given, clock, ended] = [world().context, new VirtualClock(), new AbortController()];
  const [first, wrong] = ["1", "wrong"].map((A) => ({ variables: new Map([["A", A]]) }));
  let [reads, polls] = [0, 0];
  const environment = {
    accept: () => {},
    read: () => (reads++, Promise.resolve(wrong)),
    changedFrom: (current: unknown, signal: AbortSignal) =>
      current === first
        ? Promise.resolve(wrong)
        : new Promise((_, reject) => signal.addEventListener("abort", reject)),
  };
  const group = {
    goodRevision: () => Promise.resolve(),
    reportReady: () => {},
    postpone: () => {},
    objection: () => (polls++, "another has failed"),
    withTurn: (signal: AbortSignal, work: (signal: AbortSignal) => Promise<void>) => work(signal),
  };
  const parts = {
    supervisor: { start: () => {} },
    environment,
    group,
    first,
    signal: ended.signal,
  };
  const running = new RestartsInTurn(
    { ...given, ports: { ...given.ports, clock } },
    parts as unknown as ConstructorParameters<typeof RestartsInTurn>[1],
  ).run();
  await clock.advance(10_000);
  assert.deepEqual([reads, polls > 3], [1, true]);
  ended.abort();
  await assert.rejects(running);
});
