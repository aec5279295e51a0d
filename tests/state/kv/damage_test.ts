/** Damaged value files change no outcome, and leave no gap in the history. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { LEVELS } from "../../../src/model/mod.ts";
import {
  checkHistory,
  cleanFile,
  type Command,
  encodeCommand,
  finish,
  KvState,
  raiseLevelCommand,
  type StoredItem,
} from "../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import type { Place } from "../../../src/state/values/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { errorOf, valueOf } from "../../support/value_of.ts";
import { withLimits } from "../../support/with_limits.ts";
import { Folder, pathOf } from "../values/support.ts";
import { ALL, EveryRevision, ValueCommands } from "./every_revision.ts";

const KEY = utf8("a");
const goOn = () => Promise.resolve(true);

class World {
  readonly folder = new Folder({ fileBytes: 1_000 }).begin();
  readonly state = KvState.empty(nativeHash(), this.folder.store);
  readonly model = new EveryRevision();

  constructor() {
    this.apply(raiseLevelCommand([], LEVELS.max));
  }

  apply(command: Command): void {
    const payload = this.model.apply(command, 0);
    assert.deepEqual(this.state.apply(this.model.applied, payload), this.model.log.at(-1)?.outcome);
  }

  /** Returns the stored item. */
  put(text: string, key = KEY): StoredItem {
    const value = utf8(text);
    this.apply({ checks: [], mutations: [{ kind: "put", key, value, contentType: "" }] });
    return this.state.find(key) as StoredItem;
  }

  /** Flips a bit of `place` when all is on the disk. A second call undoes that. */
  async flip({ file, offset, length }: Place): Promise<void> {
    const frozen = this.state.freeze();
    valueOf(await this.state.values.sync(frozen.files));
    frozen.close();
    this.folder.disk.corrupt(pathOf(file), offset + length - 1, 1);
  }
}

Deno.test("a command waits for a damaged value, and then has its usual outcome (S18)", async () => {
  const world = new World();
  const { state, model } = world;
  const commands = new ValueCommands(new SeededRandom(1), model);
  let waits = 0;
  for (let left = 300; left > 0; left--) {
    const damaged = state.range(ALL, false).filter(({ length }) => length > 0).take(6).toArray();
    for (const place of damaged) await world.flip(place);
    const payload = model.apply(commands.command(), 0);
    const [digest, needed] = [state.digest(), state.neededValues()];
    const early = state.apply(model.applied, payload, needed);
    if (early === null) {
      waits++;
      assert.equal(errorOf(await needed.load("apply")).kind, "damaged");
      assert.deepEqual(
        [state.apply(model.applied, payload, needed), state.digest()],
        [null, digest],
      );
    }
    for (const place of damaged) await world.flip(place);
    const outcome = early ?? state.apply(model.applied, payload, needed);
    assert.deepEqual([outcome, state.digest()], [model.log.at(-1)?.outcome, model.state.digest()]);
  }
  assert.ok(waits > 30, `${waits} waits`);
});

Deno.test("a damaged value can be overwritten and deleted, and holds up no command that ignores it", async () => {
  const world = new World();
  const other = utf8("b");
  for (const key of [KEY, other]) await world.flip(world.put("old", key));
  const get = { checks: [], steps: [{ kind: "get", key: KEY }], elseSteps: [] } as const;
  assert.equal(world.state.apply(world.state.applied + 1, encodeCommand(get)), null);
  world.apply({ ...get, checks: [{ kind: "value", key: KEY, value: utf8("longer") }] });
  world.apply({ checks: [], mutations: [{ kind: "delete", key: other }] });
  world.put("new");
  await world.model.checkItems(world.state);
});

Deno.test("cleaning leaves a damaged value where it is, and moves the others", async () => {
  const world = new World();
  const [damaged, sound] = [world.put("damaged"), world.put("x".repeat(1_000), utf8("b"))];
  await world.flip(damaged);
  assert.deepEqual((await cleanFile(world.state, damaged.file, goOn))?.wanted.key, KEY);
  assert.deepEqual(world.state.find(KEY), damaged);
  assert.notEqual(world.state.find(sound.key)?.file, sound.file);
  await world.flip(damaged);
  await world.model.checkItems(world.state);
});

const READERS: Record<string, (state: KvState) => Promise<unknown>> = {
  "a check": (state) => checkHistory(state, goOn),
  "a watch": async ({ changes, applied }) => {
    const query = { range: ALL, upTo: applied, countMax: 99, bytesMax: 9_999, wantsPrevious: true };
    for (let after: number | undefined = 0; after !== undefined;) {
      assert.ok(after < applied, "a watch has got past the damage");
      after = (await changes.entriesSince(after, query))?.upTo;
    }
  },
};

for (const [reader, read] of Object.entries(READERS)) {
  for (const part of ["value", "block"]) {
    Deno.test(`the history begins after a lost ${part} that ${reader} has found (S9)`, () =>
      withLimits({ historyBlockBytes: 300, historyMemoryBytes: 0 }, async () => {
        const world = new World();
        const { history } = world.state;
        const items = Array.from({ length: 30 }, (_, at) => world.put(`value ${at}`));
        const damaged = (part === "value" ? items[10] : history.blocks[3]) as Place & StoredItem;
        await world.flip(damaged);
        await read(world.state);
        // The next change has the same value as its previous one.
        assert.ok([0, 1].includes(history.floor - damaged.revision), `${history.floor}`);
        await world.model.checkChanges(world.state);
        await world.model.checkItems(world.state);
      }));
  }
}

Deno.test("a read of an earlier revision is refused if a block after it is lost", () =>
  withLimits({ historyBlockBytes: 300, historyMemoryBytes: 0 }, async () => {
    const world = new World();
    for (let at = 0; at < 30; at++) world.put("value", utf8(`${at}`));
    await world.flip(world.state.history.blocks[3] as Place);
    const view = world.state.at(5);
    assert.equal(await finish(view.count(ALL)), null);
  }));

Deno.test("a check reads each value of the history once, and also the copies of cleaning", () =>
  withLimits({ historyBlockBytes: 1 }, async () => {
    const world = new World();
    const { state, state: { history, values } } = world;
    const written = ["1", "2", "3"].map((text) => world.put(text.repeat(400)));
    assert.equal(await cleanFile(state, (written[2] as StoredItem).file, goOn), null);
    const copy = state.find(KEY) as StoredItem;
    const { revision } = world.put("4");
    // Two flips damage nothing, but bring all values to the disk.
    await world.flip(copy);
    await world.flip(copy);
    const before = values.readCounts.read;
    await checkHistory(state, goOn);
    assert.equal(values.readCounts.read - before, history.blocks.length + 5);
    await world.flip(copy);
    await checkHistory(state, goOn);
    assert.equal(history.floor, revision);
  }));
