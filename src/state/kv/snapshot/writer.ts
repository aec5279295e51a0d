/**
 * Writes a snapshot from the items of another store, such as etcd, without
 * keeping them in memory. All revisions before that of the snapshot count as compacted.
 */

import type { Hash } from "../../../base/mod.ts";
import { LEVELS } from "../../../model/mod.ts";
import {
  compactedBlock,
  headerBlock,
  itemBlocks,
  leaseBlocks,
  recordBlocks,
} from "../snapshot_data.ts";
import { SnapshotSummary } from "./summary.ts";
import { levelRecord } from "../level.ts";
import type { Item, Lease, Revision, StateRecord } from "../types.ts";

/** The blocks of a snapshot. They share a buffer, so use each before taking the next. */
type Blocks = Generator<readonly Uint8Array[], void, undefined>;

export type SnapshotDataHead = {
  readonly revision: Revision;
  readonly timeMs: number;
  /** The number of items that will follow. */
  readonly size: number;
};

export class SnapshotDataWriter {
  readonly level = LEVELS.min;
  readonly #records: readonly StateRecord[];
  readonly #summary: SnapshotSummary;

  /** `records` are those of users and roles. */
  constructor(hash: Hash, records: readonly StateRecord[] = []) {
    this.#records = records;
    this.#summary = new SnapshotSummary(hash);
  }

  /** The digest of all blocks so far. */
  get digest(): string {
    return this.#summary.digest();
  }

  *begin({ revision, timeMs, size }: SnapshotDataHead): Blocks {
    this.#summary.restoreCounters(revision, timeMs);
    const { records } = this.#summary;
    for (const record of [levelRecord(this.level, revision), ...this.#records]) records.set(record);
    this.#summary.compacted = revision;
    yield headerBlock(revision, timeMs, size);
    yield* recordBlocks(records.all());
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
