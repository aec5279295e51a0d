/** Which values `keva run --restart` uses if keys change while the program shuts down. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import { batchesOf } from "../../../../src/apps/programs/batches.ts";
import { KeyEnvironment } from "../../../../src/apps/programs/key_environment.ts";
import type { Variables } from "../../../../src/apps/programs/key_variables.ts";
import { restartAtOnce, RestartsInTurn } from "../../../../src/apps/programs/restarts.ts";
import type { Supervisor } from "../../../../src/apps/programs/supervisor.ts";
import type { KevaClient, WatchEvent } from "../../../../src/client/mod.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { world } from "../fake_context.ts";
import { appOf } from "../../../../src/apps/cli/io/app.ts";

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
  const environment = new KeyEnvironment(appOf(context), {
    client,
    prefixes,
    optional: [],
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
    assert.rejects(
      restartAtOnce(appOf(context), { supervisor, environment, first, signal }),
      /restarted/,
    ),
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
    readAfterPause: () => (reads++, Promise.resolve(wrong)),
    changedFrom: (current: unknown, signal: AbortSignal) =>
      current === first
        ? Promise.resolve(wrong)
        : new Promise((_, reject) => signal.addEventListener("abort", reject)),
  };
  const group = {
    suspectsIn: () => Promise.resolve([]),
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
    { ...appOf(given), ports: { ...given.ports, clock } },
    parts as unknown as ConstructorParameters<typeof RestartsInTurn>[1],
  ).run();
  await clock.advance(10_000);
  assert.deepEqual([reads, polls > 3], [1, true]);
  ended.abort();
  await assert.rejects(running);
});

/** The prefixes a/ and b/ of a cluster in which `itemsAt` gives the values of each revision. */
function fakeEnvironment(itemsAt: (revision: number) => Record<string, string>) {
  const [given, clock] = [world().context, new VirtualClock()];
  const state = { revision: 1, watchedFrom: 0 };
  const client = {
    revision: () => state.revision,
    list: ({ prefix, revision }: { prefix: Uint8Array; revision: number }) =>
      Object.entries(itemsAt(revision))
        .map(([key, value]) => ({ key: utf8(key), value: utf8(value), revision }))
        .filter(({ key }) => key[0] === prefix[0]),
    async *watch({ from }: { from: number }) {
      state.watchedFrom = from;
      yield* [];
    },
  } as unknown as KevaClient;
  const prefixes = [utf8("a/"), utf8("b/")];
  const options = { client, prefixes, optional: [utf8("b/")], allow: [], isOwn: () => false };
  const context = { ...given, ports: { ...given.ports, clock } };
  const { signal } = new AbortController();
  return { environment: new KeyEnvironment(appOf(context), options), state, clock, signal };
}

Deno.test("a turn that begins during a batch gets all of it", async () => {
  const { environment, state, clock, signal } = fakeEnvironment((at) => ({ "a/A": `${at}` }));
  await environment.read(signal);
  const writing = clock.every(100, () => ++state.revision === 30 && writing.cancel());
  await clock.advance(100);
  const [next] = await Promise.all([environment.readAfterPause(signal), clock.advance(5_000)]);
  assert.equal(next.variables.get("A"), "30");
});

Deno.test("the good revision moves on after a change was taken back", async () => {
  const values = ["", "good", "wrong", "good", "wrong"];
  const { environment, state, signal } = fakeEnvironment((at) => ({ "a/A": values[at]! }));
  const good = await environment.read(signal);
  for (state.revision of [2, 3]) await environment.read(signal);
  state.revision = 4;
  await environment.changedFrom(good, signal);
  assert.equal(good.revision, 3);
});

Deno.test("a read that was cut short hides no change from the next watch", async () => {
  const { environment, state, signal } = fakeEnvironment((at) =>
    at === 2 ? assert.fail("aborted") : { "a/A": `${at}` }
  );
  const good = await environment.read(signal);
  state.revision = 2;
  await assert.rejects(environment.read(signal));
  state.revision = 3;
  await environment.changedFrom(good, signal);
  assert.equal(state.watchedFrom, 2);
});

Deno.test("a fallback keeps the present keys of the instance's other prefixes", async () => {
  const { environment, state, signal } = fakeEnvironment((at) =>
    at === 1 ? { "a/A": "good" } : { "a/A": "wrong", "b/OWN": "new" }
  );
  state.revision = 2;
  const rollback = { revision: 1, prefixes: new Set([utf8("a/").toHex()]) };
  const { variables } = await environment.rolledBack(
    await environment.read(signal),
    rollback,
    signal,
  );
  assert.deepEqual(Object.fromEntries(variables), { A: "good", OWN: "new" });
});

Deno.test("writes of unchanged values keep a batch open too", async () => {
  const { environment, state, clock, signal } = fakeEnvironment((at) => ({
    "a/X": at < 2 ? "old" : "new",
    "a/Y": at < 30 ? "old" : "new",
  }));
  await environment.read(signal);
  const writing = clock.every(100, () => ++state.revision === 30 && writing.cancel());
  await clock.advance(100);
  const [next] = await Promise.all([environment.readAfterPause(signal), clock.advance(5_000)]);
  assert.deepEqual([...next.variables.values()], ["new", "new"]);
});

Deno.test("only an optional prefix may be without keys", async () => {
  const states = [{}, { "a/X": "shared", "b/X": "own" }, { "a/X": "shared" }, { "b/X": "own" }];
  const { environment, state, signal } = fakeEnvironment((at) => states[at]!);
  assert.equal((await environment.read(signal)).variables.get("X"), "own");
  state.revision = 2;
  assert.equal((await environment.read(signal)).variables.get("X"), "shared");
  state.revision = 3;
  await assert.rejects(environment.read(signal), /no key begins with a\/; .* --optional/);
});
