/**
 * The level of the cluster according to this node's log, which may be ahead of the applied state.
 * The node greets others with it, and writes files of it.
 *
 * Invariant N9: an entry that raises the level is stored and sent only after older nodes have been
 * disconnected, and the data directory is closed to older versions. So these never meet data that
 * they cannot read.
 */

import type { Levels } from "../base/mod.ts";
import { type KvState, levelSetBy } from "../kv/mod.ts";
import { type Entry, HISTORY_LEVEL, termStartOf } from "../raft/mod.ts";

export class ClusterLevel implements Levels {
  /** The highest level that this node supports. */
  readonly max: number;
  #min: number;

  /** `entries` are those in the log that `state` does not include yet. */
  constructor(max: number, state: KvState, entries: readonly Entry[]) {
    this.max = max;
    this.#min = state.level;
    this.#raiseBy(entries);
  }

  get min(): number {
    return this.#min;
  }

  /** Returns whether `entries` raise the level. */
  appended(entries: readonly Entry[]): boolean {
    // Saves time once the cluster is upgraded.
    return this.#min < this.max && this.#raiseBy(entries);
  }

  #raiseBy(entries: readonly Entry[]): boolean {
    let level = 0;
    for (const entry of entries) level = Math.max(level, levelOfEntry(entry));
    return this.raise(level);
  }

  /** Returns whether `level` is higher than before. */
  raise(level: number): boolean {
    if (level <= this.#min) return false;
    this.#min = level;
    return true;
  }
}

/** The level to which an entry raises the cluster, or that it needs; 0 if there is none. */
export function levelOfEntry(entry: Entry): number {
  if (entry.kind === "command") return levelSetBy(entry.payload);
  return termStartOf(entry) === undefined ? 0 : HISTORY_LEVEL;
}

/** Why a node cannot use data of a level, and what to do. Null if it can. */
export function checkLevelSupported({ min, max }: Levels): string | null {
  if (min <= max) return null;
  return `the data has level ${min}, but this version of Keva supports only levels up to ${max}: ` +
    "use the version that wrote it, or a newer one";
}
