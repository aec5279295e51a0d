/**
 * The content of one simulated file: the current content, the durable content, and the versions of
 * each 512-byte sector in between. A crash may leave any of these versions.
 */

import type { SeededRandom } from "./seeded_random.ts";

export const SECTOR_BYTES = 512;
/** The number of sizes to choose from after a crash during a write that extends the file. */
const GROWTH_STEPS_MAX = 8;

/**
 * Which unsynced data survives a crash: none, a random part, or all. A number keeps as many sectors
 * from the beginning of each file, as after a power failure during a write.
 */
export type CrashMode = "drop" | "random" | "keep" | number;

type Version = { readonly stamp: number; readonly bytes: Uint8Array };
type Size = { readonly stamp: number; readonly sizeBytes: number };

export class SimInode {
  #bytes = new Uint8Array(0);
  #sizeBytes = 0;
  /** Whether another file uses the same buffer, so that it must be copied before a change. */
  #shared = false;
  /** Counts changes, so that a sync makes only changes durable that came before it. */
  #stamp = 0;
  /** The durable content of sectors that were changed since the last sync. */
  #durable = new Map<number, Uint8Array>();
  #durableSizeBytes = 0;
  #versions = new Map<number, Version[]>();
  #sizes: Size[] = [];

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  get stamp(): number {
    return this.#stamp;
  }

  read(offset: number, buffer: Uint8Array): number {
    const count = Math.max(0, Math.min(buffer.length, this.#sizeBytes - offset));
    buffer.set(this.#bytes.subarray(offset, offset + count));
    return count;
  }

  write(offset: number, bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#change(offset, offset + bytes.length, () => this.#bytes.set(bytes, offset));
    if (offset + bytes.length > this.#sizeBytes) this.#resize(offset + bytes.length);
  }

  truncate(sizeBytes: number): void {
    const [from, to] = [this.#sizeBytes, sizeBytes].sort((a, b) => a - b) as [number, number];
    this.#change(from, to, () => this.#bytes.fill(0, from, to));
    this.#resize(sizeBytes);
  }

  /** Everything up to change `stamp` is on the device. */
  makeDurable(stamp: number): void {
    for (const [sector, versions] of this.#versions) {
      const left = versions.filter((version) => version.stamp > stamp);
      if (left.length === versions.length) continue;
      if (left.length === 0) {
        this.#versions.delete(sector);
        this.#durable.delete(sector); // The durable version is the current one.
      } else {
        this.#versions.set(sector, left);
        this.#durable.set(sector, (versions.at(-1 - left.length) as Version).bytes);
      }
    }
    const sizes = this.#sizes.filter((size) => size.stamp <= stamp);
    this.#durableSizeBytes = sizes.at(-1)?.sizeBytes ?? this.#durableSizeBytes;
    this.#sizes = this.#sizes.slice(sizes.length);
  }

  /**
   * Simulates a failed sync. Linux marks the pages as clean, so they are never written, although
   * programs still read the new data. The size becomes durable, because it is in the journal.
   */
  forget(stamp: number): void {
    for (const [sector, versions] of this.#versions) {
      const left = versions.filter((version) => version.stamp > stamp);
      if (left.length > 0) this.#versions.set(sector, left);
      else this.#versions.delete(sector);
    }
  }

  /** The file after a crash at this moment. The size and each sector are chosen independently. */
  afterCrash(mode: CrashMode, random: SeededRandom): SimInode {
    const survivor = new SimInode();
    const sizes = [this.#durableSizeBytes, ...this.#sizes.map((size) => size.sizeBytes)];
    const sizeBytes = pick(sizes, mode, random);
    survivor.#sizeBytes = survivor.#durableSizeBytes = sizeBytes;
    const dirty = mode === "keep" ? [] : [...this.#durable].sort(([a], [b]) => a - b);
    if (typeof mode === "number") dirty.splice(0, mode);
    if (sizeBytes === this.#sizeBytes && dirty.length === 0) {
      this.#shared = survivor.#shared = true;
      survivor.#bytes = this.#bytes;
      return survivor;
    }
    survivor.#bytes = new Uint8Array(sizeBytes);
    survivor.#bytes.set(this.#bytes.subarray(0, sizeBytes));
    for (const [sector, durable] of dirty) {
      const start = sector * SECTOR_BYTES;
      if (start >= sizeBytes) break;
      const versions = (this.#versions.get(sector) ?? []).map((version) => version.bytes);
      const bytes = pick([durable, ...versions], mode === "random" ? mode : "drop", random);
      // The last sector may extend beyond the end of the file.
      survivor.#bytes.set(bytes.subarray(0, Math.min(SECTOR_BYTES, sizeBytes - start)), start);
    }
    return survivor;
  }

  /** Flips bits in the current and in the durable content. */
  corrupt(offset: number, mask: number): void {
    this.#own(this.#bytes.length);
    this.#bytes[offset] = (this.#bytes[offset] ?? 0) ^ mask;
    this.#durable.delete(Math.floor(offset / SECTOR_BYTES));
  }

  /** After a crash, the file may have any size between the old and the new one. */
  #resize(sizeBytes: number): void {
    const growth = sizeBytes - this.#sizeBytes;
    const sectors = Math.ceil(growth / SECTOR_BYTES / GROWTH_STEPS_MAX);
    const step = Math.max(1, sectors) * SECTOR_BYTES;
    let next = Math.floor(this.#sizeBytes / SECTOR_BYTES) * SECTOR_BYTES + step;
    for (; next < sizeBytes; next += step) {
      this.#sizes.push({ stamp: this.#stamp, sizeBytes: next });
    }
    this.#sizeBytes = sizeBytes;
    this.#sizes.push({ stamp: this.#stamp, sizeBytes });
  }

  /** Records a new version of each sector between `from` and `to`. */
  #change(from: number, to: number, change: () => void): void {
    this.#stamp++;
    this.#own(to);
    const first = Math.floor(from / SECTOR_BYTES);
    const end = Math.ceil(to / SECTOR_BYTES);
    const before = this.#copyOf(first, end);
    change();
    const after = this.#copyOf(first, end);
    for (let sector = first; sector < end; sector++) {
      if (!this.#durable.has(sector)) this.#durable.set(sector, before(sector));
      const versions = this.#versions.get(sector) ?? [];
      versions.push({ stamp: this.#stamp, bytes: after(sector) });
      this.#versions.set(sector, versions);
    }
  }

  /** Copies the sectors into one buffer, because allocating takes longer than copying. */
  #copyOf(first: number, end: number): (sector: number) => Uint8Array {
    const copy = new ArrayBuffer((end - first) * SECTOR_BYTES);
    new Uint8Array(copy).set(this.#bytes.subarray(first * SECTOR_BYTES, end * SECTOR_BYTES));
    return (sector) => new Uint8Array(copy, (sector - first) * SECTOR_BYTES, SECTOR_BYTES);
  }

  /** Makes sure that this file has its own buffer of at least this size. */
  #own(sizeBytes: number): void {
    if (!this.#shared && sizeBytes <= this.#bytes.length) return;
    const larger = sizeBytes > this.#bytes.length;
    const wanted = larger ? Math.max(sizeBytes, this.#bytes.length * 2, SECTOR_BYTES) : 0;
    const own = new Uint8Array(Math.max(wanted, this.#bytes.length));
    own.set(this.#bytes);
    this.#bytes = own;
    this.#shared = false;
  }
}

/** `choices` begins with the durable version and ends with the current one. */
function pick<T>(choices: readonly T[], mode: CrashMode, random: SeededRandom): T {
  const last = choices.length - 1;
  if (last === 0) return choices[0] as T;
  const at = mode === "drop" ? 0 : mode === "random" ? random.below(choices.length) : last;
  return choices[at] as T;
}
