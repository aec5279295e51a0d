/**
 * The spare file. It holds disk space that other programs cannot take, and that the node releases
 * when a full disk leaves no other room for storing deletes and freeing their space. Its content
 * means nothing, so every error only leaves it smaller than wanted.
 */

import { type Disk, DiskError, type DiskFile } from "../../base/mod.ts";

/** The file grows by this much at a time, because a large sync would delay those of the log. */
export const SPARE_STEP_BYTES = 1024 * 1024;

export class SpareFile {
  readonly #disk: Disk;
  readonly #path: string;
  #sizeBytes = 0;
  #changing: Promise<boolean> | undefined;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#path = `${directory}/spare`;
    this.shrinkTo(Infinity);
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Resolves when no step is running. */
  get idle(): Promise<unknown> {
    return this.#changing ?? Promise.resolve();
  }

  /** Adds a step, unless one is running. Resolves with false if the disk has refused it. */
  grow(): Promise<boolean> {
    return this.#changing ??= this.#grow().finally(() => this.#changing = undefined);
  }

  /** Frees the space at once, which deleting a large file would not. */
  shrinkTo(bytes: number): void {
    let file: DiskFile | undefined;
    this.#sizeBytes = 0;
    try {
      if (!this.#disk.exists(this.#path)) return;
      file = this.#disk.open(this.#path, "write");
      if (file.size() > bytes) file.truncate(bytes);
      this.#sizeBytes = file.size();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
    } finally {
      file?.close();
    }
  }

  async #grow(): Promise<boolean> {
    let file: DiskFile | undefined;
    try {
      file = this.#disk.open(this.#path, this.#disk.exists(this.#path) ? "write" : "create");
      const offset = file.size();
      this.#sizeBytes = offset + SPARE_STEP_BYTES;
      file.writeAt(offset, filler(offset));
      await file.sync();
      return true;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.shrinkTo(this.#sizeBytes);
      return false;
    } finally {
      file?.close();
    }
  }
}

/** Bytes that take their full size even on a file system that compresses. */
function filler(offset: number): Uint8Array {
  const words = new Int32Array(SPARE_STEP_BYTES / 4);
  for (let at = 0, word = 1 + Math.floor(offset / SPARE_STEP_BYTES); at < words.length; at++) {
    word ^= word << 13;
    word ^= word >>> 17;
    words[at] = word ^= word << 5;
  }
  return new Uint8Array(words.buffer);
}
