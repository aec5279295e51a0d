/**
 * Checks what the leader says about its continuous backup, on a copy of the backup disk as a power
 * failure would leave it:
 *
 * - Each revision that it calls restorable is, and gives the state that the nodes had there.
 * - These revisions include all writes that were acknowledged before the time that it calls lost.
 */

import assert from "node:assert/strict";
import type { ContinuousBackupStatus } from "../../../src/model/wire/mod.ts";
import { restoredState } from "../../support/backup_place.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import type { SimDisk } from "../../support/sim_disk.ts";

export type RestorableOptions = {
  readonly cluster: SimCluster;
  readonly disk: SimDisk;
  readonly random: SeededRandom;
  /** The digest of the state after the entry at `index`, if a node was seen there. */
  readonly digestAt: (index: number) => string | undefined;
};

export class Restorable {
  readonly #options: RestorableOptions;
  /** The acknowledged writes that no checked backup has had yet. */
  #unsaved: { readonly index: number; readonly at: number }[] = [];
  #termMax = 0;

  constructor(options: RestorableOptions) {
    this.#options = options;
  }

  acknowledged(index: number): void {
    this.#unsaved.push({ index, at: this.#options.cluster.clock.now() });
  }

  /** The report of the leader of the highest term. Earlier leaders may not know that they are. */
  get status(): ContinuousBackupStatus | undefined {
    const { cluster } = this.#options;
    const nodes = cluster.running.map((id) => cluster.node(id).parts);
    this.#termMax = Math.max(this.#termMax, ...nodes.map(({ raft }) => raft.term));
    const leader = nodes.find(({ raft }) => raft.role === "leader" && raft.term === this.#termMax);
    return leader?.backups?.status.continuous;
  }

  /** Whether the report is true. After a loss of files it is not, until the leader has noticed. */
  holds(): Promise<boolean> {
    return this.check({ checksLoss: false }).then(() => true, () => false);
  }

  /** With `checksLoss`, the clocks of the nodes must be right. */
  async check({ checksLoss }: { readonly checksLoss: boolean }): Promise<void> {
    const { cluster, disk, random, digestAt } = this.#options;
    const { restorable, lossMs = Infinity } = this.status ?? {};
    if (restorable === undefined) return;
    const { first, last } = restorable;
    this.#unsaved = this.#unsaved.filter(({ index }) => index > last);
    const [oldest] = this.#unsaved;
    if (checksLoss && oldest !== undefined) {
      const ageMs = cluster.clock.now() - oldest.at;
      // A node learns the leader's report a moment after it was made.
      assert.ok(ageMs <= lossMs + 500, `a loss of ${lossMs} ms is reported, but is ${ageMs} ms`);
    }
    const copy = disk.afterCrash("drop");
    for (const revision of new Set([last, random.between(first, last)])) {
      const state = await restoredState(copy, revision);
      assert.ok(state.ok, `revision ${revision} is called restorable: ${state.ok || state.error}`);
      const digest = state.value.digest();
      assert.equal(state.value.applied, revision);
      assert.equal(digest, digestAt(revision) ?? digest, `a restore to ${revision} has other data`);
    }
  }
}
