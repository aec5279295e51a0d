/** Measures latency, memory and the duration of a restart for different numbers of keys. */

import type { Goal, Series } from "../comparison.ts";
import { fill } from "../measure.ts";
import type { Shape, Target } from "../target.ts";
import { usageOf } from "../usage.ts";
import { BATCH_KEYS, VALUE_BYTES, type Workload } from "../workload.ts";
import {
  type Experiment,
  onEach,
  p99sOf,
  pacedWrites,
  pause,
  seriesOf,
  type Stage,
} from "./experiment.ts";
import { restarts } from "./restart.ts";

/** Time for replication to the last node, and for garbage collection. */
const REST_MS = 10_000;
const PER_SECOND = 1_000;
const CLIENTS = 128;
const BYTES_PER_KEY: Goal = { of: "ratio", relation: "≤", bound: 1 };

export const million: Experiment = growth("a million keys", [1_000, 100_000, 1_000_000], {});
/** Without batches, filling would take too long. */
export const tenMillion: Experiment = growth("ten million keys", [1_000_000, 10_000_000], {
  alone: true,
  isGrpc: true,
  batched: true,
});

/** Measurements with a number of keys: memory of each node, and times of each round. */
type Size = {
  readonly anonymousBytes: readonly number[];
  readonly writes: readonly number[];
  readonly reads: readonly number[];
  readonly restartMs: readonly number[];
};

/** The memory for each key is the difference between the last and the first of the sizes. */
function growth(name: string, nominal: readonly number[], shape: Shape): Experiment {
  return {
    name,
    run: async (stage) => {
      const counts = nominal.map((keys) => Math.ceil(keys * stage.scale / BATCH_KEYS) * BATCH_KEYS);
      const grown = await onEach(stage, async (target) => {
        const sizes: Size[] = [];
        for (const keys of counts) sizes.push(await grow(target, { keys, shape }, stage));
        return sizes;
      }, shape);
      const added = counts.at(-1)! - counts[0]!;
      const title = (keys: number) => `${count(keys)}${shape.alone ? ", one node" : ""}`;
      return [
        ...counts.flatMap((keys, at): Series[] => {
          const row = (what: string, figure: (size: Size) => readonly number[]) =>
            seriesOf(`${title(keys)}: ${what}`, null, grown, (sizes) => figure(sizes[at]!));
          const paced = `at ${PER_SECOND.toLocaleString("en")}/s, p99 ms`;
          return [
            row(`writes ${paced}`, ({ writes }) => writes),
            row(`reads ${paced}`, ({ reads }) => reads),
            row("restart, ms", ({ restartMs }) => restartMs),
            row("RSS MiB without file pages", (size) => size.anonymousBytes.map(inMib)),
          ];
        }),
        seriesOf(
          `${title(counts.at(-1)!)}: bytes of memory for each key`,
          BYTES_PER_KEY,
          grown,
          (sizes) =>
            sizes.at(-1)!.anonymousBytes
              .map((bytes, node) => (bytes - sizes[0]!.anonymousBytes[node]!) / added),
        ),
      ];
    },
  };
}

async function grow(
  target: Target,
  { keys, shape: { batched } }: { keys: number; shape: Shape },
  stage: Stage,
): Promise<Size> {
  const data = { keys, valueBytes: VALUE_BYTES };
  await fill(target, { ...data, ...batched && { batched } });
  await pause(REST_MS * stage.scale);
  const anonymousBytes = target.nodes.map(({ pid }) => usageOf(pid).anonymousBytes);
  const writes: Workload = { ...pacedWrites(PER_SECOND, CLIENTS), data };
  const mib = anonymousBytes.map(inMib).map(Math.round);
  stage.say(`${target.name}: ${count(keys)} in ${mib.join(", ")} MiB of each node's memory`);
  return {
    anonymousBytes,
    writes: await p99sOf(target, writes, stage.rounds),
    reads: await p99sOf(target, { ...writes, readShare: 1 }, stage.rounds),
    restartMs: await restarts(target, stage),
  };
}

function inMib(bytes: number): number {
  return bytes / 1024 ** 2;
}

function count(keys: number): string {
  return `${keys.toLocaleString("en")} keys`;
}
