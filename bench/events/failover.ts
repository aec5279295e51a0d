/** Measures how long writes are interrupted when the leader is lost. */

import { atMost } from "../comparison.ts";
import { fill } from "../measure.ts";
import type { LoadJob, Target } from "../target.ts";
import { VALUE_BYTES } from "../workload.ts";
import { type Experiment, pacedWrites, pause, Results, turnsOf } from "./experiment.ts";

/**
 * Enough clients to send new requests for several seconds while others wait for an answer. Otherwise
 * the result would be the timeout of a request, not the duration of the election.
 */
const WRITES = pacedWrites(200, 900);
const ROUND: LoadJob = { kind: "round", workload: WRITES, warmupMs: 1_000, measureMs: 7_000 };
const LOST_AFTER_MS = 500;

/** The kernel closes the connections of a killed process. A frozen one is silent, like a lost machine. */
const LOSSES = [
  { name: "leader killed", row: "leader killed -9", signal: "SIGKILL", goal: atMost(0.5) },
  { name: "leader frozen", row: "leader frozen", signal: "SIGSTOP", goal: null },
] as const;

export const FAILOVERS: readonly Experiment[] = LOSSES.map(({ name, row, signal, goal }) => ({
  name,
  run: (stage) =>
    stage.withAll(stage.targets, async (targets) => {
      const results = new Results();
      for (const target of targets) await fill(target, { keys: 1_000, valueBytes: VALUE_BYTES });
      for (const target of turnsOf(targets, stage.rounds)) {
        const value = await gapMs(target, signal);
        stage.say(`${target.name}: no write for ${Math.round(value)} ms`);
        results.add(target, { name: `longest gap of writes, ${row}: ms`, value, goal });
      }
      return results.series;
    }),
}));

async function gapMs(target: Target, signal: Deno.Signal): Promise<number> {
  const lose = async () => {
    await pause(LOST_AFTER_MS);
    const leader = await target.leader();
    Deno.kill(target.nodes.find(({ name }) => name === leader)!.pid, signal);
    return leader;
  };
  const edges = { begin: Promise.withResolvers<void>(), end: Promise.withResolvers<void>() };
  const [{ longestGapMs }] = await Promise.all([
    target.load(ROUND, (edge) => edges[edge].resolve()),
    edges.begin.promise.then(lose).then(async (leader) => {
      await edges.end.promise;
      // The clients of a frozen node would wait for ever.
      await target.kill(leader);
    }),
  ]);
  await target.start();
  return longestGapMs;
}
