/** Streams of etcd's watches: its guarantees against a model, and what ends a watch or a stream. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../../src/base/mod.ts";
import type { KeyOrRange } from "../../../../src/state/kv/mod.ts";
import {
  nobody,
  type RangeWatchRequest,
  Service,
  type StreamEvent,
  type WatchStream,
} from "../../../../src/api/service/mod.ts";
import { eventOf } from "../../../state/kv/revision_model.ts";
import { forTwins, reloaded, Twins } from "../../../state/kv/twins.ts";
import { WatchModel } from "../../../state/kv/watch_model.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { valueOf } from "../../../support/value_of.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { withLimits } from "../../../support/with_limits.ts";

/** About the size of a short change in the history. */
const CHANGE_BYTES = 64;
const ALL = { start: utf8(""), end: null };

class World {
  readonly clock = new VirtualClock();
  readonly replica = new FakeReplica();
  readonly twins: Twins;
  readonly #service: Service;

  constructor(twins = new Twins()) {
    this.twins = twins.raise();
    this.replica.state = twins.state;
    this.#service = new Service({ replica: this.replica, clock: this.clock });
  }

  async open<W extends RangeWatchRequest>(needsLeader = false): Promise<WatchStream<W>> {
    return valueOf(await this.#service.rangeWatches.open<W>(nobody, { needsLeader }));
  }

  /** Ends a turn in which entries were applied. */
  announce(): void {
    this.replica.state = this.twins.state;
    this.replica.advances.notify(this.twins.state.applied);
  }

  put(name: string, value = utf8(name)): void {
    const key = utf8(name);
    this.twins.apply({
      action: { kind: "put", key, value, lease: 0n, returnsPrevious: false },
    });
    this.announce();
  }

  /** Takes events as a client does: only when `wait` has ended. */
  async read<W extends RangeWatchRequest>(
    stream: WatchStream<W>,
    hear: (event: StreamEvent<W>) => void,
  ): Promise<void> {
    for (let isAwake = true; isAwake;) {
      valueOf(stream.take()).forEach(hear);
      isAwake = false;
      void stream.wait().then(() => isAwake = true);
      await this.clock.settle();
    }
  }

  async lines(stream: WatchStream<RangeWatchRequest>): Promise<string[]> {
    const lines: string[] = [];
    await this.read(stream, (event) => {
      if (event.kind !== "changes") lines.push(`${event.kind} ${event.revision}`);
      else lines.push(...event.changes.map(({ revision }) => `change ${revision}`));
    });
    return lines;
  }
}

function request(from: number, keys: KeyOrRange = ALL, wantsProgress = false): RangeWatchRequest {
  return { keys, from, wantsProgress };
}

type Checked = RangeWatchRequest & { readonly model: WatchModel };

for (const [changes, perTurn] of [[8, 1], [8, 1_000], [1_000, 1], [1_000, 40]] as const) {
  const name = `a history of ${changes} changes, and ${perTurn} in a turn`;
  Deno.test(`WatchStream keeps etcd's guarantees with ${name}`, async () => {
    const small = { historyBytes: changes * CHANGE_BYTES };
    const seen = new Set<string>();
    await withLimits(
      { ...small, streamChangesPerTurnMax: perTurn },
      () => forTwins(25, (twins) => watchAtRandom(new World(twins), seen)),
    );
    assert.deepEqual([...seen].sort(), ["changes", "compacted", "progress", "progress of all"]);
  });
}

async function watchAtRandom(world: World, seen: Set<string>): Promise<void> {
  const { twins, twins: { random, actions, model } } = world;
  const stream = await world.open<Checked>();
  const watches = new Set<Checked>();
  const ended: RangeWatchRequest[] = [];
  const add = (keys: KeyOrRange, from: number) => {
    const checked = new WatchModel(model, keys, from === 0 ? model.applied : from - 1);
    const watch = {
      ...request(from, keys, random.chance(1, 2)),
      wantsPrevious: true,
      model: checked,
    };
    assert.equal(valueOf(stream.add(watch)), model.applied);
    watches.add(watch);
  };
  const hear = (event: StreamEvent<Checked>) => {
    seen.add(event.watch === null ? "progress of all" : event.kind);
    for (const watch of event.watch === null ? watches : [event.watch]) {
      assert.ok(watches.has(watch), "a watch that has ended gets nothing");
      if (event.kind === "changes") watch.model.events(event.changes.map(eventOf));
      else if (event.kind === "progress") watch.model.progress(event.revision);
      else {
        watch.model.compacted(event.revision, twins.state.history.floor);
        watches.delete(watch);
        ended.push(request(event.revision, watch.keys));
      }
    }
  };
  for (let step = 0; step < 80; step++) {
    const dice = random.below(40);
    if (dice < 16) twins.run(random.between(1, 3));
    else if (dice < 20) {
      add(actions.keys(), actions.pick([0, actions.revision(), model.applied + 5]));
    } else if (dice < 24) stream.requestProgress();
    else if (dice < 26) await world.clock.advance(limits.rangeWatchProgressMs);
    else if (dice === 26) twins.state = world.replica.state = reloaded(twins.state);
    else if (dice === 27 && watches.size > 0) {
      const watch = actions.pick([...watches]);
      stream.remove(watch);
      watches.delete(watch);
    } else valueOf(stream.take()).forEach(hear);
    for (const { keys, from } of ended.splice(0)) add(keys, from);
    if (random.chance(2, 3)) world.announce();
  }
  await world.read(stream, hear);
  for (const { model } of watches) assert.ok(model.isCurrent, "a watch waits with events unsent");
  stream.end();
}

Deno.test("WatchStream wakes for a change of its keys, and for no other", async () => {
  const world = new World();
  const stream = await world.open();
  stream.add(request(0, { start: utf8("a/"), end: utf8("a0") }));
  assert.deepEqual(await world.lines(stream), []);
  let isAwake = false;
  void stream.wait().then(() => isAwake = true);
  for (const [key, wakes] of [["b", false], ["a0", false], ["a/1", true]] as const) {
    world.put(key);
    await world.clock.settle();
    assert.equal(isAwake, wakes, key);
  }
  assert.deepEqual(await world.lines(stream), ["change 4"]);
  stream.end();
});

Deno.test("WatchStream answers a request for progress between the earlier and the later changes", async () => {
  await withLimits({ streamChangesPerTurnMax: 1 }, async () => {
    const world = new World();
    const stream = await world.open();
    stream.add(request(0));
    for (const key of "ab") world.put(key);
    stream.requestProgress();
    world.put("c");
    assert.deepEqual(await world.lines(stream), ["change 2", "change 3", "progress 3", "change 4"]);
    stream.end();
  });
});

Deno.test("WatchStream gives a long turn to the watch that needs it", async () => {
  await withLimits({ streamChangesPerTurnMax: 1 }, async () => {
    const world = new World();
    const stream = await world.open();
    for (const key of "ab") stream.add(request(0, utf8(key)));
    world.put("b", new Uint8Array(2 * limits.longReadBytes));
    stream.requestProgress();
    world.put("a");
    const events = Array.from({ length: 20 }, () => valueOf(stream.take())).flat();
    stream.end();
    assert.deepEqual(
      events.map(({ kind }) => kind),
      ["changes", "progress", "changes"],
      "a watch starves",
    );
  });
});

Deno.test("WatchStream gives a watch from the future nothing before its revision", async () => {
  const world = new World();
  const stream = await world.open();
  stream.add(request(4, ALL, true));
  world.put("a");
  stream.requestProgress();
  await world.clock.advance(2 * limits.rangeWatchProgressMs);
  assert.deepEqual(await world.lines(stream), []);
  for (const key of "bc") world.put(key);
  assert.deepEqual(await world.lines(stream), ["change 4"]);
  stream.end();
});

Deno.test("WatchStream keeps a quiet watch current while the history moves past it", async () => {
  await withLimits({ historyBytes: 2 * CHANGE_BYTES }, async () => {
    const world = new World();
    const stream = await world.open();
    stream.add(request(0, utf8("quiet"), true));
    assert.deepEqual(await world.lines(stream), []);
    for (const key of "abcdefgh") world.put(key);
    assert.ok(world.replica.state.history.floor > 2);
    await world.clock.advance(limits.rangeWatchProgressMs);
    assert.deepEqual(await world.lines(stream), ["progress 9"]);
    world.put("quiet");
    assert.deepEqual(await world.lines(stream), ["change 10"]);
    stream.end();
  });
});

Deno.test("WatchStream sends no progress with the revision 0", async () => {
  await withLimits({ streamChangesPerTurnMax: 1 }, async () => {
    const world = new World();
    const stream = await world.open();
    for (const key of "ab") stream.add(request(1, utf8(key), true));
    await world.clock.advance(limits.rangeWatchProgressMs);
    assert.ok(!(await world.lines(stream)).includes("progress 0"));
    stream.end();
  });
});

Deno.test("WatchStream begins at the compacted revision, but not before", async () => {
  const world = new World();
  for (const key of "abc") world.put(key);
  world.twins.apply({ action: { kind: "compact", revision: 3 } });
  const stream = await world.open();
  for (const from of [2, 3]) stream.add(request(from));
  assert.deepEqual(await world.lines(stream), ["compacted 3", "change 3", "change 4"]);
  stream.end();
});

Deno.test("WatchStream reports a deletion of the compacted revision", async () => {
  const world = new World();
  world.put("a");
  world.twins.apply({ action: { kind: "delete", keys: utf8("a"), returnsPrevious: false } });
  world.twins.apply({ action: { kind: "compact", revision: 3 } });
  const stream = await world.open();
  stream.add(request(3));
  assert.deepEqual(await world.lines(stream), ["change 3"], "the deletion is lost");
  stream.end();
});

Deno.test("WatchStream ends without a leader, if its client has asked for that", async () => {
  const world = new World();
  const streams = [await world.open(true), await world.open(false)];
  const areOpen = () => streams.map((stream) => stream.take().ok);
  for (const leader of [null, "n2", null]) {
    world.replica.leader = leader;
    await world.clock.advance(limits.leaderlessMsMax - 1_000);
    assert.deepEqual(areOpen(), [true, true]);
  }
  await world.clock.advance(1_000);
  assert.deepEqual(areOpen(), [false, true]);
  for (const stream of streams) stream.end();
});

Deno.test("WatchStream ends, but not as compacted, when its node has stopped", async () => {
  const world = new World();
  const stream = await world.open();
  stream.add(request(1));
  world.replica.state.close();
  const taken = stream.take();
  assert.equal(taken.ok || taken.error.code, "stopping");
  stream.end();
});

Deno.test("WatchStream refuses watches above the limits, until others have ended", async () => {
  await withLimits({ watchesPerStreamMax: 2, watchesMax: 3 }, async () => {
    const world = new World();
    const [one, other] = [await world.open(), await world.open()];
    const added = [one, one, one, other, other].map((stream) => stream.add(request(0)).ok);
    assert.deepEqual(added, [true, true, false, true, false]);
    one.end();
    assert.ok(other.add(request(0)).ok);
    other.end();
  });
});
