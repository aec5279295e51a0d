/** Measures a modest client beside another caller that floods all nodes through etcd's API. */

import type { Goal } from "../comparison.ts";
import { number } from "../figures.ts";
import { LoadProcess } from "../load/process.ts";
import { fill, untilIdle } from "../measure.ts";
import type { Load, Target } from "../target.ts";
import { VALUE_BYTES, type Workload } from "../workload.ts";
import { type Experiment, onEach, pause, seriesOf, type Stage } from "./experiment.ts";

const GENERATOR = new URL("../floods/grpc.ts", import.meta.url).href;
const ROUNDS = 3;
const ROUND_MS = 5_000;
const WARMUP_MS = 500;
const NONE: Goal = { of: "keva", relation: "≤", bound: 0 };
const A_THIRD: Goal = { of: "ratio", relation: "≤", bound: 0.333 };

/** It has a client for each request of a round, so that none waits for an earlier answer. */
const MODEST: Workload = {
  data: { keys: 1_000, valueBytes: VALUE_BYTES },
  readShare: 0.5,
  clients: 600,
  hot: false,
  perSecond: 100,
};
const WRITES: Workload = {
  data: { keys: 4_000, valueBytes: VALUE_BYTES },
  readShare: 0,
  clients: 256,
  hot: false,
  perSecond: null,
};
const FLOODS: Readonly<Record<string, Workload | null>> = {
  "alone": null,
  "beside writes": WRITES,
  "beside large ranges": { ...WRITES, readShare: 1 },
  "beside watches": { ...WRITES, grpc: "watch" },
};

type Round = { readonly modest: Load; readonly floodPerSecond: number };

export const besideFlood: Experiment = {
  name: "beside a flood",
  run: async (stage) => {
    const seen = await onEach(stage, (target) => measureAll(target, stage), { isGrpc: true });
    return Object.entries(FLOODS).flatMap(([name, flood]) => {
      const row = (what: string, goal: Goal | null, figures: (rounds: Round[]) => number[]) =>
        seriesOf(`100 requests/s ${name}: ${what}`, goal, seen, (all) => figures(all[name]!));
      return [
        // The rounds are added up, because their median could hide failures.
        row("failed", NONE, (rounds) => [
          rounds.flatMap(({ modest }) => Object.values(modest.errors)).reduce((a, b) => a + b, 0),
        ]),
        row("p50 ms", null, (rounds) => rounds.map(({ modest }) => modest.p50Ms)),
        row("p99 ms", flood && A_THIRD, (rounds) => rounds.map(({ modest }) => modest.p99Ms)),
        ...flood ? [row("flood per s", null, (all) => all.map((one) => one.floodPerSecond))] : [],
      ];
    });
  },
};

async function measureAll(target: Target, stage: Stage): Promise<Record<string, Round[]>> {
  const { ports } = target;
  const measureMs = ROUND_MS * stage.scale;
  const flooder = new LoadProcess(GENERATOR);
  const checked = (who: string, load: Load): Load => {
    const faults = Object.keys(load.errors);
    const text = `${target.name}, ${who}: ${JSON.stringify(load.errors)}`;
    if (faults.some((fault) => fault.startsWith("wrong"))) throw new Error(text);
    if (faults.length > 0) stage.say(text);
    return load;
  };
  const round = async (name: string, workload: Workload | null): Promise<Round> => {
    await untilIdle([target]);
    // Large ranges end in bunches, so the flood's rate needs all of its requests too.
    const all = { kind: "round", awaitsAll: true } as const;
    // The flood begins earlier and ends later than the requests of the modest client.
    const floodJob = { ...all, warmupMs: 0, measureMs: measureMs + 4 * WARMUP_MS };
    const modestJob = { ...all, workload: MODEST, warmupMs: WARMUP_MS, measureMs };
    const [flood, modest] = await Promise.all([
      workload && flooder.run({ job: { ...floodJob, workload }, ports }, () => {}),
      pause(2 * WARMUP_MS).then(() => target.load(modestJob, () => {})),
    ]);
    const { operations = 0, elapsedMs = 1 } = flood ? checked(`the flood ${name}`, flood) : {};
    return { modest: checked(name, modest), floodPerSecond: operations / elapsedMs * 1000 };
  };
  try {
    await fill(target, MODEST.data);
    const job = { kind: "fill", data: WRITES.data, clients: 64 } as const;
    checked("the flood's keys", await flooder.run({ job, ports }, () => {}));
    const rounds: Record<string, Round[]> = {};
    for (const [name, workload] of Object.entries(FLOODS)) {
      for (let at = 0; at < ROUNDS; at++) (rounds[name] ??= []).push(await round(name, workload));
      stage.say(
        `${target.name}, ${name}: p99 ${
          rounds[name]!.map((one) => number(one.modest.p99Ms)).join(", ")
        } ms`,
      );
    }
    return rounds;
  } finally {
    await flooder.stop();
  }
}
