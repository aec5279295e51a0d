/** Checks that every acknowledged write reaches the disks. */

import type { Goal, Series } from "../comparison.ts";
import { fill } from "../measure.ts";
import { growthOf } from "../metrics.ts";
import type { Metrics, Target, TargetName } from "../target.ts";
import { flushesOf } from "../usage.ts";
import { type Data, VALUE_BYTES } from "../workload.ts";
import { type Experiment, onEach, pause, seriesOf } from "./experiment.ts";

const NODES = 3;
const ROUNDS = 3;
/** Time for the third node, because writes do not wait for it. */
const REST_MS = 1_000;
const USUAL: Data = { keys: 20_000, valueBytes: VALUE_BYTES };

/** The majority of three nodes. */
const COPIES: Goal = { of: "keva", relation: "≥", bound: 2 };

const KEVA_SYNCS = "keva_wal_fsync_duration_seconds_count";
const ETCD_SYNCS = "etcd_disk_wal_fsync_duration_seconds_count";
const KEVA_ENTRIES = "keva_wal_frame_entries_sum";

/** The disk activity of a round of writes. */
type Writes = {
  readonly acknowledged: number;
  /** Syncs of all nodes, from their metrics. */
  readonly syncs: number;
  /** Flushes of the shared device, from the kernel. */
  readonly flushes: number;
  /** New log entries of each node of Keva, from its metrics. */
  readonly logEntries: readonly number[];
};

/** Checks that acknowledged writes are on the disks of a majority, and that fsyncs reach the device. */
export const durability: Experiment = {
  name: "durability",
  run: async (stage) => {
    const rounds = await onEach(stage, (target) => roundsOf(target, USUAL));
    return [
      series("nodes that have a write on disk, 64 clients", COPIES, keva(rounds), (writes) => {
        return sum(writes.logEntries) / writes.acknowledged;
      }),
      series("writes for each fsync of a node, 64 clients", null, rounds, (writes) => {
        return writes.acknowledged / writes.syncs * NODES;
      }),
      series("flushes of the device for each fsync of a node", null, rounds, (writes) => {
        return writes.flushes / writes.syncs;
      }),
    ];
  },
};

type Rounds = Partial<Record<TargetName, readonly Writes[]>>;

function keva({ keva }: Rounds): Rounds {
  return keva === undefined ? {} : { keva };
}

function series(
  name: string,
  goal: Goal | null,
  rounds: Rounds,
  value: (writes: Writes) => number,
): Series {
  return seriesOf(name, goal, rounds, (writes) => writes.map(value));
}

async function roundsOf(target: Target, data: Data): Promise<Writes[]> {
  const rounds: Writes[] = [];
  for (let round = 0; round < ROUNDS; round++) rounds.push(await writesOf(target, data));
  return rounds;
}

/** Makes a known number of writes, to compare it with the disk activity. */
async function writesOf(target: Target, data: Data): Promise<Writes> {
  const before = await countersOf(target);
  await fill(target, data);
  await pause(REST_MS);
  const after = await countersOf(target);
  const growth = (series: string): number[] => growthOf(series, before.metrics, after.metrics);
  const isKeva = target.name !== "etcd";
  return {
    acknowledged: data.keys,
    syncs: sum(growth(isKeva ? KEVA_SYNCS : ETCD_SYNCS)),
    flushes: after.flushes - before.flushes,
    logEntries: isKeva ? growth(KEVA_ENTRIES) : [],
  };
}

type Counters = {
  readonly metrics: readonly Metrics[];
  readonly flushes: number;
};

async function countersOf(target: Target): Promise<Counters> {
  return {
    metrics: await target.metrics(),
    flushes: flushesOf(target.directory),
  };
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
