/** Measures a round of a workload on a target, including CPU time and memory. */

import type { Target } from "./target.ts";
import { cpuSecondsOf, type Usage, usageOf } from "./usage.ts";
import type { Data, Workload } from "./workload.ts";

const FILL_CLIENTS = 64;
const IDLE_STEP_MS = 250;
const IDLE_MS_MAX = 10_000;
/** The part of one core that all nodes together take at most when they are idle. */
const BUSY_SHARE = 0.3;

export type NodeSample = {
  readonly name: string;
  readonly leads: boolean;
  readonly cpuSeconds: number;
  readonly mainCpuSeconds: number;
  readonly rssBytes: number;
  readonly anonymousBytes: number;
};

export type Round = {
  readonly workload: Workload;
  readonly warmupMs: number;
  readonly measureMs: number;
};

export type Sample = {
  readonly target: string;
  readonly workload: Workload;
  readonly operations: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly errors: Readonly<Record<string, number>>;
  readonly nodes: readonly NodeSample[];
  /** The CPU time of all nodes. */
  readonly cpuSecondsPer1000: number;
  readonly generatorCpuSecondsPer1000: number;
  /** The share of a core that the load generator used. Near 1, the generator is the limit. */
  readonly generatorBusy: number;
};

/** Writes every key, so that each read finds a value. */
export async function fill(
  target: Target,
  data: Data,
  clients = FILL_CLIENTS,
): Promise<void> {
  const { errors } = await target.load({ kind: "fill", data, clients }, () => {});
  const faults = Object.entries(errors).map(([fault, count]) => `${count} times ${fault}`);
  if (faults.length > 0) {
    throw new Error(`${target.name} could not be filled: ${faults.join(", ")}`);
  }
}

export async function measure(target: Target, round: Round): Promise<Sample> {
  const [{ nodes }, generatorPid] = [target, target.generatorPid(round.workload)];
  const leader = await target.leader();
  const edges: { nodes: Usage[]; generator: Usage }[] = [];
  const exact = (pid: number): Usage => ({ ...usageOf(pid), cpuSeconds: cpuSecondsOf(pid) });
  const load = await target.load(
    { kind: "round", ...round },
    () => edges.push({ nodes: nodes.map(({ pid }) => exact(pid)), generator: exact(generatorPid) }),
  );
  const [begin, end] = edges;
  if (begin === undefined || end === undefined) {
    throw new Error("the load generator did not report the beginning and end of a round");
  }
  const samples = nodes.map(({ name }, i) => ({
    name,
    leads: name === leader,
    cpuSeconds: (end.nodes[i] as Usage).cpuSeconds - (begin.nodes[i] as Usage).cpuSeconds,
    mainCpuSeconds: (end.nodes[i] as Usage).mainCpuSeconds -
      (begin.nodes[i] as Usage).mainCpuSeconds,
    rssBytes: (end.nodes[i] as Usage).rssBytes,
    anonymousBytes: (end.nodes[i] as Usage).anonymousBytes,
  }));
  const nodesCpu = samples.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0);
  const generatorCpu = end.generator.cpuSeconds - begin.generator.cpuSeconds;
  const { operations, elapsedMs, p50Ms, p99Ms, errors } = load;
  return {
    target: target.name,
    workload: round.workload,
    operations,
    perSecond: operations / elapsedMs * 1000,
    p50Ms,
    p99Ms,
    errors,
    nodes: samples,
    cpuSecondsPer1000: nodesCpu / operations * 1000,
    generatorCpuSecondsPer1000: generatorCpu / operations * 1000,
    generatorBusy: generatorCpu / elapsedMs * 1000,
  };
}

/** Reverses the order in every second round, so that no target always follows the same one. */
export function inTurn<T>(targets: readonly T[], round: number): readonly T[] {
  return round % 2 === 1 ? targets.toReversed() : targets;
}

/**
 * Waits while nodes are busy without requests. After many writes they may take snapshots for seconds,
 * which would slow down the next target only.
 */
export async function untilIdle(targets: readonly Target[]): Promise<void> {
  const pids = targets.flatMap(({ nodes }) => nodes.map(({ pid }) => pid));
  const cpuSeconds = () => pids.reduce((sum, pid) => sum + usageOf(pid).cpuSeconds, 0);
  let before = cpuSeconds();
  for (let waitedMs = 0; waitedMs < IDLE_MS_MAX; waitedMs += IDLE_STEP_MS) {
    await new Promise((resolve) => setTimeout(resolve, IDLE_STEP_MS));
    const now = cpuSeconds();
    if (now - before < BUSY_SHARE * IDLE_STEP_MS / 1000) return;
    before = now;
  }
}
