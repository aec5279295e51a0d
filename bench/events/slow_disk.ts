/** Measures reads of cached values while a client scans other values on a slow disk. */

import { scan } from "../../tests/e2e/support/slow_reads.ts";
import type { Goal } from "../comparison.ts";
import { fill } from "../measure.ts";
import { growthOf } from "../metrics.ts";
import type { Shape, Target } from "../target.ts";
import type { Data, Workload } from "../workload.ts";
import { type Experiment, pacedWrites, type Stage } from "./experiment.ts";

/** Eight times the cache, so that a scan finds nothing in it. */
const DATA: Data = { keys: 16_384, valueBytes: 4096 };
const SHAPE: Shape = { hasSlowReads: true, settings: `storage.cache_bytes = ${8 * 1024 ** 2}\n` };
const CACHED: Workload = { ...pacedWrites(500, 64), data: { ...DATA, keys: 50 }, readShare: 1 };
const ROUND_MS = 8_000;

const atMost = (bound: number): Goal => ({ of: "keva", relation: "≤", bound });
const GOALS = {
  "cached reads without a scan, p99 ms": null,
  "cached reads during scans, p99 ms": atMost(50),
  "failed reads": atMost(0),
  "elections": atMost(0),
  "values scanned on each node, per s": null,
};

type Round = Readonly<Record<keyof typeof GOALS, number>>;

export const slowDisk: Experiment = {
  name: "slow disk",
  run: async (stage) => {
    if (!stage.targets.includes("keva")) return [];
    const rounds = await stage.with("keva", async (target) => {
      await fill(target, DATA);
      const rounds: Round[] = [];
      while (rounds.length < stage.rounds) rounds.push(await measure(target, stage));
      return rounds;
    }, SHAPE);
    return Object.entries(GOALS).map(([what, goal]) => ({
      name: `10 ms for each read from the disk: ${what}`,
      goal,
      values: { keva: rounds.map((round) => round[what as keyof Round]) },
    }));
  },
};

async function measure(target: Target, { scale }: Stage): Promise<Round> {
  const read = (measureMs: number) =>
    target.load({ kind: "round", workload: CACHED, warmupMs: 2_000, measureMs }, () => {});
  const before = await target.metrics();
  const quiet = await read(ROUND_MS * scale / 2);
  const startedAt = performance.now();
  let [isOver, scanned] = [false, 0];
  const [busy] = await Promise.all([
    read(ROUND_MS * scale).finally(() => isOver = true),
    ...target.ports.map(async (port) => {
      while (!isOver) {
        for await (const items of scan(port)) {
          scanned += items.length;
          if (isOver) break;
        }
      }
    }),
  ]);
  const seconds = (performance.now() - startedAt) / 1000;
  const errors = [quiet, busy].flatMap(({ errors }) => Object.values(errors));
  return {
    "cached reads without a scan, p99 ms": quiet.p99Ms,
    "cached reads during scans, p99 ms": busy.p99Ms,
    "failed reads": errors.reduce((sum, count) => sum + count, 0),
    "elections": Math.max(...growthOf("keva_raft_term", before, await target.metrics())),
    "values scanned on each node, per s": scanned / target.ports.length / seconds,
  };
}
