/**
 * Writes a snapshot at format level 3 from the items of another store, such as etcd, without
 * keeping them in memory. All revisions before that of the snapshot count as compacted.
 */

import type { Hash } from "../../base/mod.ts";
import {
  compactedBlock,
  headerBlock,
  itemBlocks,
  leaseBlocks,
  recordBlocks,
} from "../snapshot_data.ts";
import { SnapshotSummary } from "./summary.ts";
import { ETCD_API_FORMAT_LEVEL, levelRecord } from "../level.ts";
import type { Item, Lease, Revision } from "../types.ts";

/** The blocks of a snapshot. They share a buffer, so use each before taking the next. */
type Blocks = Generator<readonly Uint8Array[], void, undefined>;

export type SnapshotDataHead = {
  readonly revision: Revision;
  readonly timeMs: number;
  /** The number of items that will follow. */
  readonly size: number;
};

export class SnapshotDataWriter {
  readonly level = ETCD_API_FORMAT_LEVEL;
  readonly #summary: SnapshotSummary;

  constructor(hash: Hash) {
    this.#summary = new SnapshotSummary(hash);
  }

  /** The digest of all blocks so far. */
  get digest(): string {
    return this.#summary.digest();
  }

  *begin({ revision, timeMs, size }: SnapshotDataHead): Blocks {
    const record = levelRecord(this.level, revision);
    this.#summary.restoreCounters(revision, timeMs);
    this.#summary.records.set(record);
    this.#summary.compacted = revision;
    yield headerBlock(revision, timeMs, size);
    yield* recordBlocks([record]);
    yield compactedBlock(revision);
  }

  /** Encodes leases. A lease must be written before its items. */
  *leases(leases: readonly Lease[]): Blocks {
    for (const lease of leases) this.#summary.leases.set(lease);
    yield* leaseBlocks(leases);
  }

  *items(items: readonly (readonly [key: Uint8Array, item: Item])[]): Blocks {
    for (const [key, item] of items) this.#summary.put(key, item);
    yield* itemBlocks(items);
  }
}
