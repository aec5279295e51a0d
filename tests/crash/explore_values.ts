/**
 * Explores crashes of a state with its value files. A process appends values, cleans files, trims the
 * history, takes snapshots and increments, receives snapshots, and goes from format version 3 to 4. Before every call to
 * the disk, the power fails in several ways. Each resulting disk must have all confirmed items with
 * their values, and a history without gaps that reaches as far back as before.
 */

import assert from "node:assert/strict";
import { cleanFile, finish, historySource, raiseLevelCommand } from "../../src/state/kv/mod.ts";
import { snapshotName } from "../../src/storage/format/snapshot_file.ts";
import { EveryRevision, ValueCommands } from "../state/kv/every_revision.ts";
import { blocksOf } from "../state/kv/twins.ts";
import { StoredState } from "../storage/stored_state.ts";
import { value } from "../storage/support.ts";
import { SeededRandom } from "../support/seeded_random.ts";
import { SimDisk } from "../support/sim_disk.ts";
import { VirtualClock } from "../support/virtual_clock.ts";
import { withLimits } from "../support/with_limits.ts";
import { crashesOf, type Explored } from "./crashes.ts";
import { LEVELS } from "../../src/model/mod.ts";

/** The number of processes that run one after another on the same data. */
const PROCESSES = 4;
const STEPS_MAX = 10;
/** A process is stopped after at most this many calls to the disk. */
const CALLS_MAX = 200;
const ENDS = ["leave", "crash", "kill", "failedSync"] as const;
const TINY = {
  historyBlockBytes: 400,
  historyIndexFanout: 2,
  snapshotBlockBytes: 1_500,
  turnBytesMax: 512,
  walReserveBytes: 4_096,
};
const VALUES = { fileBytes: 600, cacheBytes: 0 };

/** A disk after a crash, and what it must contain. */
type Left = {
  readonly disk: SimDisk;
  readonly how: string;
  /** The last confirmed entry, and the highest floor that the history has had. */
  readonly promised: number;
  readonly floor: number;
};

/** `seen` names the kinds of work that a crash has interrupted. */
export async function exploreValueCrashes(
  seed: number,
): Promise<Explored & { readonly seen: ReadonlySet<string> }> {
  const exploration = new Exploration(new SeededRandom(seed));
  await withLimits(TINY, async () => {
    for (let process = 1; process <= PROCESSES; process++) await exploration.process(process);
  }).catch((cause) => {
    throw new Error(`seed ${seed}`, { cause });
  });
  return exploration;
}

class Exploration {
  recoveries = 0;
  operations = 0;
  readonly seen = new Set<string>();
  readonly #random: SeededRandom;
  /** The log of the leader. A process that has lost the end of its log gets it again. */
  readonly #model = new EveryRevision();
  readonly #commands: ValueCommands;
  readonly #upgradeAt: number;
  readonly #historyBytes: number;
  #disk = new SimDisk();
  #running: StoredState | undefined;
  #activity = "starting";
  #promised = 0;
  #floor = 0;
  /** Each content with the latest promises, because those are the strictest. */
  readonly #left = new Map<string, Left>();

  constructor(random: SeededRandom) {
    this.#random = random;
    this.#commands = new ValueCommands(random.fork(), this.#model);
    this.#upgradeAt = random.between(2, 20);
    this.#historyBytes = this.#commands.pick([1_500, 6_000]);
  }

  /** Runs one process, and then all crashes that could have ended it. */
  async process(number: number): Promise<void> {
    const disk = this.#disk;
    const end = this.#commands.pick(ENDS);
    const endsAt = disk.operationCount + this.#random.between(1, CALLS_MAX);
    let next: SimDisk | null = null;
    if (end === "kill" || end === "crash") disk.faults.powerOffAt = endsAt;
    disk.recording = true;
    disk.onOperation = () => {
      const at = disk.operationCount + 1;
      if (at > disk.faults.powerOffAt) return; // nothing of this happens any more
      this.operations++;
      this.seen.add(this.#activity);
      this.#crashes(`process ${number}, call ${at}, ${this.#activity}`);
      if (at !== endsAt) return;
      if (end === "failedSync") disk.faults.failSync = (path) => path.includes("values");
      if (end === "crash") next = disk.afterCrash("random", this.#random.below(2 ** 32));
    };
    await this.#run();
    for (const { kind, path } of disk.operations) {
      if (path.endsWith(".values")) this.seen.add(`${kind} of a value file`);
    }
    disk.onOperation = disk.faults.failSync = undefined;
    this.#crashes(`process ${number}, at its end`);
    this.#running = undefined;
    this.#disk = next ?? disk.afterKill();
    for (const left of this.#left.values()) {
      await this.#recover(left).catch((cause) => {
        throw new Error(left.how, { cause });
      });
      this.recoveries++;
    }
    this.#left.clear();
  }

  get #isPowerOff(): boolean {
    return this.#disk.operationCount >= this.#disk.faults.powerOffAt;
  }

  async #run(): Promise<void> {
    this.#activity = "starting";
    const values = { ...VALUES, neverBlocks: this.#random.chance(1, 2) };
    const opened = await StoredState.open(this.#disk, { segmentBytes: 3_000, values });
    if (!opened.ok && (this.#isPowerOff || opened.error.includes("injected"))) return;
    const stored = this.#running = value(opened);
    await finish(stored.state.history.measure());
    await stored.replay();
    let isWorking = true;
    for (let left = this.#random.between(3, STEPS_MAX); left > 0 && isWorking; left--) {
      isWorking = await this.#step(stored) && !this.#isPowerOff;
    }
    this.#activity = "stopping";
    if (isWorking) await stored.directory.release();
    else await stored.directory.values.close();
    await new VirtualClock().settle();
  }

  /** Returns false if the disk has failed. */
  async #step(stored: StoredState): Promise<boolean> {
    if (!await this.#append(stored, this.#random.below(8))) return false;
    const dice = this.#random.below(12);
    if (dice === 0) return await this.#receive(stored);
    if (dice > 7 && stored.directory.snapshots.valueFiles().size > 0) {
      if (dice > 9) await this.#clean(stored);
      this.#activity = "increment";
      return await stored.saveIncrement();
    }
    if (dice > 7 || stored.state.applied === 0) return true;
    await this.#extendHistory(stored);
    await this.#clean(stored);
    if (dice > 5) return true;
    const { snapshots } = stored.directory;
    const isMigrating = snapshots.latest() !== undefined && snapshots.valueFiles().size === 0;
    const isImage = stored.state.level < LEVELS.min;
    const activity = isImage ? "image" : isMigrating ? "checkpoint after an image" : "checkpoint";
    this.#activity = activity;
    const saving = stored.save({ keepsPrevious: this.#random.chance(1, 2) });
    const isWorking = await this.#append(stored, this.#random.below(3), activity);
    return await saving && isWorking;
  }

  async #append(stored: StoredState, count: number, activity = "appending"): Promise<boolean> {
    this.#activity = activity;
    for (; count > 0; count--) {
      const { state } = stored;
      state.history.bytesMax = this.#historyBytes;
      const { payload, outcome } = this.#entry(state.applied + 1);
      const own = await stored.append(payload);
      if (own === null) return false;
      assert.deepEqual(own, outcome);
      state.tidy(state.timeMs);
    }
    return true;
  }

  #entry(index: number): EveryRevision["log"][number] {
    const model = this.#model;
    while (model.applied < index) {
      const level = { 0: 3, [this.#upgradeAt]: LEVELS.min }[model.applied];
      const raise = level && raiseLevelCommand(model.state.records("setting"), level);
      model.apply(raise || this.#commands.command(), 4_000 * model.applied);
    }
    return model.log[index - 1] as EveryRevision["log"][number];
  }

  async #extendHistory({ state }: StoredState): Promise<void> {
    const { history } = state;
    this.#activity = "fetching history";
    const pause = () => Promise.resolve(true);
    const backfill = state.backfill({ erasedUntil: 0, isExpired: () => false, pause });
    const source = historySource(this.#model.state);
    while (history.floorCause === "start" && await backfill.extend(source));
    backfill.close();
    await new VirtualClock().settle();
    this.#activity = "indexing";
    while (await finish(history.index.extend()));
    await new VirtualClock().settle();
  }

  async #clean({ state }: StoredState): Promise<void> {
    this.#activity = "cleaning";
    for (let file; (file = state.files.nextToClean(() => true)?.file) !== undefined;) {
      assert.equal(await cleanFile(state, file, () => Promise.resolve(true)), null);
    }
    state.tidy(state.timeMs);
    await new VirtualClock().settle();
  }

  #receive(stored: StoredState): Promise<boolean> {
    this.#activity = "receiving";
    this.#entry(this.#model.applied + 2);
    return stored.install(this.#model.state, blocksOf(this.#model.state));
  }

  #crashes(where: string): void {
    const { events, state } = this.#running ?? {};
    for (const { entries, snapshot } of events?.stored ?? []) {
      const index = entries.at(-1)?.index ?? snapshot?.position.index ?? 0;
      this.#promised = Math.max(this.#promised, index);
    }
    if (state?.isClosed === false) this.#floor = Math.max(this.#floor, state.history.floor);
    const [promised, floor] = [this.#promised, this.#floor];
    for (const { disk, content, how } of crashesOf(this.#disk, this.#random)) {
      const first = this.#left.get(content)?.floor ?? floor;
      this.#left.set(content, { disk, how: `${where}: ${how}`, promised, floor: first });
    }
  }

  /**
   * Checks the start from the newest snapshot. Sometimes it also checks a second start after another
   * power failure, or that from the older snapshot, which must have kept its values.
   */
  async #recover(left: Left): Promise<void> {
    const { position } = await this.#check(left);
    const dice = this.#random.below(6);
    if (dice > 1) return;
    const disk = left.disk.afterCrash("drop", 0, "keep");
    if (dice === 0) return void await this.#check({ ...left, disk });
    if (disk.list("data/snapshots").filter((name) => name.endsWith(".snap")).length < 2) return;
    disk.remove(`data/snapshots/${snapshotName(position)}`);
    const opened = await StoredState.open(disk, { values: VALUES });
    if (!opened.ok) return; // The log after the older snapshot may be gone.
    this.seen.add("start from the older snapshot");
    await this.#compare(opened.value, left.promised);
  }

  async #check({ disk, promised, floor }: Left) {
    const stored = value(await StoredState.open(disk, { values: VALUES }));
    const { recovered: { snapshot }, snapshots } = stored.directory;
    const reader = snapshots.open(snapshot.position);
    const isCheckpoint = reader.ok && reader.value.head.valueFiles !== undefined;
    if (reader.ok) reader.value.close();
    if (stored.state.applied > snapshot.position.index) this.seen.add("start from an increment");
    await this.#compare(stored, promised);
    const floorMax = isCheckpoint ? floor : snapshot.position.index;
    const found = stored.state.history.floor;
    assert.ok(found <= floorMax, `the history begins after ${found}, and not ${floorMax}`);
    return snapshot;
  }

  async #compare(stored: StoredState, promised: number): Promise<void> {
    const { state } = stored;
    state.values.repair = (damage) => assert.fail(`${damage.path}: ${damage.reason}`);
    const wanted = this.#model.log.slice(state.applied).map(({ outcome }) => outcome);
    const outcomes = await stored.replay();
    assert.deepEqual(outcomes, wanted.slice(0, outcomes.length));
    assert.ok(state.applied >= promised, `the log ends at ${state.applied}, before ${promised}`);
    await this.#model.checkItems(state);
    await this.#model.checkChanges(state);
  }
}
