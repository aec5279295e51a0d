/** Measures the replacement of a lost node, and what new nodes cost the clients. */

import type { Goal, Series } from "../comparison.ts";
import { fill } from "../measure.ts";
import type { MemberCommands, Target } from "../target.ts";
import {
  type Experiment,
  onEach,
  pacedWrites,
  pause,
  seriesOf,
  type Stage,
  USUAL,
} from "./experiment.ts";

const ROUNDS = 3;
/**
 * etcd refuses changes until its members have been connected for five seconds. Keva refuses to
 * replace a new member before that has announced its version.
 */
export const CONNECTED_MS = 6_000;
const TWICE: Goal = { of: "keva", relation: "≤", bound: 2 };
const MOMENTS = ["after the loss", "before the new node starts", "at the end"];

type Replacement = {
  readonly commands: number;
  readonly ms: number;
  /** At each of the moments. */
  readonly voters: readonly number[];
  readonly tolerated: readonly number[];
};

export const replacement: Experiment = {
  name: "node replaced",
  run: async (stage) => {
    const seen = await onEach(stage, async (target) => {
      await fill(target, USUAL);
      const rounds: Replacement[] = [];
      for (let round = 0; round < ROUNDS; round++) rounds.push(await replaceOne(target));
      return rounds;
    });
    const row = (name: string, figure: (one: Replacement) => number | undefined) =>
      seriesOf(name, null, seen, (rounds) => rounds.map((one) => figure(one) ?? NaN));
    return [
      row("node replaced: commands", ({ commands }) => commands),
      row("node replaced, 100,000 keys: ms", ({ ms }) => ms),
      ...MOMENTS.flatMap((moment, at) => [
        row(`voters ${moment}`, ({ voters }) => voters[at]),
        row(`further failures tolerated ${moment}`, ({ tolerated }) => tolerated[at]),
      ]),
    ];
  },
};

async function replaceOne(target: Target): Promise<Replacement> {
  await pause(CONNECTED_MS);
  const members = target.members as MemberCommands;
  const leader = await target.leader();
  const { name } = target.nodes.find(({ name }) => name !== leader)!;
  const [voters, tolerated]: [number[], number[]] = [[], []];
  const look = async (up: number) => {
    const count = await members.voters(leader);
    voters.push(count);
    tolerated.push(Math.min(up, count) - (Math.floor(count / 2) + 1));
  };
  await target.kill(name);
  await look(2);
  const startedAt = performance.now();
  const { commands, start } = await members.replace(name, leader);
  await look(2);
  await start();
  const ms = performance.now() - startedAt;
  await look(3);
  return { commands: commands + 1, ms, voters, tolerated };
}

const WRITES = pacedWrites(500, 128);
const BEFORE_MS = 5_000;
const FIRST_JOIN_MS = 2_500;

/**
 * A new node normally starts on a machine of its own. Here it takes CPU time from the cluster, unless
 * it has idle priority. Only root can give it the normal priority afterwards.
 */
export const joins: Experiment = {
  name: "nodes join",
  run: async (stage) => [
    ...await growToFive(stage, "normal"),
    ...(Deno.uid() === 0 ? await growToFive(stage, "idle") : []),
  ],
};

function growToFive(stage: Stage, priority: "normal" | "idle"): Promise<Series[]> {
  return stage.with("keva", async (target) => {
    await fill(target, USUAL);
    const rounds: { before: number; during: number; ms: number }[] = [];
    let lastMs = FIRST_JOIN_MS;
    for (const name of ["n2", "n3", "n4", "n5"]) {
      await pause(CONNECTED_MS);
      const before = await p99Ms(target, BEFORE_MS);
      // The load generator needs the duration in advance, so it gets that of the last join.
      const during = await p99Ms(target, lastMs, async () => {
        const startedAt = performance.now();
        await target.members?.add?.(name, priority);
        lastMs = performance.now() - startedAt;
      });
      stage.say(`${name}: p99 ${before.toFixed(1)} ms before, ${during.toFixed(1)} ms during`);
      rounds.push({ before, during, ms: lastMs });
    }
    const row = (name: string, goal: Goal | null, figure: (one: typeof rounds[0]) => number) =>
      seriesOf(
        `join at ${priority} priority, ${name}`,
        goal,
        { keva: rounds },
        (all) => all.map(figure),
      );
    return [
      row("100,000 keys: ms", null, ({ ms }) => ms),
      row("500 writes/s: p99 ms before", null, ({ before }) => before),
      row(
        "500 writes/s: p99 during to before",
        TWICE,
        ({ before, during }) => during / before,
      ),
    ];
  }, { alone: true });
}

async function p99Ms(
  target: Target,
  measureMs: number,
  work?: () => Promise<void>,
): Promise<number> {
  let working: Promise<void> | undefined;
  const job = { kind: "round", workload: WRITES, warmupMs: 1_000, measureMs } as const;
  const { p99Ms, errors } = await target.load(job, (edge) => {
    if (edge === "begin") working = work?.();
  });
  await working;
  if (Object.keys(errors).length > 0) throw new Error(`writes failed: ${JSON.stringify(errors)}`);
  return p99Ms;
}
