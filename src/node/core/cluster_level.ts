/**
 * The cluster's format level (the version of the data that nodes may write) according to this
 * node's log. An entry raises it when appended, without waiting to be applied. The node announces
 * the level in handshakes, and writes its files in that format.
 *
 * Invariant N9: older versions of Keva never meet data that they cannot read. The node first
 * disconnects peers that do not support the new level, and marks its data directory so that older
 * versions refuse it. Only then does it store or send the entry that raises the level.
 */

import { LEVELS, type Levels } from "../../model/mod.ts";
import { formatLevelSetByCommand, type KvState } from "../../state/kv/mod.ts";
import { type Entry, termStartFromEntry } from "../../consensus/raft/mod.ts";

export class ClusterFormatLevel implements Levels {
  /** The highest format level that this node supports. */
  readonly max: number;
  #stored: number;

  /** The initial level is the highest one required by `state` or by the unapplied log `entries`. */
  constructor(max: number, state: KvState, entries: readonly Entry[]) {
    this.max = max;
    this.#stored = state.level;
    this.#raiseBy(entries);
  }

  /** The level that peers must support. */
  get min(): number {
    return Math.max(LEVELS.min, this.#stored);
  }

  /** The level of the data directory. An old one stays as it is until this node has a leader. */
  get stored(): number {
    return this.#stored;
  }

  /** Raises the format level if the new `entries` require it. Returns whether it rose. */
  appended(entries: readonly Entry[]): boolean {
    // The scan is skipped if the level is already the highest that this node supports.
    return this.#stored < this.max && this.#raiseBy(entries);
  }

  #raiseBy(entries: readonly Entry[]): boolean {
    let level = 0;
    for (const entry of entries) level = Math.max(level, formatLevelOfEntry(entry));
    return this.raise(level);
  }

  /** Raises the format level to at least `level`. Returns whether the level changed. */
  raise(level: number): boolean {
    if (level <= this.#stored) return false;
    this.#stored = level;
    return true;
  }
}

/** The format level that an entry sets or requires, or 0. Older levels have no ids of terms. */
export function formatLevelOfEntry(entry: Entry): number {
  if (entry.kind === "command") return formatLevelSetByCommand(entry.payload);
  return termStartFromEntry(entry) === undefined ? 0 : LEVELS.min;
}

/** An error message if the data's format level is too high for this version, or else null. */
export function checkFormatLevelSupported({ min, max }: Levels): string | null {
  if (min <= max) return null;
  return `the data has format version ${min}, but this version of Keva supports only those up to ${max}: ` +
    "use the version that wrote it, or a newer one";
}
