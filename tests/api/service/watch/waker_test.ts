/** Watches are woken for changes under their prefix, and others cost nothing. */

import assert from "node:assert/strict";
import { EMPTY, limits, utf8 } from "../../../../src/base/mod.ts";
import { nobody, Service, type WatchEvent } from "../../../../src/api/service/mod.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { fc } from "../../../support/property.ts";

class World {
  readonly clock = new VirtualClock();
  readonly replica = new FakeReplica();
  readonly #service = new Service({ replica: this.replica, clock: this.clock });
  readonly #ends: (() => void)[] = [];
  /** How often watches have read the history. */
  looks = 0;

  constructor() {
    const { changes } = this.replica.state;
    const since = changes.since.bind(changes);
    changes.since = (...wanted) => {
      this.looks++;
      return since(...wanted);
    };
  }

  put(...keys: string[]): void {
    this.replica.change(
      ...keys.map((key) =>
        ({ kind: "put", key: utf8(key), value: EMPTY, contentType: "" }) as const
      ),
    );
  }

  /** Collects all events of a new watch of `prefix`. */
  async watch(prefix: string): Promise<string[]> {
    const watch = await this.#service.watch(nobody, { prefix: utf8(prefix), initial: false });
    assert.ok(watch.ok);
    const told: string[] = [];
    this.#ends.push(() => watch.value.end());
    void (async () => {
      for (
        let events = await watch.value.next();
        events !== null;
        events = await watch.value.next()
      ) {
        told.push(...events.map(text));
      }
    })();
    await this.clock.settle();
    return told;
  }

  async end(): Promise<void> {
    for (const end of this.#ends) end();
    await this.clock.settle();
  }
}

function text(event: WatchEvent): string {
  if (event.kind !== "put") return event.kind;
  return `${event.at?.revision}.${event.at?.position} ${new TextDecoder().decode(event.key)}`;
}

/** Nested and equal prefixes, and ones longer than the part that is compared. */
const long = "x".repeat(300);
const key = fc.string({ unit: fc.constantFrom("a", "b", "ü", long), minLength: 1, maxLength: 4 });

Deno.test("Waker wakes every watch for the changes under its prefix, once and in order", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.oneof(key, fc.constant("")), { minLength: 1, maxLength: 8 }),
      fc.array(fc.array(key, { minLength: 1, maxLength: 5 }), { maxLength: 12 }),
      fc.iterator(fc.boolean()),
      async (prefixes, entries, settles) => {
        const world = new World();
        const watches = [];
        for (const prefix of prefixes) watches.push({ prefix, told: await world.watch(prefix) });
        for (const entry of entries) {
          world.put(...entry);
          if (settles.next().value) await world.clock.settle();
        }
        await world.clock.settle();
        const all = entries.flatMap((entry, at) =>
          entry.map((key, position) => ({ key, line: `${at + 1}.${position} ${key}` }))
        );
        for (const { prefix, told } of watches) {
          const wanted = all.filter(({ key }) => key.startsWith(prefix)).map(({ line }) => line);
          assert.deepEqual(told, wanted, prefix);
        }
        await world.end();
      },
    ),
    { numRuns: 200 },
  );
});

Deno.test("Waker does not wake watches of other prefixes", async () => {
  const world = new World();
  for (let i = 0; i < 900; i++) await world.watch(`idle/${i}/`);
  const [slept, told] = [await world.watch("idle/all/"), await world.watch("busy/")];
  const before = world.looks;
  for (let i = 0; i < 50; i++) {
    world.put(`busy/${i}`, `elsewhere/${i}`);
    await world.clock.settle();
  }
  assert.equal(told.length, 50);
  assert.ok(world.looks - before <= 100, `${world.looks - before} looks for 50 writes`);
  // A watch can continue even if history no longer has all changes since it began to wait.
  world.replica.state.history.bytesMax = 1_000;
  for (let i = 0; i < 100; i++) world.put("elsewhere");
  world.put("idle/all/a");
  await world.clock.settle();
  assert.deepEqual(slept, [`${world.replica.state.applied}.0 idle/all/a`]);
  await world.end();
});

Deno.test("Waker does not block the event loop while it wakes many watches", async () => {
  const world = new World();
  const all: string[][] = [];
  for (let i = 0; i < 3 * limits.resumedPerStepMax; i++) all.push(await world.watch("w/"));
  const awake: number[] = [];
  const count = (): void => {
    awake.push(all.filter((told) => told.length > 0).length);
    if (awake.length < 4) world.clock.soon(count);
  };
  world.clock.soon(count);
  world.put("w/a");
  await world.clock.settle();
  assert.ok((awake[0] as number) <= limits.resumedPerStepMax, `${awake}`);
  assert.ok(all.every((told) => told.length === 1));
  await world.end();
});
