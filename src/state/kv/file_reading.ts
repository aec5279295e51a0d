/**
 * Goes through the value files of a state in the background, a piece at a time: to clean a file,
 * and to find damage before a client does. The store repairs the damage that a read meets.
 */

import { limits, partitionPoint } from "../../base/mod.ts";
import type { Place, ReadPurpose, Unreadable } from "../values/mod.ts";
import { ChangeBlock } from "./history/change_block.ts";
import type { KvState } from "./store.ts";
import type { StoredItem } from "./types.ts";

/** Awaited before each piece, with the size of the last one. Returning false ends the work. */
type Pause = (readBytes: number) => Promise<boolean>;

/** What stayed unreadable: the first such value, null if none, undefined if the work was ended. */
type Finding = Unreadable | null | undefined;

const PIECE_ITEMS_MAX = 512;
/** How many items a piece looks at, including those that it leaves out. */
const PIECE_SEEN_MAX = 8 * PIECE_ITEMS_MAX;
/** A value that needs a separate read counts as this many more bytes, so that a piece has few. */
const SCATTERED_READ_BYTES = 32 * 1024;

/** Moves the live values of `file` to the newest file. */
export function cleanFile(state: KvState, file: number, pause: Pause): Promise<Finding> {
  const use = (stored: StoredItem, value: Uint8Array) => state.moveValue(stored, value);
  return readLiveValues(state, file, { purpose: "bulk", pause, use });
}

export function checkFile(state: KvState, file: number, pause: Pause): Promise<Finding> {
  return readLiveValues(state, file, { purpose: "check", pause, use: () => {} });
}

/** Like {@link checkFile}, for the values that were written from revision `first` to `last`. */
export function checkWritten(
  state: KvState,
  file: number,
  { first, last, pause }: { readonly first: number; readonly last: number; readonly pause: Pause },
): Promise<Finding> {
  const isWanted = ({ revision }: StoredItem) => first <= revision && revision <= last;
  return readLiveValues(state, file, { purpose: "check", pause, isWanted, use: () => {} });
}

/**
 * Checks the blocks of the history and their values, or only the values in `file`. The history ends
 * after what is lost.
 */
export async function checkHistory(state: KvState, pause: Pause, file?: number): Promise<void> {
  const { history, values, files } = state;
  const sound = new FileRanges();
  const isWanted = (item: StoredItem | null): item is StoredItem =>
    item !== null && (file === undefined || item.file === file);
  let bytes = 0;
  const checkValues = async (block: ChangeBlock) => {
    for (let at = 0; at < block.length && await pause(bytes);) {
      at = Math.max(at, block.firstAfter({ revision: history.floor, position: Infinity }));
      if (at === block.length) return;
      const piece: { readonly item: StoredItem; readonly changedAt: number }[] = [];
      const first = block.revision(at);
      for (bytes = 0; at < block.length && !isFull(piece.length, bytes); at++) {
        const { revision: changedAt, item, previous } = block.change(at);
        if (isWanted(item) && piece.push({ item, changedAt })) bytes += item.length;
        // Most replaced values were checked with the change that wrote them.
        if (!isWanted(previous) || sound.has(previous)) continue;
        piece.push({ item: previous, changedAt });
        bytes += previous.length + (previous.revision < first ? SCATTERED_READ_BYTES : 0);
      }
      const outcomes = await values.readEach(piece.map(({ item }) => item), "check");
      for (const [i, { item, changedAt }] of piece.entries()) {
        const outcome = outcomes[i] as Uint8Array | Unreadable;
        if (!(outcome instanceof Uint8Array)) history.lose(outcome, changedAt);
        else if (item.revision === changedAt) sound.add(item);
      }
    }
  };
  const last = file === undefined ? Infinity : files.lastUse(file);
  const { openBlock } = history;
  let reached = history.floor;
  for (const stored of [...history.blocks]) {
    if (stored.revision <= history.floor) continue;
    if (last <= history.floor || last < reached) return;
    reached = stored.revision;
    if (!await pause(stored.length)) return;
    const read = await values.readAll([stored], "check");
    if (read.ok) await checkValues(new ChangeBlock(read.value[0]));
    else history.lose(read.error, stored.revision);
  }
  if (last >= reached) await checkValues(openBlock);
}

/** Parts of files, which are added in the order of their offsets. Neighbours are merged. */
class FileRanges {
  /** For each file, the starts and ends of its parts in turn. */
  readonly #bounds = new Map<number, number[]>();

  add({ file, offset, length }: Place): void {
    const bounds = this.#bounds.get(file) ?? [];
    const end = bounds.at(-1) ?? -1;
    if (offset === end) bounds[bounds.length - 1] = offset + length;
    else if (offset > end) bounds.push(offset, offset + length);
    this.#bounds.set(file, bounds);
  }

  has({ file, offset, length }: Place): boolean {
    const bounds = this.#bounds.get(file) ?? [];
    const next = partitionPoint(0, bounds.length, (at) => (bounds[at] as number) <= offset);
    return length === 0 || (next % 2 === 1 && offset + length <= (bounds[next] as number));
  }
}

async function readLiveValues(
  state: KvState,
  file: number,
  { purpose, pause, isWanted = () => true, use }: {
    readonly purpose: ReadPurpose;
    readonly pause: Pause;
    readonly isWanted?: (stored: StoredItem) => boolean;
    readonly use: (stored: StoredItem, value: Uint8Array) => void;
  },
): Promise<Finding> {
  const items = state.itemsIn(file);
  let unreadable: Unreadable | null = null;
  for (let isDone = false, bytes = 0; !isDone;) {
    if (!await pause(bytes)) return undefined;
    const piece: StoredItem[] = [];
    bytes = 0;
    for (let seen = 0; seen < PIECE_SEEN_MAX && !isFull(piece.length, bytes); seen++) {
      const { done = false, value: stored } = items.next();
      isDone = done;
      if (done || stored === null) break;
      if (!isWanted(stored)) continue;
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
