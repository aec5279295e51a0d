/**
 * Where a replay keeps its values: in memory while they are few, and else in unlinked files,
 * whose folder is removed afterwards.
 */

import { type Clock, type Disk, DiskError, type Hash, printableText } from "../../../base/mod.ts";
import { ValueStore } from "../../../state/values/mod.ts";
import { StoreError } from "../store.ts";
import { UnlinkedFiles } from "./unlinked_files.ts";

export type ScratchOptions = {
  readonly ports: { readonly disk: Disk; readonly clock: Clock; readonly hash: Hash };
  /** A folder that nothing else uses. What a killed process has left there is removed. */
  readonly path: string;
  /** The memory of the process, if it is known. */
  readonly memoryBytes?: number | undefined;
};

const IN_MEMORY = { bytesMax: 128 * 1024 * 1024, share: 1 / 16 };

/** Its methods throw {@link StoreError} if the disk fails. */
export class Scratch {
  readonly values: ValueStore;
  readonly #options: ScratchOptions;
  readonly #files: UnlinkedFiles;
  readonly #bytesMax: number;
  #isOnDisk = false;

  constructor(options: ScratchOptions) {
    const { ports: { disk, clock, hash }, path, memoryBytes = Infinity } = this.#options = options;
    this.#bytesMax = Math.min(IN_MEMORY.bytesMax, IN_MEMORY.share * memoryBytes);
    this.#files = new UnlinkedFiles(disk);
    this.values = this.#guard(() => {
      this.#remove();
      return new ValueStore({ hash, folder: { disk: this.#files, clock, path } });
    });
  }

  /** Waits until more values may be added. */
  async room(): Promise<void> {
    const { ports: { disk }, path } = this.#options;
    if (!this.#isOnDisk) {
      if (this.values.unwrittenBytes <= this.#bytesMax) return;
      this.#guard(() => disk.makeDirectory(path));
      this.#isOnDisk = true;
      this.values.fullDiskBytesMax = 0;
      this.values.begin(() => {}); // `room` returns the failure
    }
    const room = await this.values.room({ waitsForSpace: false });
    if (!room.ok) throw this.#error(room.error);
  }

  async close(): Promise<void> {
    await this.values.close();
    this.#files.close();
    this.#guard(() => this.#remove());
  }

  #remove(): void {
    const { ports: { disk }, path } = this.#options;
    if (!disk.exists(path)) return;
    for (const name of disk.list(path)) disk.remove(`${path}/${name}`);
    disk.remove(path);
  }

  #guard<T>(run: () => T): T {
    try {
      return run();
    } catch (error) {
      throw error instanceof DiskError ? this.#error(error) : error;
    }
  }

  #error({ reason }: DiskError): StoreError {
    const path = printableText(this.#options.path);
    return new StoreError(`cannot keep temporary values in ${path}: ${reason}`);
  }
}
