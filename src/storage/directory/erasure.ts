/**
 * The steps of erasing the history that concern the data directory. The file `erased` says up to
 * which revision that is complete. If it is lost or damaged, the node only does the work again.
 */

import { type Disk, type Result, utf8 } from "../../base/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";
import { valueFileNumber } from "../../state/values/mod.ts";
import { type StorageError, tryDisk, tryDiskAsync } from "../format/errors.ts";
import { SUBFOLDERS } from "./initialise.ts";
import { rewriteSmallFile } from "../format/segment.ts";
import { snapshotPosition } from "../format/snapshot_file.ts";
import { incrementPosition } from "../snapshots/increments.ts";

const TEXT_BYTES_MAX = 100;

export class DirectoryErasure {
  readonly #disk: Disk;
  readonly #path: string;

  constructor({ disk, path }: { readonly disk: Disk; readonly path: string }) {
    this.#disk = disk;
    this.#path = path;
  }

  /** Whether the erasure at `revision` was completed. */
  isRecorded(revision: Index): boolean {
    const read = tryDisk(() => this.#disk.read(`${this.#path}/erased`, TEXT_BYTES_MAX));
    return read.ok && new TextDecoder().decode(read.value) === `${revision}\n`;
  }

  /** Makes all deletions durable, and then the fact that the erasure is complete. */
  record(revision: Index): Promise<Result<void, StorageError>> {
    return tryDiskAsync(async () => {
      for (const folder of SUBFOLDERS) await this.#disk.syncDirectory(`${this.#path}/${folder}`);
      await rewriteSmallFile(this.#disk, `${this.#path}/erased`, utf8(`${revision}\n`));
    });
  }

  /** The numbers of the value files on the disk. */
  valueFiles(): Result<number[], StorageError> {
    const list = () => this.#disk.list(`${this.#path}/values`);
    return tryDisk(() => list().flatMap((name) => valueFileNumber(name) ?? []));
  }

  /**
   * Removes the unfinished transfers of snapshots from before `index`. Returns whether no complete
   * one is left either.
   */
  clearSnapshotsBefore(index: Index): Result<boolean, StorageError> {
    const [disk, incoming] = [this.#disk, `${this.#path}/incoming`];
    const isOld = (name: string) =>
      ((snapshotPosition(name) ?? incrementPosition(name))?.index ?? index) < index;
    return tryDisk(() => {
      for (const name of disk.list(incoming)) {
        if (isOld(name.replace(/^\d+-/, ""))) disk.remove(`${incoming}/${name}`);
      }
      return !disk.list(`${this.#path}/snapshots`).some(isOld);
    });
  }
}
