/**
 * Runs the seeds that it receives, one at a time.
 */

import { reachedCounts } from "../../src/base/states.ts";
import { runReplicas } from "./replicas/run.ts";
import { NO_WORK, reachedSince, runSeed, type Verdict } from "./run.ts";

export type Job = {
  readonly seed: number;
  /** Whether the seed is one of the clusters that form themselves. */
  readonly isReplicas: boolean;
};
export type Done = Omit<Verdict, "swarm" | "hash" | "trace"> & { readonly seed: number };

declare const self: DedicatedWorkerGlobalScope;
interface DedicatedWorkerGlobalScope {
  onmessage: ((event: MessageEvent<Job>) => void) | null;
  postMessage(done: Done): void;
}

self.onmessage = async ({ data: { seed, isReplicas } }) => {
  if (!isReplicas) return self.postMessage({ ...await runSeed(seed, { traceLinesMax: 1 }), seed });
  const before = new Map(reachedCounts());
  const failure = await runReplicas(seed);
  self.postMessage({ ...NO_WORK, seed, failure, reached: reachedSince(before) });
};
