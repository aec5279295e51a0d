/** Runs the scenario that a seed has drawn. The seed determines everything. */

import { reachedCounts } from "../../src/base/states.ts";
import { SeededRandom } from "../support/seeded_random.ts";
import { withLimits } from "../support/with_limits.ts";
import { NO_CHECKS, type Tally } from "./etcd/parts.ts";
import { runMixed } from "./mixed/run.ts";
import { World } from "./mixed/world.ts";
import { runRacingReads } from "./scenarios/racing_reads.ts";
import { runRestores } from "./scenarios/restores.ts";
import { runSplitBrains } from "./scenarios/split_brains.ts";
import { runUndo } from "./scenarios/undo.ts";
import { runSharing } from "./sharing/run.ts";
import { drawSwarm, type Scenario, type Swarm } from "./swarm.ts";
import { Trace } from "./trace.ts";
import { runWorstDay } from "./worst_day/day.ts";

/** What a run has done. Only the mixed scenario counts it. */
type Work = {
  readonly virtualMs: number;
  readonly events: number;
  readonly checks: number;
  readonly faults: number;
  /** How often a voter was added or removed. */
  readonly voterChanges: number;
  /** Expired items, counted on each node. */
  readonly expired: number;
  /** Operations that the linearizability check has included. The others had no effect. */
  readonly operations: number;
  /** How often each check of etcd's API has run. */
  readonly etcd: Tally;
};

export const NO_WORK: Work = {
  virtualMs: 0,
  events: 0,
  checks: 0,
  faults: 0,
  voterChanges: 0,
  expired: 0,
  operations: 0,
  etcd: NO_CHECKS,
};

export type Verdict = Work & {
  readonly swarm: Swarm;
  readonly failure: string | null;
  /** How often the run has reached each named state and rare branch of the product. */
  readonly reached: ReadonlyMap<string, number>;
  /** Equal for two runs of the same seed. */
  readonly hash: string;
  readonly trace: string;
};

/** `traceLinesMax` lines of the trace are kept, counted from its end. */
export async function runSeed(seed: number, { traceLinesMax = 300 } = {}): Promise<Verdict> {
  const swarm = drawSwarm(seed);
  const random = new SeededRandom(seed).fork();
  const before = new Map(reachedCounts());
  let world: World | undefined;
  const trace = new Trace(() => world?.cluster.clock.now() ?? 0, traceLinesMax);
  const scenarios: Record<Scenario, () => Promise<unknown>> = {
    mixed: () => runMixed(world = new World(swarm, trace)),
    undo: () => runUndo(random, trace),
    worstDay: () => runWorstDay({ swarm, random, trace }),
    restores: () => runRestores(random, trace),
    splitBrains: () => runSplitBrains(random, trace),
    sharing: () => runSharing(swarm, trace),
    racingReads: () => runRacingReads(seed),
  };
  let failure: string | null = null;
  const fail = (error: unknown) => {
    failure ??= error instanceof Error ? error.stack ?? error.message : String(error);
  };
  // An unhandled rejection in a node would end its process.
  const onUnhandled = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    (world?.wrong ?? fail)(event.reason);
  };
  addEventListener("unhandledrejection", onUnhandled);
  await withLimits(swarm.limits, async () => void await scenarios[swarm.scenario]()).catch(fail);
  removeEventListener("unhandledrejection", onUnhandled);
  const reached = reachedSince(before);
  const work = world === undefined ? NO_WORK : workOf(world);
  return { ...work, swarm, failure, reached, hash: trace.hash, trace: trace.text };
}

export function reachedSince(before: ReadonlyMap<string, number>): Map<string, number> {
  return new Map(
    Array.from(reachedCounts(), ([name, count]) => [name, count - (before.get(name) ?? 0)]),
  );
}

function workOf(world: World): Work {
  const { clock } = world.cluster;
  return {
    virtualMs: clock.now(),
    events: clock.events,
    checks: world.invariants.checks + world.audit.looks + world.valueFiles.looks,
    voterChanges: world.members.count,
    faults: world.nemesis.injected,
    expired: world.expiries.expired,
    operations:
      world.clients.recorder.history().filter(({ outcome }) => outcome.kind !== "none").length,
    etcd: world.etcd?.tally ?? NO_CHECKS,
  };
}
