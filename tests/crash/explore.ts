/**
 * Explores crashes of a data directory. Before every call to the disk, the power fails in several
 * ways. Each resulting disk is recovered and compared with what storage has confirmed. The next
 * process continues with one of them.
 */

import assert from "node:assert/strict";
import { openDataDirectory } from "../../src/storage/mod.ts";
import { limits } from "../../src/base/mod.ts";
import { optionsFor, value } from "../storage/support.ts";
import { SeededRandom } from "../support/seeded_random.ts";
import { SimDisk } from "../support/sim_disk.ts";
import { crashesOf, type Explored } from "./crashes.ts";
import { exploreValueCrashes } from "./explore_values.ts";
import { lineOfRecovered, Model } from "./model.ts";
import { checkSnapshot, Workload } from "./workload.ts";

/** The number of processes that run one after another on the same data. */
const PROCESSES = 4;
/** A process is stopped after at most this many calls to the disk. */
const CALLS_MAX = 250;

/** A disk after a crash, and the states of the model that it may contain. */
type Left = {
  readonly disk: SimDisk;
  readonly how: string;
  readonly lines: readonly string[];
  readonly promised: number;
  readonly until: number;
  readonly boot: number;
};

const ENDS = ["leave", "crash", "kill", "failedSync"] as const;
/** One of this many seeds explores the value files, because that takes much longer. */
const VALUES_EVERY = 10;

export function exploreCrashes(seed: number): Promise<Explored> {
  return seed % VALUES_EVERY === 0 ? exploreValueCrashes(seed) : exploreLogCrashes(seed);
}

export async function exploreLogCrashes(seed: number): Promise<Explored> {
  const random = new SeededRandom(seed);
  const exploration = new Exploration(random);
  const { walFrameBytesMax, turnBytesMax } = limits;
  Object.assign(limits, {
    walFrameBytesMax: random.chance(1, 2) ? 700 : walFrameBytesMax,
    turnBytesMax: random.chance(1, 2) ? 512 : turnBytesMax,
  });
  try {
    for (let process = 1; process <= PROCESSES; process++) await exploration.process(process);
  } catch (error) {
    throw new Error(`seed ${seed}`, { cause: error });
  } finally {
    Object.assign(limits, { walFrameBytesMax, turnBytesMax });
  }
  return exploration;
}

class Exploration implements Explored {
  recoveries = 0;
  operations = 0;
  readonly #random: SeededRandom;
  #disk = new SimDisk();
  /** What storage has confirmed, also while a process is still starting. */
  #model = new Model({
    hard: { term: 0, vote: null, commit: 0 },
    snapshot: { position: { index: 0, term: 0 }, membership: { voters: [], learners: [] } },
    entries: [],
  });
  #boot = 0;
  #left: Left[] = [];

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  /** Runs one process, and then all crashes that could have ended it. */
  async process(number: number): Promise<void> {
    const disk = this.#disk;
    const end = ENDS[this.#random.below(ENDS.length)] as typeof ENDS[number];
    const endsAt = disk.operationCount + this.#random.between(1, CALLS_MAX);
    const random = this.#random.fork();
    let next: SimDisk | null = null;
    let called = 0;
    if (end === "kill") disk.faults.powerOffAt = endsAt;
    disk.onOperation = () => {
      const at = disk.operationCount + 1;
      if (at > disk.faults.powerOffAt) return; // nothing of this happens any more
      this.#crashes(`process ${number}, call ${++called}`);
      if (end === "failedSync" && at === endsAt) disk.faults.failSync = (path) => /wal$/.test(path);
      if (end !== "crash" || at !== endsAt) return;
      next = disk.afterCrash("random", random.below(2 ** 32));
      disk.faults.powerOffAt = at;
    };
    const workload = await Workload.start(disk, random);
    if (workload !== null) {
      this.#begin(workload);
      await workload.run();
    }
    disk.onOperation = undefined;
    disk.faults.failSync = undefined;
    this.#crashes(`process ${number}, at its end`);
    this.operations += called;
    this.#disk = next ?? disk.afterKill();
    await this.#recoverAll();
  }

  /** The process has started. What it has found counts as confirmed from now on. */
  #begin(workload: Workload): void {
    const found = lineOfRecovered(workload.recovered);
    assert.ok(
      this.#model.lines.slice(this.#model.promised).includes(found),
      `found ${found}\nwanted one of\n${this.#model.lines.slice(this.#model.promised).join("\n")}`,
    );
    assert.ok(workload.boot > this.#boot, `boot ${workload.boot} after ${this.#boot}`);
    this.#model = workload.model;
    this.#boot = workload.boot;
  }

  #crashes(where: string): void {
    const { lines, promised } = this.#model;
    for (const { disk, how } of crashesOf(this.#disk, this.#random)) {
      this.#left.push({
        disk,
        how: `${where}: ${how}`,
        lines,
        promised,
        until: lines.length,
        boot: this.#boot,
      });
    }
  }

  async #recoverAll(): Promise<void> {
    const left = this.#left;
    this.#left = [];
    for (const one of left) {
      try {
        await recover(one);
      } catch (error) {
        throw new Error(one.how, { cause: error });
      }
      this.recoveries++;
    }
  }
}

/**
 * Checks that everything confirmed is there and nothing unknown, and that a second recovery finds
 * the same.
 */
async function recover({ disk, lines, promised, until, boot }: Left): Promise<void> {
  const opened = await openDataDirectory(optionsFor(disk));
  assert.ok(opened.ok, `refused: ${opened.ok || JSON.stringify(opened.error)}`);
  const directory = opened.value;
  const found = lineOfRecovered(directory.recovered);
  const legal = lines.slice(promised, until);
  assert.ok(legal.includes(found), `found ${found}\nwanted one of\n${legal.join("\n")}`);
  assert.ok(directory.identity.boot > boot, `boot ${directory.identity.boot} after ${boot}`);
  const { position } = directory.recovered.snapshot;
  if (position.index > 0) {
    const snapshot = checkSnapshot(directory, position);
    assert.ok(
      snapshot.ok,
      `snapshot ${position.index}@${position.term}: ${snapshot.ok || snapshot.error}`,
    );
  }
  const again = value(await openDataDirectory(optionsFor(disk.afterCrash("drop"))));
  assert.equal(lineOfRecovered(again.recovered), found, "the second recovery finds the same");
  assert.ok(again.identity.boot > directory.identity.boot, "each start is counted");
}
