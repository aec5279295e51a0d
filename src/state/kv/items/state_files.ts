/**
 * The value files that one state uses, and how much of each it needs.
 *
 * A file is needed for the values of present items, which are called live, and for the history. The
 * history refers to places and is never rewritten. So a file stays until it has no live value, and
 * the history has dropped the last change that refers to it. Cleaning ends the first reason, by
 * moving the live values of a file that is mostly dead.
 *
 * Nothing here is replicated: nodes may have different files, and still the same items.
 *
 * Invariant S17: the state holds the file of every present item, and every file that a change after
 * the floor of the history refers to.
 */

import { type Hash, invariant } from "../../../base/mod.ts";
import type { FileExtent, Place, ValueFile, ValueStore } from "../../values/mod.ts";
import type { Revision } from "../types.ts";

/** A file has a sixteenth of the data, so that the unused end of one file wastes little. */
const FILE = { shareOfData: 1 / 16, bytesMin: 4 * 1024 * 1024 };
/**
 * Files with live values are cleaned when they are this many times as large as those values. Under
 * random overwrites, cleaning then writes a third of a byte for each byte of clients.
 */
const SIZE_TO_LIVE_MAX = 1.85;
/** On a nearly full disk, every file is cleaned whose live values take less than this share. */
const LIVE_SHARE_WHEN_TIGHT = 0.9;
/** The open file needs this many dead bytes to be cleaned, or a few hot keys would keep it due. */
const OPEN_DEAD_BYTES_MIN = FILE.bytesMin / 8;
const NO_PLACE: Place = { file: 0, offset: 0, length: 0, check: 0 };

/** A file in a checkpoint. */
export type FrozenFile = FileExtent & { readonly neededUntil: Revision };

export type FrozenFiles = {
  readonly all: readonly FrozenFile[];
  /** The files with live values. The others have only history, which a start can do without. */
  readonly live: readonly FileExtent[];
  /** The caller holds these, and must release them. */
  readonly held: readonly ValueFile[];
};

type Use = {
  readonly file: ValueFile;
  liveBytes: number;
  /** The revision of the last change that refers to this file. */
  neededUntil: Revision;
};

export class StateFiles {
  readonly store: ValueStore;
  readonly #hash: Hash;
  readonly #uses = new Map<number, Use>();
  /** Blocks of the history have files of their own, because they would count as dead values. */
  readonly #open: Record<"values" | "history", Use | null> = { values: null, history: null };
  #liveBytes = 0;

  constructor(hash: Hash, store: ValueStore) {
    this.#hash = hash;
    this.store = store;
  }

  /** The length of all live values. */
  get liveBytes(): number {
    return this.#liveBytes;
  }

  /** The size of the files that only the history needs. */
  get historyBytes(): number {
    let bytes = 0;
    for (const { file, liveBytes } of this.#uses.values()) {
      if (liveBytes === 0 && file.isSealed) bytes += file.sizeBytes;
    }
    return bytes;
  }

  /** What a nearly full disk gains by cleaning, and by giving up the history. */
  get wasteBytes(): number {
    return this.#uses.values()
      .filter((use) => liveShare(use) < LIVE_SHARE_WHEN_TIGHT)
      .reduce((sum, { file, liveBytes }) => sum + file.sizeBytes - liveBytes, 0);
  }

  /** The size at which a file takes no further values. */
  get fileBytes(): number {
    const wanted = Math.max(FILE.bytesMin, FILE.shareOfData * this.#liveBytes);
    return Math.min(wanted, this.store.settings.fileBytes);
  }

  /** The most that cleaning one file may copy. Files from a time with more data are larger. */
  get copiedBytesMax(): number {
    let bytes = Math.min(this.fileBytes, this.#liveBytes);
    for (const { liveBytes } of this.#uses.values()) bytes = Math.max(bytes, liveBytes);
    return bytes;
  }

  uses(file: number): boolean {
    return this.#uses.has(file);
  }

  /** The numbers of the files with live values. */
  live(): number[] {
    return this.#uses.values().filter(({ liveBytes }) => liveBytes > 0)
      .map(({ file }) => file.number).toArray();
  }

  /** Appends a value. It is live only after `count`. A long one must not change any more. */
  append(value: Uint8Array, check?: number): Place {
    if (value.length === 0) return NO_PLACE;
    const { file } = this.#openUse("values", this.fileBytes);
    check ??= this.#hash.crc32(value);
    return { file: file.number, offset: file.append(value), length: value.length, check };
  }

  /** Appends a block of the history, whose last change is of `revision`. */
  appendHistory(block: Uint8Array, { revision, historyBytes }: HistoryEnd): Place {
    const wanted = Math.max(FILE.bytesMin, FILE.shareOfData * historyBytes);
    const use = this.#openUse("history", Math.min(wanted, this.store.settings.fileBytes));
    use.neededUntil = revision;
    const [{ file }, check] = [use, this.#hash.crc32(block)];
    return { file: file.number, offset: file.append(block), length: block.length, check };
  }

  /** Appends to a file that the caller has created and holds, and seals it when it is full. */
  appendTo(file: ValueFile, bytes: Uint8Array): Place {
    const [offset, check] = [file.append(bytes), this.#hash.crc32(bytes)];
    if (file.length >= this.fileBytes) file.seal();
    return { file: file.number, offset, length: bytes.length, check };
  }

  /** Counts the value at `place` as live, or with -1 as dead. */
  count(place: Place, sign: 1 | -1): void {
    if (place.length === 0) return;
    this.#use(place).liveBytes += sign * place.length;
    this.#liveBytes += sign * place.length;
  }

  /** Records that the change at `revision` refers to `place`. */
  needUntil(place: Place, revision: Revision): void {
    if (place.length > 0) this.#use(place).neededUntil = revision;
  }

  /** Records that older changes, up to `revision`, refer to `file`. */
  adopt(file: ValueFile, revision: Revision): void {
    const use = this.#uses.get(file.number) ?? { file: file.hold(), liveBytes: 0, neededUntil: 0 };
    use.neededUntil = Math.max(use.neededUntil, revision);
    this.#uses.set(file.number, use);
  }

  /** The files that the changes after `floor` refer to. */
  neededAfter(floor: Revision): number[] {
    return this.#uses.values().filter(({ neededUntil }) => neededUntil > floor).map(({ file }) =>
      file.number
    ).toArray();
  }

  /** Releases the files that are not needed any more, given the floor of the history. */
  tidy(floor: Revision): void {
    for (const kind of ["values", "history"] as const) {
      // After many deletes, the open file may be far larger than the data, and get no more values.
      const use = this.#open[kind];
      const isDead = kind === "values" || (use?.neededUntil ?? 0) <= floor;
      if (use !== null && isDead && use.file.length >= this.fileBytes) this.#seal(kind);
    }
    for (const [number, { file, liveBytes, neededUntil }] of this.#uses) {
      if (liveBytes > 0 || neededUntil > floor || !file.isSealed) continue;
      this.#uses.delete(number);
      file.release();
    }
  }

  /**
   * The file to clean next among those that `mayClean` allows, or undefined if none is due.
   * `keptBytes` of deleted values count as live.
   */
  nextToClean(
    mayClean: (file: ValueFile, liveBytes: number) => boolean,
    { isDiskTight = false, keptBytes = 0 } = {},
  ): { readonly file: number; readonly liveBytes: number } | undefined {
    let [sizeBytes, liveBytes] = [0, 0];
    let emptiest: Use | undefined;
    for (const use of this.#uses.values()) {
      if (use.liveBytes === 0 || !use.file.isSealed || !mayClean(use.file, use.liveBytes)) continue;
      sizeBytes += use.file.sizeBytes;
      liveBytes += use.liveBytes;
      if (emptiest === undefined || liveShare(use) < liveShare(emptiest)) emptiest = use;
    }
    if (emptiest === undefined) return undefined;
    const isDue = sizeBytes > SIZE_TO_LIVE_MAX * (liveBytes + keptBytes) + this.fileBytes ||
      (isDiskTight && liveShare(emptiest) < LIVE_SHARE_WHEN_TIGHT);
    return isDue ? { file: emptiest.file.number, liveBytes: emptiest.liveBytes } : undefined;
  }

  /** Seals the open file if it is worth cleaning. On a full disk it would never reach its size. */
  sealIfWasteful(): void {
    const use = this.#open.values;
    if (use === null || liveShare(use) >= LIVE_SHARE_WHEN_TIGHT) return;
    if (use.file.sizeBytes - use.liveBytes >= OPEN_DEAD_BYTES_MIN) this.#seal("values");
  }

  /** Ends the appending to all present files. Returns those that have only live values. */
  sealAll(): number[] {
    this.#seal("values");
    this.#seal("history");
    return this.#uses.values()
      .filter(({ file, liveBytes }) => liveBytes > 0 && liveBytes === file.sizeBytes)
      .map(({ file }) => file.number).toArray();
  }

  /** The last revision that refers to `file`, or 0. */
  lastUse(file: number): Revision {
    return this.#uses.get(file)?.neededUntil ?? 0;
  }

  /** The last revision that refers to one of the selected files without live values, or 0. */
  neededUntil(isSelected: (file: number) => boolean): Revision {
    return this.#uses.values()
      .filter(({ file, liveBytes }) => liveBytes === 0 && isSelected(file.number))
      .reduce((revision, { neededUntil }) => Math.max(revision, neededUntil), 0);
  }

  freeze(): FrozenFiles {
    const uses = [...this.#uses.values()];
    const extentOf = ({ file: { number, length } }: Use) => ({ number, length });
    return {
      all: uses.map((use) => ({ ...extentOf(use), neededUntil: use.neededUntil })),
      live: uses.filter(({ liveBytes }) => liveBytes > 0).map(extentOf),
      held: uses.map(({ file }) => file.hold()),
    };
  }

  /** Adds a file of a checkpoint, which the state must not have yet. */
  restore(frozen: FrozenFile): void {
    const { number, neededUntil } = frozen;
    this.#uses.set(number, { file: this.store.open(frozen), liveBytes: 0, neededUntil });
  }

  /**
   * The last revision that refers to a file which was deleted after the checkpoint, because the
   * history had dropped that revision; or 0.
   */
  get deletedUntil(): Revision {
    return this.neededUntil((file) => !this.store.wasFound(file));
  }

  /** Whether the disk had all bytes of the files with live values when the store was opened. */
  get wereFound(): boolean {
    return this.#uses.values().every(({ file, liveBytes }) =>
      liveBytes === 0 || file.foundBytes >= file.length
    );
  }

  /** Releases all files, because the state is no longer used. */
  close(): void {
    this.#seal("values");
    this.#seal("history");
    for (const { file } of this.#uses.values()) file.release();
    this.#uses.clear();
  }

  #use({ file }: Place): Use {
    const use = this.#uses.get(file);
    invariant("S17", use !== undefined, () => `an item is in the unknown file ${file}`);
    return use;
  }

  #openUse(kind: "values" | "history", fileBytes: number): Use {
    if ((this.#open[kind]?.file.length ?? 0) >= fileBytes) this.#seal(kind);
    const open = this.#open[kind];
    if (open !== null) return open;
    const use = this.#open[kind] = { file: this.store.create(), liveBytes: 0, neededUntil: 0 };
    this.#uses.set(use.file.number, use);
    return use;
  }

  #seal(kind: "values" | "history"): void {
    this.#open[kind]?.file.seal();
    this.#open[kind] = null;
  }
}

type HistoryEnd = { readonly revision: Revision; readonly historyBytes: number };

function liveShare({ file, liveBytes }: Use): number {
  return liveBytes / file.sizeBytes;
}
