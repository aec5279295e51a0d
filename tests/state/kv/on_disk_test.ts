/**
 * A state with tiny files, caches and blocks on a simulated disk behaves like one in memory, while
 * it is cleaned, trimmed, saved and loaded again.
 */

import assert from "node:assert/strict";
import { concat, latin1Text } from "../../../src/base/mod.ts";
import { LEVELS } from "../../../src/model/mod.ts";
import {
  checkFile,
  checkHistory,
  cleanFile,
  finish,
  finishPaced,
  imageBlocks,
  type Item,
  type KeyRange,
  KvState,
  raiseLevelCommand,
  type RevisionView,
  SnapshotLoader,
  type Steps,
  type StoredItem,
} from "../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { type FileExtent, type ValueFile, ValueStore } from "../../../src/state/values/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { valueOf } from "../../support/value_of.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { withLimits } from "../../support/with_limits.ts";
import { EveryRevision, ValueCommands } from "./every_revision.ts";
import { blocksOf } from "./twins.ts";

const hash = nativeHash();
const SEEDS = 12;
const STEPS = 80;
const FILE_BYTES = 1_500;
const TINY = {
  historyBlockBytes: 400,
  historyMemoryBytes: 1_500,
  historyIndexFanout: 2,
  snapshotBlockBytes: 300,
  turnBytesMax: 512,
};

type Checkpoint = {
  readonly blocks: readonly Uint8Array[];
  readonly digest: string;
  readonly files: readonly FileExtent[];
};

/** Uses its files as a node does: a checkpoint holds those with live values, until the next one. */
class World {
  readonly seen: Set<string>;
  readonly random: SeededRandom;
  readonly model = new EveryRevision();
  readonly commands: ValueCommands;
  readonly #neverBlocks: boolean;
  readonly #historyBytes: number;
  #disk = new SimDisk();
  #state!: KvState;
  #checkpoint: Checkpoint | undefined;
  #held: ValueFile[] = [];
  #timeMs = 0;
  #disturbancesLeft = 0;

  constructor(seed: number, neverBlocks: boolean, seen: Set<string>) {
    [this.random, this.#neverBlocks, this.seen] = [new SeededRandom(seed), neverBlocks, seen];
    this.commands = new ValueCommands(this.random, this.model);
    this.#historyBytes = [Infinity, 3_000, 20_000][seed % 3] as number;
    this.model.apply(raiseLevelCommand([], LEVELS.max), 0);
  }

  async run(): Promise<void> {
    this.#disk.makeDirectory("values");
    await this.#disk.syncDirectory("");
    await this.#start();
    for (let left = STEPS; left > 0; left--) {
      await this.#write(this.random.below(4));
      this.#disturbancesLeft = 4;
      await this.commands.pick([
        () => this.#readPast(),
        () => this.#readPast(),
        () => this.#readEntries(),
        () => this.#clean(),
        () => this.#index(),
        () => this.#save(),
        () => this.commands.pick([this.#restart, this.#readAll, this.#checkSize]).call(this),
      ])();
      if (this.#historyBytes === Infinity) assert.equal(this.#state.history.floor, 0);
    }
    this.#state.close();
    for (const file of this.#held) file.release();
    await new VirtualClock().settle();
    assert.deepEqual(this.#disk.list("values"), [], "a file is still held");
  }

  async #start(): Promise<void> {
    const values = new ValueStore({
      hash,
      folder: { disk: this.#disk, clock: new VirtualClock(), path: "values" },
      settings: {
        fileBytes: FILE_BYTES,
        cacheBytes: this.commands.pick([0, 1_024, 8_192]),
        neverBlocks: this.#neverBlocks,
      },
    });
    values.repair = (damage) => assert.fail(`${damage.path}: ${damage.reason}`);
    const checkpoint = this.#checkpoint;
    this.#held = checkpoint?.files.map((file) => values.open(file)) ?? [];
    // A node loads an older checkpoint only after the files that no head names are deleted.
    const beginsFirst = this.#historyBytes < Infinity && this.random.chance(1, 4);
    if (beginsFirst) values.begin(assert.fail);
    const loader = new SnapshotLoader(hash, { values, isCheckpoint: true });
    for (const block of checkpoint?.blocks ?? []) valueOf(loader.block(block));
    this.#state = checkpoint
      ? valueOf(loader.finish(checkpoint.digest))
      : KvState.empty(hash, values);
    if (!beginsFirst) values.begin(assert.fail);
    this.#state.history.bytesMax = this.#historyBytes;
    await finish(this.#state.history.measure());
    await this.#catchUp();
  }

  async #restart(): Promise<void> {
    const disk = this.#disk.afterCrash("random", this.random.below(2 ** 32));
    await this.#state.values.close();
    this.#disk = disk;
    await this.#start();
    await this.#readAll();
  }

  async #write(count: number): Promise<void> {
    for (; count > 0; count--) {
      this.model.apply(this.commands.command(), this.#timeMs += this.random.below(1_500));
      await this.#catchUp();
      if (this.random.chance(1, 2)) this.#state.tidy(this.#timeMs);
      if (this.#historyBytes === Infinity || !this.random.chance(1, 15)) continue;
      const { history } = this.#state;
      if (this.random.chance(1, 2)) history.giveWay(this.random.below(5_000), this.#timeMs);
      else history.dropUntil(this.#revision());
    }
  }

  async #catchUp(): Promise<void> {
    const state = this.#state;
    for (const { payload, outcome } of this.model.log.slice(state.applied)) {
      const [index, digest, needed] = [state.applied + 1, state.digest(), state.neededValues()];
      let own;
      while ((own = state.apply(index, payload, needed)) === null) {
        this.seen.add("lacking values");
        assert.equal(state.digest(), digest);
        valueOf(await needed.load("apply"));
      }
      assert.deepEqual(own, outcome, `the outcome of entry ${index}`);
    }
    assert.equal(state.digest(), this.model.state.digest());
  }

  /** Sometimes writes in the midst of a step. Without a bound, a long read might never catch up. */
  async #disturb(oneIn: number): Promise<void> {
    if (this.random.chance(1, oneIn) && this.#disturbancesLeft-- > 0) await this.#write(1);
  }

  readonly #pause = async (): Promise<boolean> => {
    await this.#disturb(3);
    return true;
  };

  async #clean(pause = this.#pause): Promise<void> {
    for (let file; (file = this.#state.files.nextToClean(() => true)?.file) !== undefined;) {
      assert.equal(await cleanFile(this.#state, file, pause), null);
      assert.ok(!this.#state.files.live().includes(file));
      this.seen.add("cleaned");
    }
  }

  /** Writes a checkpoint while the state goes on, and compares its image with that of the model. */
  async #save(pause = this.#pause): Promise<void> {
    const { values } = this.#state;
    const [frozen, image] = [this.#state.freeze(), blocksOf(this.model.state)];
    const syncing = values.sync(frozen.files);
    const blocks: Uint8Array[] = [];
    for (const block of frozen.blocks()) {
      blocks.push(concat(block).slice());
      if (this.random.chance(1, 4)) await pause();
      if (this.random.chance(1, 8)) await this.#clean(pause);
    }
    const own = imageBlocks(blocks.map((block) => [block]), values);
    assert.deepEqual(await Array.fromAsync(own, (block) => concat(block).slice()), image);
    valueOf(await syncing);
    const before = this.#held;
    this.#checkpoint = { blocks, digest: frozen.digest, files: frozen.liveFiles };
    this.#held = frozen.liveFiles.map((file) => values.open(file));
    for (const file of before) file.release();
    frozen.close();
  }

  async #readAll(): Promise<void> {
    const state = this.#state;
    const pause = () => Promise.resolve(true);
    await this.model.checkItems(state);
    await this.model.checkChanges(state, this.commands.pick([2, Infinity]));
    await checkHistory(state, pause);
    for (const file of state.files.live()) assert.equal(await checkFile(state, file, pause), null);
  }

  async #checkSize(): Promise<void> {
    const { files } = this.#state;
    const pause = () => Promise.resolve(true);
    await this.#clean(pause);
    for (let left = 2; left > 0; left--) {
      this.#state.tidy(this.#timeMs += 10_000);
      await this.#save(pause);
    }
    await new VirtualClock().settle();
    // Cleaning and the history each tolerate one file, and two are open. These may end with a value
    // or a block that exceeds their size.
    const bytesMax = 1.85 * files.liveBytes + this.#historyBytes + 4 * FILE_BYTES + 2_500;
    assert.ok(this.#disk.usedBytes <= bytesMax, `${this.#disk.usedBytes} of ${bytesMax} bytes`);
    // A checkpoint does not wait for the end of the index to be written.
    const { values } = this.#state;
    assert.equal(values.sizeBytes() - values.unwrittenBytes, this.#disk.usedBytes);
  }

  #revision(): number {
    const { history: { floor }, applied } = this.#state;
    const back = this.commands.pick([5, 40, Infinity]);
    return this.random.between(Math.max(0, floor - 1, applied - back), applied);
  }

  async #index(): Promise<void> {
    const { index } = this.#state.history;
    while (await finishPaced(index.extend(), this.#pause)) {
      this.seen.add(`run ${index.roots[0]?.level}`);
    }
  }

  async #readPast(): Promise<void> {
    const view = this.#state.at(this.#revision());
    for (let left = 4; left > 0; left--) {
      await this.commands.pick([this.#readOne, this.#count, this.#list]).call(this, view);
    }
  }

  /** Runs a read with writes between its steps. Null if its revision is forgotten. */
  async #run<T>(view: RevisionView, steps: Steps<T>): Promise<T> {
    while (true) {
      await this.#disturb(12);
      const { done, value } = steps.next();
      if (value instanceof Promise) this.seen.add("block from the disk");
      if (!done) await Promise.all([this.#disturb(12), value]);
      else {
        this.seen.add(value === null ? "forgotten" : "ready");
        assert.equal(value === null, view.revision < this.#state.history.floor);
        return value;
      }
    }
  }

  async #load(items: readonly StoredItem[]): Promise<[string, Item][]> {
    return valueOf(await this.#state.load(items)).map(({ key, item }) => [latin1Text(key), item]);
  }

  async #readOne(view: RevisionView): Promise<void> {
    const keys = this.commands.key();
    const stored = await this.#run(view, view.get(keys));
    if (stored === null) return;
    const found = await this.#load(stored ? [stored] : []);
    assert.deepEqual(found, [...this.model.itemsAt(view.revision, keys)]);
  }

  async #count(view: RevisionView): Promise<void> {
    const range = this.commands.range();
    const count = await this.#run(view, view.count(range));
    if (count !== null) assert.equal(count, this.model.itemsAt(view.revision, range).size);
  }

  async #list(view: RevisionView): Promise<void> {
    const [range, reverse] = [this.commands.range(), this.random.chance(1, 2)];
    const found: [string, Item][] = [];
    for (let rest: KeyRange | null = range; rest !== null;) {
      const keys: KeyRange = rest;
      const part = await this.#run(view, view.page(keys, reverse, this.commands.pick([1, 3, 100])));
      if (part === null) return;
      found.push(...await this.#load(part.items));
      if ((rest = part.rest) !== null) this.seen.add(reverse ? "pages down" : "pages up");
    }
    const wanted = [...this.model.itemsAt(view.revision, range)];
    assert.deepEqual(found, reverse ? wanted.toReversed() : wanted);
  }

  /** Reads as a watch of etcd's API does: whole entries, with one change for each key. */
  async #readEntries(): Promise<void> {
    const { commands, model } = this;
    const [range, upTo, wantsPrevious] = [
      commands.range(),
      model.applied,
      this.random.chance(1, 2),
    ];
    let isShort = this.random.chance(1, 2);
    for (let after = this.#revision(); after < upTo;) {
      const [countMax, bytesMax] = [commands.pick([1, 5, 99]), commands.pick([1, 3_000, 99_000])];
      const query = { range, upTo, countMax, bytesMax, wantsPrevious, isShort };
      const reading = this.#state.changes.entriesSince(after, query);
      await this.#disturb(12);
      const batch = await reading;
      if (batch === null) return assert.ok(after < this.#state.history.floor);
      assert.ok(batch.upTo <= upTo && (batch.upTo > after || batch.isFull));
      assert.ok(!isShort || batch.bytes <= bytesMax);
      const found = batch.changes.map(({ revision, key, item, previous }) => (
        { revision, key: latin1Text(key), item, previous }
      )).sort((a, b) => a.revision - b.revision || (a.key < b.key ? -1 : 1));
      const wanted = [];
      for (let revision = after + 1; revision <= batch.upTo; revision++) {
        const [before, now] = [model.itemsAt(revision - 1, range), model.itemsAt(revision, range)];
        for (const key of [...new Set([...before.keys(), ...now.keys()])].sort()) {
          const [item = null, previous = null] = [now.get(key), before.get(key)];
          if (item?.revision === previous?.revision) continue;
          wanted.push({ revision, key, item, previous: wantsPrevious ? previous : null });
        }
      }
      assert.deepEqual(found, wanted);
      const { blocks } = this.#state.history;
      if (blocks.some((one) => one.revision === batch.upTo && one.position < Infinity)) {
        this.seen.add("entry in several blocks");
      }
      [after, isShort] = [batch.upTo, !batch.isFull && this.random.chance(1, 2)];
    }
  }
}

for (const neverBlocks of [false, true]) {
  const disk = neverBlocks ? "slow" : "quick";
  Deno.test(`KvState on a ${disk} disk has the outcomes, items and history of one in memory`, () =>
    withLimits(TINY, async () => {
      const seen = new Set<string>();
      for (let seed = 1; seed <= SEEDS; seed++) {
        await new World(seed, neverBlocks, seen).run().catch((cause) => {
          throw new Error(`seed ${seed}`, { cause });
        });
      }
      const always = ["run 0", "run 2", "cleaned", "entry in several blocks"]
        .concat("forgotten", "lacking values", "pages down", "pages up", "ready");
      assert.deepEqual(always.filter((one) => !seen.has(one)), []);
      assert.ok(seen.has("block from the disk") || !neverBlocks);
    }));
}
