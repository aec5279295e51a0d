/** What a node uses of its machine. Every open web page asks for it, so it is measured rarely. */

import { DiskError } from "../base/mod.ts";
import type { NodeStatus } from "../wire/mod.ts";
import type { NodeOptions } from "./options.ts";

type Measured = Pick<
  NodeStatus,
  "residentBytes" | "memoryLimitBytes" | "openFiles" | "diskSizeBytes"
>;

const KEPT_MS = 5_000;

export class Resources {
  readonly #node: NodeOptions;
  #measured: Measured = {};
  #measuredAt = -Infinity;
  #freeBytes = 0;

  constructor(node: NodeOptions) {
    this.#node = node;
  }

  /** The last known figure if the disk does not tell. */
  get diskFreeBytes(): number {
    const { directory, ports: { disk } } = this.#node;
    return this.#freeBytes = unlessDiskFails(() => disk.freeBytes(directory)) ?? this.#freeBytes;
  }

  get status(): Measured {
    const { directory, storage, ports: { clock, process, disk } } = this.#node;
    if (clock.now() < this.#measuredAt + KEPT_MS) return this.#measured;
    this.#measuredAt = clock.now();
    const { residentBytes, openFiles } = process.usage();
    const memoryLimitBytes = storage.memoryBytes ?? process.memoryLimitBytes?.();
    const diskSizeBytes = unlessDiskFails(() => disk.sizeBytes?.(directory));
    return this.#measured = {
      residentBytes,
      ...memoryLimitBytes !== undefined && { memoryLimitBytes },
      ...openFiles !== undefined && { openFiles },
      ...diskSizeBytes !== undefined && { diskSizeBytes },
    };
  }
}

/** Storage reports what is wrong with a disk, and a status is wanted most of all then. */
function unlessDiskFails<T>(measure: () => T): T | undefined {
  try {
    return measure();
  } catch (error) {
    if (error instanceof DiskError) return undefined;
    throw error;
  }
}
