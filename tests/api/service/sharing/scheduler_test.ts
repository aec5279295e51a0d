import assert from "node:assert/strict";
import { limits, MEMORY_COSTS } from "../../../../src/base/mod.ts";
import { Scheduler } from "../../../../src/api/service/sharing/scheduler.ts";
import { Waiter } from "../../../../src/api/service/watch/waker.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

class World {
  readonly clock = new VirtualClock();
  readonly scheduler = new Scheduler(this.clock, limits.unsentBytesMax);

  /** Starts requests, and returns their states, which are kept up to date. */
  start(account: string, count = 1, waitMsMax = Infinity): string[] {
    const states: string[] = [];
    for (let at = 0; at < count; at++) {
      const started = this.scheduler.start({ account, isStranger: false, bodyBytes: 0, waitMsMax });
      states.push(started === null ? "runs" : "waits");
      void started?.then((refused) =>
        states[at] = refused ? `${refused.code} ${refused.effect} ${refused.detail}` : "runs"
      );
    }
    return states;
  }

  finish(account: string, count = 1): void {
    for (let left = count; left > 0; left--) this.scheduler.finish(account);
  }

  async assertIdle(): Promise<void> {
    await this.clock.advance(1_000);
    const { scheduler: { requests, waiting }, clock: { events } } = this;
    assert.deepEqual([requests.used, requests.holdings.size, waiting], [0, 0, 0]);
    await this.clock.advance(1_000);
    assert.equal(this.clock.events, events, "a timer is left");
  }
}

const running = (states: string[]) => states.filter((state) => state === "runs").length;

Deno.test("Scheduler starts the requests of a lone caller at once, and further ones in order", async () => {
  const world = new World();
  assert.equal(running(world.start("ann", limits.runningRequestsMax)), limits.runningRequestsMax);
  const more = world.start("ann", 2);
  await world.clock.advance(1_000);
  assert.deepEqual([more, world.scheduler.waiting], [["waits", "waits"], 2]);
  world.finish("ann");
  await world.clock.settle();
  assert.deepEqual(more, ["runs", "waits"]);
  world.finish("ann", limits.runningRequestsMax);
  await world.clock.settle();
  world.finish("ann");
  await world.assertIdle();
});

/** Lets a modest caller send a request every 10 ms, none of which may wait. */
async function besideModest(world: World, ms: number): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += 10) {
    assert.deepEqual(world.start("modest"), ["runs"]);
    world.finish("modest");
    await world.clock.advance(10);
  }
}

Deno.test("Scheduler lets a busy caller beside another run more only while timers are on time", async () => {
  const world = new World();
  const after = world.clock.after.bind(world.clock);
  let lateMs = 5;
  world.clock.after = (delayMs, run) => after(delayMs + lateMs, run);
  await besideModest(world, 10);
  const greedy = world.start("greedy", limits.runningRequestsMax);
  await besideModest(world, 1_000);
  assert.equal(running(greedy), limits.contendedRequestsMin);
  lateMs = 0;
  await besideModest(world, 1_000);
  const widened = running(greedy);
  assert.ok(widened > 100 && widened < 200, `${widened}`);
  lateMs = 5;
  await besideModest(world, 100);
  world.finish("greedy", running(greedy));
  const finished = running(greedy);
  await besideModest(world, 100);
  assert.equal(running(greedy) - finished, limits.contendedRequestsMin);
  await world.clock.advance(2_000);
  assert.equal(running(greedy), greedy.length, "the limit ends when the other caller is quiet");
});

Deno.test("Scheduler does not slow down callers that are equally busy", async () => {
  const world = new World();
  const after = world.clock.after.bind(world.clock);
  world.clock.after = (delayMs, run) => after(delayMs + 5, run);
  const states = Array.from({ length: 200 }, () => [world.start("ann"), world.start("bob")]);
  await world.clock.advance(20);
  assert.equal(running(states.flat(2)), 400);
});

Deno.test("Scheduler starts short requests of a throttled caller whose long reads wait", async () => {
  const world = new World();
  world.scheduler.answers.add("lists", limits.unsentBytesMax);
  await besideModest(world, 10);
  for (let at = 0; at < 20; at++) {
    assert.deepEqual(world.start("lists"), ["runs"]);
    void world.scheduler.turnsOf("lists").beginLongRead();
  }
});

Deno.test("Scheduler refuses a request that has waited too long, without effect", async () => {
  const { runningRequestsMax: max } = limits;
  const world = new World();
  world.start("ann", max);
  const late = world.start("ann", 1, 100);
  await world.clock.advance(99);
  assert.deepEqual(late, ["waits"]);
  await world.clock.advance(50);
  assert.match(late.join(), /^overloaded none The pool "requests" is short: ann has \d+ of/);
  assert.deepEqual([world.scheduler.requests.used, world.scheduler.requests.refusals], [max, 1]);
  world.finish("ann", max);
  await world.assertIdle();
});

Deno.test("Scheduler lets accounts take turns, however long their queues are", async () => {
  const world = new World();
  const order: string[] = [];
  for (const [account, count] of [["greedy", 5_000], ["modest", 1]] as const) {
    const { wake } = world.scheduler.turnsOf(account);
    for (let left = count; left > 0; left--) wake(() => order.push(account));
  }
  await world.assertIdle();
  assert.equal(order.length, 5_001);
  assert.ok(order.indexOf("modest") <= limits.resumedPerStepMax);
});

Deno.test("Scheduler shares time, not steps, and gives no credit for having been idle", async () => {
  const world = new World();
  const spentMs = { slow: 0, quick: 0 };
  const work = async (account: keyof typeof spentMs, stepMs: number) => {
    while (world.clock.now() < 1_000) {
      await world.scheduler.turnsOf(account).pause();
      world.clock.stall(stepMs);
      if (world.clock.now() > 500) spentMs[account] += stepMs;
      if (account === "slow" && world.clock.now() === 500) void work("quick", 1);
    }
  };
  void work("slow", 10);
  await world.clock.settle();
  assert.ok(Math.abs(spentMs.slow - spentMs.quick) <= 50, JSON.stringify(spentMs));
});

Deno.test("Scheduler serves every queue of an account while one of them never empties", async () => {
  const world = new World();
  const turns = world.scheduler.turnsOf("ann");
  world.start("ann", limits.runningRequestsMax);
  const served = new Set<string>();
  const next = world.start("ann");
  const isDone = () => served.size === 2 && running(next) === 1;
  for (let left = 2 * limits.longReadsMax; left > 0; left--) {
    void (async () => {
      for (; !isDone() && world.clock.now() < 10_000; world.clock.stall(1)) await turns.pause();
    })();
  }
  turns.wake(() => served.add("watch"));
  void turns.beginLongRead().then(() => served.add("long read"));
  world.finish("ann");
  await world.clock.settle();
  assert.ok(isDone() && world.clock.now() < 1_000, `${[...served]} at ${world.clock.now()}`);
});

Deno.test("Scheduler holds the long reads of a caller back until its answers are sent", async () => {
  const world = new World();
  world.scheduler.answers.add("greedy", limits.unsentBytesMax);
  const begun = { greedy: 0, modest: 0 };
  for (const account of ["greedy", "modest"] as const) {
    const { beginLongRead } = world.scheduler.turnsOf(account);
    for (let left = 5; left > 0; left--) void beginLongRead().then(() => begun[account]++);
  }
  await world.clock.settle();
  assert.deepEqual(begun, { greedy: 0, modest: 5 });
  world.scheduler.answers.add("greedy", -limits.unsentBytesMax);
  await world.clock.until(() => begun.greedy === 5);
  await world.assertIdle();
});

Deno.test("Scheduler sends short events of a caller whose long answers are unread", async () => {
  const world = new World();
  const woken: number[] = [];
  for (const share of [1, 0.5]) {
    world.scheduler.answers.add("ann", share * limits.unsentBytesMax);
    world.scheduler.turnsOf("ann").wake(() => woken.push(share));
    await world.clock.advance(100);
  }
  assert.deepEqual(woken, [1]);
});

Deno.test("Scheduler lets a long read through now and then, however long answers stay", async () => {
  const world = new World();
  world.scheduler.answers.add("ann", 2 * limits.unsentBytesMax);
  let begun = 0;
  for (const _ of [1, 2, 3]) {
    void world.scheduler.turnsOf("ann").beginLongRead().then(() => begun++);
  }
  await world.clock.advance(5 * limits.unsentStallMs);
  assert.equal(begun, 2);
});

Deno.test("Scheduler builds only as many long answers at once as fit into their share", async () => {
  const clock = new VirtualClock();
  const scheduler = new Scheduler(clock, 2 * MEMORY_COSTS.longRead);
  let [building, most, built] = [0, 0, 0];
  for (let at = 0; at < 30; at++) {
    const turns = scheduler.turnsOf(`caller ${at % 10}`);
    void turns.beginLongRead().then(async () => {
      most = Math.max(most, ++building);
      for (let part = 0; part < 50; part++) await turns.pause();
      [building, built] = [building - 1, built + 1];
    });
  }
  await clock.until(() => built === 30);
  assert.equal(most, 4);
});

Deno.test("Scheduler forgets ended watches that wait behind unsent answers", async () => {
  const world = new World();
  world.scheduler.answers.add("ann", limits.unsentBytesMax);
  const turns = world.scheduler.turnsOf("ann");
  const waiter = new Waiter({ turns, clock: world.clock });
  const resumed: string[] = [];
  void waiter.yield(true).then(() => resumed.push("watch"));
  await world.clock.advance(1_000);
  assert.equal(resumed.length, 0);
  waiter.end();
  // The scheduler keeps a timer for as long as anything is in its queues.
  await world.assertIdle();
  assert.deepEqual(resumed, ["watch"]);
});

Deno.test("Scheduler keeps the count of a busy account while thousands come and go", async () => {
  const world = new World();
  world.start("ann", limits.runningRequestsMax);
  for (let id = 0; id < 3_000; id++) {
    assert.deepEqual(world.start(`caller${id}`), ["runs"]);
    world.finish(`caller${id}`);
  }
  const more = world.start("ann");
  await world.clock.advance(1_000);
  assert.deepEqual([more, [...world.scheduler.requests.holdings.keys()]], [["waits"], ["ann"]]);
});

Deno.test("a stopped Scheduler keeps no timer, and still resumes what can go on", async () => {
  const world = new World();
  world.start("ann", limits.runningRequestsMax);
  const more = world.start("ann");
  await world.clock.advance(1_000);
  world.scheduler.stop();
  await world.clock.settle();
  const { events } = world.clock;
  await world.clock.advance(1_000);
  assert.equal(world.clock.events, events, "a timer is left");
  world.finish("ann");
  await world.clock.settle();
  assert.deepEqual(more, ["runs"]);
});
