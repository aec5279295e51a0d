import assert from "node:assert/strict";
import { limits } from "../../../../src/base/mod.ts";
import { Scheduler } from "../../../../src/api/service/sharing/scheduler.ts";
import { WriteQueue } from "../../../../src/api/service/sharing/write_queue.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

class World {
  readonly clock = new VirtualClock();
  readonly scheduler = new Scheduler(this.clock, limits.unsentBytesMax);
  readonly queue = new WriteQueue(this.clock, this.scheduler, limits.writeBytesMax);
  /** The writes that have waited, in the order in which that ended. */
  readonly settled: string[] = [];

  /** Returns whether the write may go on at once. */
  enter(account: string, bytes: number, deadlineAt = 60_000): boolean {
    const entered = this.queue.enter(account, bytes, deadlineAt);
    void entered?.then((refused) =>
      this.settled.push(
        refused ? `${refused.code} ${refused.effect} ${refused.detail}` : `${account} ${bytes}`,
      )
    );
    return entered === null;
  }

  async leave(account: string, bytes: number): Promise<string[]> {
    this.queue.leave(account, bytes);
    await this.clock.settle();
    return this.settled.splice(0);
  }
}

Deno.test("WriteQueue takes a lone caller's writes up to its limit, and further ones in order", async () => {
  const world = new World();
  const max = limits.writeBytesMax / 2;
  assert.deepEqual([max - 1, 1, max, 2].map((bytes) => world.enter("ann", bytes)), [
    true,
    true,
    false,
    false,
  ]);
  assert.equal(world.queue.waiting, 2);
  assert.deepEqual(await world.leave("ann", max - 1), [`ann ${max}`]);
  assert.deepEqual(await world.leave("ann", max), ["ann 2"]);
  await world.leave("ann", 3);
  await world.clock.advance(120_000);
  const { pool, waiting } = world.queue;
  assert.deepEqual([pool.used, pool.refusals, waiting, world.settled], [0, 0, 0, []]);
});

Deno.test("WriteQueue has a lower limit beside another caller, but takes one write of any size", () => {
  const world = new World();
  for (const account of ["modest", "greedy"]) {
    world.scheduler.start({ account, isStranger: false, bodyBytes: 0, waitMsMax: 0 });
  }
  assert.ok(world.enter("greedy", limits.contendedWriteBytesMax));
  assert.ok(!world.enter("greedy", 1));
  assert.ok(world.enter("modest", limits.commandBytesMax));
});

Deno.test("WriteQueue gives room in a full pool to the caller that has the least", async () => {
  const world = new World();
  const { writeBytesMax: max } = limits;
  assert.ok(world.enter("greedy", 1) && world.enter("other", max));
  assert.ok(!world.enter("greedy", max) && !world.enter("modest", max));
  assert.deepEqual(await world.leave("other", max), [`modest ${max}`]);
  assert.deepEqual(await world.leave("modest", max), [`greedy ${max}`]);
});

Deno.test("WriteQueue refuses a write at its deadline, without effect", async () => {
  const world = new World();
  const max = limits.writeBytesMax / 2;
  world.enter("ann", max);
  world.enter("ann", 1, 100);
  world.enter("ann", 2);
  await world.clock.advance(99);
  assert.deepEqual(world.settled, []);
  await world.clock.advance(1);
  assert.match(
    world.settled.splice(0).join(),
    /^overloaded none The pool "writes" is short: ann has/,
  );
  assert.deepEqual(await world.leave("ann", max), ["ann 2"]);
  assert.deepEqual([world.queue.pool.used, world.queue.pool.refusals], [2, 1]);
});

Deno.test("WriteQueue starts a write that has little time left only after newer ones", async () => {
  const world = new World();
  const max = limits.writeBytesMax / 2;
  world.enter("ann", max);
  world.enter("ann", max + 1, 100);
  await world.clock.advance(80);
  world.enter("ann", max + 2, 180);
  assert.deepEqual(await world.leave("ann", max), [`ann ${max + 2}`]);
  assert.deepEqual(await world.leave("ann", max + 2), [`ann ${max + 1}`]);
});
