/** The interface of the value files. */

import type { Clock, Disk } from "../../base/mod.ts";

/** Where some bytes are, and their CRC-32. */
export type Place = {
  readonly file: number;
  readonly offset: number;
  readonly length: number;
  readonly check: number;
};

/** A file, and how many of its bytes count. */
export type FileExtent = { readonly number: number; readonly length: number };

/** A place to read. With `key` and `revision`, damaged bytes can be fetched from another node. */
export type Wanted = Place & {
  readonly key?: Uint8Array;
  readonly revision?: number;
  /** All bytes are verified, but `read` keeps only so many. */
  readonly keptBytesMax?: number;
};

/**
 * Why something is read.
 *
 * - `client`: the bytes enter the cache.
 * - `apply`: the same, but the read waits for no other, because all later entries wait for it.
 * - `peer`: another node wants to repair its copy, so damage is not repaired in turn.
 * - `bulk`: the bytes are read once, as for a backup, and would only push others out of the cache.
 *   It must not be used for replaced values, because its repair does not consult the history.
 * - `index`: the bytes can be computed again, so damage is neither repaired nor reported.
 * - `check`: like `bulk`, but the file is read even if the cache has the bytes.
 */
export type ReadPurpose = "client" | "apply" | "peer" | "bulk" | "check" | "index";

export type Unreadable = {
  /**
   * `damaged`: the file lacks the right bytes. `deleted`: the place is outdated, and its file is no
   * longer needed. `failed`: the file could not be opened, which says nothing about its content.
   */
  readonly kind: "damaged" | "deleted" | "failed";
  readonly wanted: Wanted;
  readonly path: string;
  readonly reason: string;
};

/** The folder of the files. */
export type ValueFolder = {
  readonly disk: Pick<Disk, "open" | "exists" | "list" | "remove" | "syncDirectory">;
  readonly clock: Clock;
  readonly path: string;
};

export type ValueSettings = {
  /** A file takes no further values once it has this size. Little data has smaller files. */
  readonly fileBytes: number;
  readonly cacheBytes: number;
  /** If less than `limits.unwrittenValueBytesMax`. */
  readonly unwrittenBytesMax?: number;
  /** How many files may stay open beyond `limits.openValueFilesMax`. Default: none. */
  readonly busyFilesMax?: number | undefined;
  /** If set, no read blocks the event loop, however fast the disk is. Only tests set this. */
  readonly neverBlocks?: boolean | undefined;
};

/**
 * Is told of damage, and returns the right bytes, or null. `cached` has them if they are still in
 * the cache. It must not reject.
 */
export type Repairer = (
  damage: Unreadable,
  cached: Uint8Array | undefined,
  purpose: ReadPurpose,
) => Promise<Uint8Array | null>;
