/**
 * Extends a history into the past with the changes of another one, block by block.
 *
 * The value that a change wrote is either live, or was replaced by a later change. Going backwards,
 * this node has it already in both cases. So only replaced values are copied, and the history takes
 * no more room here than at its source.
 */

import { compareBytes, latin1Text, limits } from "../../../base/mod.ts";
import { type Place, placeName, type ValueFile, type ValueStore } from "../../values/mod.ts";
import type { StateFiles } from "../items/state_files.ts";
import type { Revision, StoredItem } from "../types.ts";
import { ChangeBlock, type Cursor, endOf, isAfter, type StoredChange } from "./change_block.ts";
import { type History, sizesOf, type StoredBlock } from "./history.ts";
import type { RevisionView } from "./revision_view.ts";
import { finishPaced } from "./steps.ts";

/** A block of a source, which has all changes after `start` from the time `startMs` on. */
export type SourceBlock = {
  readonly block: ChangeBlock;
  readonly start: Cursor;
  readonly startMs: number;
};

/** A method gives null if the source lacks what is asked for, or does not answer. */
export type HistorySource = {
  /** The block with the changes just before `end`. */
  blockBefore(end: Cursor): Promise<SourceBlock | null>;
  /** The values at the places that its blocks name. */
  values(places: readonly Place[]): Promise<readonly Uint8Array[] | null>;
};

export type BackfillOptions = {
  /** No change up to this revision is taken. */
  readonly erasedUntil: Revision;
  readonly isExpired: (timeMs: number) => boolean;
  /** Awaited before anything is stored. Returning false ends the work. */
  readonly pause: () => Promise<boolean>;
};

type Target = {
  readonly history: History;
  readonly files: StateFiles;
  readonly at: (revision: Revision) => RevisionView;
};

/** A value up to this size is copied twice, which is cheaper than looking it up. */
const COPIED_BYTES_MAX = 64;

/** The history of a state that has applied the entries up to `applied`, as a source. */
export function historySource(
  { history, values, applied }: { history: History; values: ValueStore; applied: Revision },
): HistorySource {
  return {
    async blockBefore(end) {
      const isKept = end.revision > history.floor && end.revision <= applied;
      return isKept ? await history.blockWith(end) : null;
    },
    async values(places) {
      const read = await values.readAll(places, "peer");
      return read.ok ? read.value : null;
    },
  };
}

export class Backfill {
  readonly #target: Target;
  readonly #options: BackfillOptions;
  /** Copies have files of their own, because cleaning would move live values out of a shared one. */
  #file: ValueFile | undefined;
  /** The files that the blocks of the running `extend` refer to. */
  readonly #held = new Map<number, ValueFile>();
  /** The copies of replaced values, by their places at the source. */
  readonly #copies = new Map<string, Place>();

  constructor(target: Target, options: BackfillOptions) {
    this.#target = target;
    this.#options = options;
  }

  /** Adds one block, or as many as complete a log entry. Returns whether it has. */
  async extend(source: HistorySource): Promise<boolean> {
    try {
      return await this.#extend(source);
    } finally {
      for (const file of this.#held.values()) file.release();
      this.#held.clear();
      this.#copies.clear();
    }
  }

  close(): void {
    this.#file?.seal();
    this.#file?.release();
    this.#file = undefined;
  }

  async #extend(source: HistorySource): Promise<boolean> {
    const [{ history, files }, { erasedUntil, isExpired, pause }] = [this.#target, this.#options];
    const { floor } = history;
    const blocks: StoredBlock[] = [];
    let [end, timeMs, bytes] = [endOf(floor), history.floorTimeMs, 0];
    do {
      const found = await source.blockBefore(end);
      if (found === null || !isAfter(end, found.start)) return false;
      const start = found.start.revision > erasedUntil ? found.start : endOf(erasedUntil);
      const changes = found.block.changesBetween(start, end);
      if (changes.length > 0) {
        timeMs = Math.min(timeMs, (changes.at(-1) as StoredChange).timeMs);
        if (isExpired(timeMs)) return history.refuseOlder("age");
        bytes += changes.reduce((sum, { previous }) => sum + (previous?.length ?? 0), 0);
        if (!history.hasRoomFor(bytes)) return history.refuseOlder("size");
        const block = await this.#copy(changes, { source, floor });
        if (block === null || !await pause()) return false;
        history.authors.addBlock(block);
        blocks.push(this.#store(block, { ...end, timeMs }));
      }
      const isCut = isAfter(start, found.start);
      timeMs = Math.min(timeMs, isCut ? changes[0]?.timeMs ?? timeMs : found.startMs);
      end = start;
    } while (end.position !== Infinity);
    if (!await this.#trimOldest() || !await pause() || history.floor !== floor) return false;
    for (const file of this.#held.values()) files.adopt(file, floor);
    history.prepend({ floor: end.revision, floorTimeMs: timeMs, blocks: blocks.reverse() });
    return true;
  }

  /** After damage, the oldest block may have changes from before the floor, which would be doubled. */
  async #trimOldest(): Promise<boolean> {
    const { history, files } = this.#target;
    const { floor } = history;
    const found = await history.blockWith({ revision: floor + 1, position: 0 });
    if (found === null) return false;
    if (found.block.firstAfter(endOf(floor)) === 0) return true;
    if (!await this.#options.pause() || history.floor !== floor) return false;
    const oldest = history.freeze().blocks[0] as StoredBlock;
    const rest = new ChangeBlock();
    for (const change of found.block.changesBetween(endOf(floor), oldest)) rest.push(change);
    history.replaceOldest(rest.length === 0 ? [] : [this.#store(rest, oldest)]);
    if (this.#file !== undefined) files.adopt(this.#file, oldest.revision);
    return true;
  }

  /** Gets the values of `changes`, and returns a block with their places on this node. */
  async #copy(
    changes: readonly StoredChange[],
    { source, floor }: { readonly source: HistorySource; readonly floor: Revision },
  ): Promise<ChangeBlock | null> {
    const copies = this.#copies;
    const isNew = (item: StoredItem | null): item is StoredItem =>
      item !== null && item.length > 0 && !copies.has(placeName(item));
    const written = () => changes.map(({ item }) => item).filter(isNew);
    const hasAll =
      await this.#fetch(changes.map(({ previous }) => previous).filter(isNew), source) &&
      await this.#findOwn(written().filter(({ length }) => length > COPIED_BYTES_MAX), floor) &&
      await this.#fetch(written(), source);
    if (!hasAll) return null;
    const block = new ChangeBlock();
    const own = (item: StoredItem | null) => item && { ...item, ...copies.get(placeName(item)) };
    for (const one of changes) {
      block.push({ ...one, item: own(one.item), previous: own(one.previous) });
    }
    // An entry that writes a key twice gives both values one revision, so `#findOwn` would confuse
    // them. Those stay known for the entry's earlier blocks, and all others are forgotten.
    for (const { revision, item, previous } of changes) {
      if (item !== null) copies.delete(placeName(item));
      if (previous !== null && previous.revision < revision) copies.delete(placeName(previous));
    }
    return block;
  }

  /** Notes the places of those `items` that their keys still had at `revision`. */
  async #findOwn(items: readonly StoredItem[], revision: Revision): Promise<boolean> {
    const { at, files } = this.#target;
    const latest = [...new Map(items.map((one) => [latin1Text(one.key), one])).values()]
      .sort((a, b) => compareBytes(a.key, b.key));
    const steps = at(revision).lookUp(latest.map(({ key }) => key));
    const found = await finishPaced(steps, this.#options.pause);
    for (const [number, { before: own }] of found?.entries() ?? []) {
      const theirs = latest[number] as StoredItem;
      if (own?.revision !== theirs.revision || !files.uses(own.file)) continue;
      // The two nodes disagree about the data, so their histories must not be mixed.
      if (own.check !== theirs.check) return false;
      const { file, offset, length, check } = own;
      this.#copies.set(placeName(theirs), this.#hold({ file, offset, length, check }));
    }
    return found !== null;
  }

  async #fetch(places: readonly Place[], source: HistorySource): Promise<boolean> {
    for (let from = 0, to = 0; from < places.length; from = to) {
      for (let bytes = 0; to < places.length && bytes < limits.snapshotChunkBytes; to++) {
        bytes += (places[to] as Place).length;
      }
      const wanted = places.slice(from, to);
      const values = await source.values(wanted);
      if (values?.length !== wanted.length || !await this.#options.pause()) return false;
      for (const [at, theirs] of wanted.entries()) {
        const own = this.#append(values[at] as Uint8Array);
        if (own.check !== theirs.check || own.length !== theirs.length) return false;
        this.#copies.set(placeName(theirs), own);
      }
    }
    return true;
  }

  #store(
    block: ChangeBlock,
    { revision, position, timeMs }: Cursor & { timeMs: number },
  ): StoredBlock {
    return { ...this.#append(block.bytes), revision, position, timeMs, ...sizesOf(block) };
  }

  #append(bytes: Uint8Array): Place {
    const { files } = this.#target;
    if (this.#file?.isSealed) this.close();
    return this.#hold(files.appendTo(this.#file ??= files.store.create(), bytes));
  }

  #hold(place: Place): Place {
    const { file: number } = place;
    const { store } = this.#target.files;
    if (!this.#held.has(number)) this.#held.set(number, store.open({ number, length: 0 }));
    return place;
  }
}
