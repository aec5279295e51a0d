/**
 * The level of the formats: one number for commands in the log, snapshot data, files and messages between
 * nodes. A cluster has one level, and its nodes write nothing of a higher one. So nodes of an older
 * version can take part until the cluster's level is raised, after the last node was upgraded.
 */

/** The levels that this version reads and writes. `CONTRIBUTING.md` says how to add one. */
export const LEVELS: Levels = { min: 1, max: 4 };

export type Levels = { readonly min: number; readonly max: number };
