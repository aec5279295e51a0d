/**
 * Goes through the value files of a state in the background, a piece at a time: to clean a file,
 * and to find damage before a client does. The store repairs the damage that a read meets.
 */

import { limits } from "../base/mod.ts";
import type { ReadPurpose, Unreadable } from "../values/mod.ts";
import { ChangeBlock } from "./history/change_block.ts";
import type { KvState } from "./store.ts";
import type { StoredItem } from "./types.ts";

/** Awaited before each piece. Returning false ends the work. */
type Pause = () => Promise<boolean>;

/** What stayed unreadable: the first such value, null if none, undefined if the work was ended. */
type Finding = Unreadable | null | undefined;

const PIECE_ITEMS_MAX = 512;

/** Moves the live values of `file` to the newest file. */
export function cleanFile(state: KvState, file: number, pause: Pause): Promise<Finding> {
  const use = (stored: StoredItem, value: Uint8Array) => state.moveValue(stored, value);
  return readLiveValues(state, file, { purpose: "bulk", pause, use });
}

export function checkFile(state: KvState, file: number, pause: Pause): Promise<Finding> {
  return readLiveValues(state, file, { purpose: "check", pause, use: () => {} });
}

/** Checks the blocks of the history and their values. It ends after what cannot be repaired. */
export async function checkHistory({ history, values }: KvState, pause: Pause): Promise<void> {
  for (const stored of [...history.blocks]) {
    if (stored.revision <= history.floor) continue;
    if (!await pause()) return;
    const read = await values.readAll([stored], "check");
    if (!read.ok) {
      history.lose(read.error, stored.revision);
      continue;
    }
    const block = new ChangeBlock(read.value[0]);
    for (let at = 0; at < block.length;) {
      if (!await pause()) return;
      const piece: StoredItem[] = [];
      const changedAt: number[] = [];
      for (let bytes = 0; at < block.length && !isFull(piece.length, bytes); at++) {
        const { revision, item, previous } = block.change(at);
        for (const one of revision > history.floor ? [item, previous] : []) {
          if (one === null) continue;
          piece.push(one);
          changedAt.push(revision);
          bytes += one.length;
        }
      }
      for (const [i, outcome] of (await values.readEach(piece, "check")).entries()) {
        if (!(outcome instanceof Uint8Array)) history.lose(outcome, changedAt[i] as number);
      }
    }
  }
}

async function readLiveValues(
  state: KvState,
  file: number,
  { purpose, pause, use }: {
    readonly purpose: ReadPurpose;
    readonly pause: Pause;
    readonly use: (stored: StoredItem, value: Uint8Array) => void;
  },
): Promise<Finding> {
  const items = state.itemsIn(file);
  let unreadable: Unreadable | null = null;
  for (let isDone = false; !isDone;) {
    if (!await pause()) return undefined;
    const piece: StoredItem[] = [];
    for (let bytes = 0; !isFull(piece.length, bytes);) {
      const { done = false, value: stored } = items.next();
      isDone = done;
      if (done || stored === null) break;
      piece.push(stored);
      bytes += stored.length;
    }
    const outcomes = await state.values.readEach(piece, purpose);
    if (state.isClosed) return undefined;
    for (const [at, outcome] of outcomes.entries()) {
      if (outcome instanceof Uint8Array) use(piece[at] as StoredItem, outcome);
      else unreadable ??= outcome;
    }
  }
  return unreadable;
}

function isFull(count: number, bytes: number): boolean {
  return count >= PIECE_ITEMS_MAX || bytes >= limits.turnBytesMax;
}
