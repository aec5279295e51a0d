/**
 * A disk whose files lose their names as soon as they are created. No other program finds what they
 * hold, such as the values of an encrypted backup, and not even a killed process leaves it behind.
 */

import { type Disk, DiskError, type DiskFile } from "../../../base/mod.ts";
import type { ValueFolder } from "../../../state/values/mod.ts";

type FolderDisk = ValueFolder["disk"];

export class UnlinkedFiles implements FolderDisk {
  readonly #disk: Disk;
  readonly #files = new Map<string, DiskFile>();

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  open(path: string, mode: Parameters<Disk["open"]>[1]): DiskFile {
    if (mode === "create") {
      this.#files.set(path, this.#disk.open(path, mode));
      this.#disk.remove(path);
    }
    const file = this.#files.get(path);
    if (file === undefined) throw new DiskError("missing", path, "open", "there is no such file");
    // All users share one descriptor, so none may close it, or use it in the background.
    return {
      path,
      readAt: (offset, buffer) => file.readAt(offset, buffer),
      writeAt: (offset, bytes) => file.writeAt(offset, bytes),
      size: () => file.size(),
      truncate: (sizeBytes) => file.truncate(sizeBytes),
      sync: () => Promise.resolve(),
      close: () => {},
    };
  }

  exists(path: string): boolean {
    return this.#files.has(path);
  }

  list(): string[] {
    return [];
  }

  remove(path: string): void {
    this.#files.get(path)?.close();
    this.#files.delete(path);
  }

  syncDirectory(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {
    for (const path of [...this.#files.keys()]) this.remove(path);
  }
}
