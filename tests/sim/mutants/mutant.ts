/**
 * A mutant: the product with one mistake, which is made by one replacement in one file.
 */

import type { FaultKind, Scenario, Swarm } from "../swarm.ts";

export type Harness = "sim" | "replicas" | "crash" | "core";

export type Mutant = {
  readonly name: string;
  /** The mistake, in one sentence. */
  readonly story: string;
  /** Path from the root of the project. */
  readonly file: string;
  /** Must occur exactly once in `file`. */
  readonly find: string;
  readonly replace: string;
  /**
   * What must find it: the simulator, its part for replicas, the crash explorer, the core explorer,
   * or a test file. For a file in `tests/e2e`, the program is built with the mistake.
   */
  readonly net: Harness | `tests/${string}_test.ts`;
  /** For the simulator: only seeds with this scenario run. Default: `mixed`. */
  readonly scenario?: Scenario;
  /** For a test file: only the tests whose names contain this text run. Default: all. */
  readonly only?: string;
  /** For a test file: the mistake shows only on the oldest supported Deno. */
  readonly needsOldestDeno?: true;
  /** The failure that the mistake must cause. Any other failure does not count. */
  readonly expects: RegExp;
  /** For a mistake that needs certain features or faults: the seeds to try. Default: all. */
  readonly suits?: (swarm: Swarm) => boolean;
  /** Whether it needs seeds that take long: with small disks, scheduled backups or many nodes. */
  readonly needsLongSeeds?: true;
};

/** Whether the search for `mutant` tries the seed with these options. */
export function isTried(mutant: Mutant, swarm: Swarm): boolean {
  const { net, scenario = "mixed", suits = () => true, needsLongSeeds = false } = mutant;
  const isShort = swarm.nodes === 3 && !swarm.hasSmallDisks && swarm.backupEveryMs === 0;
  return net !== "sim" ||
    (swarm.scenario === scenario && (isShort || needsLongSeeds) && suits(swarm));
}

/** Whether a seed has these faults, and so few others that each of them happens several times. */
export function hasFaults(swarm: Swarm, ...wanted: FaultKind[]): boolean {
  const { faults, safetyMs, faultEveryMs } = swarm;
  return wanted.every((fault) => faults.includes(fault)) &&
    safetyMs / faultEveryMs >= 4 * faults.length;
}

/**
 * The first message of a run. Without it, the mutant could not be loaded, which does not count as
 * found.
 */
export const LOADED = "loaded";

/** These errors show that the replacement does not fit the sources, not that a check works. */
const BROKEN_PROGRAM = /\b(TypeError|ReferenceError)\b/;

/** Whether `failure` shows that a check has found the mistake of `mutant`. */
export function isFound({ expects }: Pick<Mutant, "expects">, failure: string): boolean {
  return !BROKEN_PROGRAM.test(failure) && expects.test(failure);
}
