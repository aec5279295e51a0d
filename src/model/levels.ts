/**
 * The format level: one version number for commands in the log, snapshot data, files and messages
 * between nodes. A cluster has one level, and its nodes write nothing of a higher one. So nodes of
 * the last release can take part until the level is raised, after the last node was upgraded.
 *
 * `storage/FORMAT.md` describes the bytes of all levels, and `CONTRIBUTING.md` how to add one.
 */

/** The levels at which a node runs: that of the last release, and the newest. */
export const LEVELS: Levels = { min: 4, max: 5 };

export type Levels = { readonly min: number; readonly max: number };

/** The level of an empty state. Levels from this one on are read, and converted by the node. */
export const FIRST_LEVEL = 1;

/** What waits for `keva upgrade finish`. An entry goes when `LEVELS.min` reaches its level. */
const FEATURES = {
  /** An empty policy allows nothing, and a name keeps its age when its credentials are renewed. */
  identities: 5,
  /** A put that names no content type keeps that of its key. */
  keptTypes: 5,
  /** A transaction may have `limits.transactionOperationsCeiling` checks and steps. */
  largeTransactions: 5,
  /** Leases and remembered requests are limited by the quota for keys, and so by the memory. */
  memoryBudget: 5,
  /** Nodes send notices, reports and codes of refusals. It depends on the level of both nodes. */
  typedMessages: 5,
};

export type Feature = keyof typeof FEATURES;

export function hasFeature({ level }: { readonly level: number }, feature: Feature): boolean {
  return level >= FEATURES[feature];
}
