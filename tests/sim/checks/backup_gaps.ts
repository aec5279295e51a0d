/**
 * The change files in the backup store follow each other without a gap, unless a fault excuses it:
 *
 * - A leader never had the entries, because it got a snapshot instead, or its log was damaged.
 * - A leader was short of disk space, so that it could not keep its log.
 * - The entries could not be saved for as long as nodes keep their logs for that.
 * - The store has lost files.
 */

import assert from "node:assert/strict";
import { parseChangeFileName } from "../../../src/storage/backup/format/name.ts";
import { BACKUPS, type SimCluster } from "../../support/sim_cluster.ts";
import type { SimDisk } from "../../support/sim_disk.ts";
import type { Timeline } from "./timeline.ts";

/** How long a node keeps the log that the continuous backup still lacks. */
export const LOG_KEPT_MS = 120_000;

type Options = {
  readonly cluster: SimCluster;
  readonly disk: SimDisk;
  readonly timeline: Timeline;
  readonly isShortOfSpace: (id: string) => boolean;
  readonly hasLostFiles: () => boolean;
};

export class BackupGaps {
  readonly #options: Options;
  /** Up to which revision each node may lack the log, and any node that has led since. */
  readonly #lacking = new Map<string, number>();
  #excused = 0;
  #syncCount = 0;

  constructor(options: Options) {
    this.#options = options;
  }

  /** A fault has cost `id` its log up to now. */
  excuse(id: string): void {
    const { cluster, timeline } = this.#options;
    const last = cluster.isRunning(id) ? cluster.node(id).consensus.last.index : 0;
    this.#lacking.set(id, Math.max(timeline.newest, last));
  }

  /**
   * A leader that lacks the revision `first` begins anew after `last`. If that gap is excused, so is
   * what remains of it after the former leader has saved its beginning.
   */
  skipped(first: number, last: number): void {
    if (first <= this.#excused) this.#excused = Math.max(this.#excused, last);
  }

  check(): void {
    const { cluster, disk, isShortOfSpace, hasLostFiles } = this.#options;
    for (const id of cluster.running) {
      const { leader } = cluster.node(id);
      if (isShortOfSpace(id)) this.excuse(id);
      if (leader === id) this.#excused = Math.max(this.#excused, this.#lacking.get(id) ?? 0);
    }
    if (disk.syncCount !== this.#syncCount && !hasLostFiles()) this.#checkFiles();
    this.#syncCount = disk.syncCount;
  }

  #checkFiles(): void {
    const { disk, timeline } = this.#options;
    const files = disk.afterCrash("keep").list(`${BACKUPS}/changes`)
      .flatMap((name) => parseChangeFileName(name) ?? []).sort((a, b) => a.first - b.first);
    let next = files[0]?.first ?? 0;
    for (const { first, last } of files) {
      assert.ok(
        first <= next || next <= this.#excused || timeline.ageMs(next) >= LOG_KEPT_MS,
        `the continuous backup lacks the revisions ${next} to ${
          first - 1
        }, and no fault excuses it`,
      );
      next = Math.max(next, last + 1);
    }
  }
}
