/**
 * The format level: one version number for commands in the log, snapshot data, files and messages
 * between nodes. A cluster has one level, and its nodes write nothing of a higher one. So older
 * nodes can take part until the level is raised, after the last node was upgraded.
 */

/** The format levels that this version reads and writes. `CONTRIBUTING.md` says how to add one. */
export const LEVELS: Levels = { min: 1, max: 4 };

export type Levels = { readonly min: number; readonly max: number };
