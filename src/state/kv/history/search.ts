/**
 * Lists the changes of a key or a range, the newest first. A change names the revision of the item
 * that it has replaced, so the versions of one key are found without reading the blocks between
 * them. Elsewhere the index tells which runs of blocks have none of the keys.
 */

import { limits, successor } from "../../../base/mod.ts";
import type { KeyOrRange, Revision, StoredItem } from "../types.ts";
import { type Cursor, endOf, isAfter, type StoredChange } from "./change_block.ts";
import type { History } from "./history.ts";
import { skipQuietRuns } from "./index/query.ts";
import { finish } from "./steps.ts";
import { type Job, splitAuthor } from "./jobs.ts";

type State = {
  readonly history: History;
  readonly now: Cursor;
  find(key: Uint8Array): StoredItem | undefined;
};

export type ChangeSearch = {
  readonly keys: KeyOrRange;
  /** The search begins with this change, or the one before it. By default with the newest. */
  readonly from?: Cursor | undefined;
  /** The changes of this revision and of earlier ones are left out. */
  readonly since: Revision;
  /** Returns false if it has no room for the change, which ends the search. */
  readonly visit: (change: StoredChange) => boolean;
  readonly pause: () => Promise<void>;
};

/** The search pauses after this much of the history. */
const TURN_BYTES = 512 * 1024;

/** Returns the `from` with which to go on, or null at the end of the history. */
export async function searchChanges(
  state: State,
  { keys, from, since, visit, pause }: ChangeSearch,
): Promise<Cursor | null | "unreadable"> {
  const { history } = state;
  const isOne = keys instanceof Uint8Array;
  const present = isOne && from === undefined ? state.find(keys) : undefined;
  let cursor = present ? endOf(present.revision) : from ?? state.now;
  const range = isOne ? { start: keys, end: successor(keys) } : keys;
  const isLeft = () => cursor.revision > Math.max(since, history.floor);
  for (let [bytes, pausedAtBytes] = [0, 0]; isLeft();) {
    if (bytes >= limits.historySearchBytesMax) return cursor;
    if (bytes - pausedAtBytes >= TURN_BYTES) {
      pausedAtBytes = bytes;
      await pause();
      continue;
    }
    const found = await history.blockWith(cursor);
    if (found === null) return isLeft() ? "unreadable" : null;
    const { block, start } = found;
    bytes += block.sizeBytes;
    let next: Cursor | undefined;
    for (let at = block.firstAfter(cursor) - 1; at >= 0; at--) {
      if (!(isOne ? block.isOf(at, keys) : block.isIn(at, keys))) continue;
      const change = block.change(at);
      const { revision, position, previous } = change;
      if (revision <= Math.max(since, history.floor)) return null;
      if (!visit(change)) return { revision, position };
      const earlier = isOne && previous ? endOf(previous.revision) : start;
      next = isAfter(start, earlier) ? earlier : start;
    }
    cursor = next ?? await finish(skipQuietRuns(history.index, start, { range, backwards: true }));
  }
  return null;
}

/**
 * The last revision at which `key` still had its item of `revision`, which may be from before the
 * history. Undefined if the key had no item then, or if the history no longer has that item.
 */
export async function lastRevisionOfItem(
  state: State,
  { key, revision, pause }: Pick<ChangeSearch, "pause"> & {
    readonly key: Uint8Array;
    readonly revision: Revision;
  },
): Promise<Revision | undefined> {
  const isWanted = (item?: StoredItem | null) => (item?.revision ?? Infinity) <= revision;
  if (isWanted(state.find(key))) return state.now.revision;
  let last: Revision | undefined;
  const visit = (change: StoredChange) => {
    if (isWanted(change.previous)) last = change.revision - 1;
    return last === undefined;
  };
  await searchAll(state, { keys: key, since: revision, visit, pause });
  return last;
}

/** What the last consecutive changes of a key by one job have replaced and left. */
export type JobEffect = {
  readonly before: StoredItem | null;
  readonly after: StoredItem | null;
  readonly isFollowed: boolean;
};

/** For a key that others have changed too. Undefined if `job` has not, and null after a failure. */
export async function effectOfJob(
  state: State,
  { key, job, until, ...search }: Pick<ChangeSearch, "since" | "pause"> & {
    readonly key: Uint8Array;
    readonly job: Job;
    readonly until: Revision;
  },
): Promise<JobEffect | undefined | null> {
  let effect: JobEffect | undefined;
  let isFollowed = false;
  const own = (item: StoredItem | null) => item && { ...item, key };
  const visit = ({ author, item, previous }: StoredChange) => {
    if (splitAuthor(author).job !== job) return isFollowed = effect === undefined;
    effect = { after: own(item), isFollowed, ...effect, before: own(previous) };
    return true;
  };
  const isRead = await searchAll(state, { ...search, keys: key, from: endOf(until), visit });
  return isRead && search.since >= state.history.floor ? effect : null;
}

/** Whether the last change of the item's key was the end of that item's lifetime or lease. */
export async function hasLapsed(
  state: State,
  { key, revision }: StoredItem,
  pause: ChangeSearch["pause"],
): Promise<boolean> {
  let last: StoredChange | undefined;
  const visit = (change: StoredChange) => {
    last = change;
    return false;
  };
  await searchAll(state, { keys: key, since: revision, visit, pause });
  return last?.cause !== undefined && last.previous?.revision === revision;
}

/** Searches until `visit` returns false or no change is left. False if the history is unreadable. */
async function searchAll(state: State, search: ChangeSearch): Promise<boolean> {
  let goesOn = true;
  const visit = (change: StoredChange) => goesOn = search.visit(change);
  for (let { from } = search;; await search.pause()) {
    const next = await searchChanges(state, { ...search, from, visit });
    if (next === "unreadable") return false;
    if (next === null || !goesOn) return true;
    from = next;
  }
}
