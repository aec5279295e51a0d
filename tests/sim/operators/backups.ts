/**
 * Backups of the simulated cluster, and recoveries from its disks as if the power failed everywhere
 * and some disks were lost. During the run:
 *
 * - A backup contains all writes that were acknowledged before it began.
 * - So does a recovery from as many disks as every majority has one of.
 * - Both have the state that the nodes have at the same revision.
 *
 * After the run, the last backup becomes a new cluster, which uses no revision of the old one again.
 */

import assert from "node:assert/strict";
import { sleep } from "../../../src/base/mod.ts";
import type { KvState } from "../../../src/state/kv/mod.ts";
import type { Backup } from "../../../src/node/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { majority } from "../../../src/consensus/raft/mod.ts";
import { nobody } from "../../../src/api/service/mod.ts";
import { openRecovery } from "../../../src/server/setup/mod.ts";
import { disksOf } from "../../support/disks_of.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { LARGE_MACHINE } from "../../support/sim_host.ts";
import { StoredBackup } from "../../support/stored_backup.ts";
import { itemsIn } from "../../support/state.ts";
import { UnreadableError } from "../../../src/state/values/mod.ts";
import { Asking } from "../asking.ts";
import { isWrong } from "../faults/wrong_data.ts";
import type { Swarm } from "../swarm.ts";
import type { Trace } from "../trace.ts";
import { itemText } from "../clients/watchers.ts";

export type BackupsOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly swarm: Swarm;
  readonly trace: Trace;
  /** The digest of the state after the entry at `index`, if a node was seen there. */
  readonly digestAt: (index: number) => string | undefined;
  /** The highest term with a committed entry. */
  readonly committedTerm: () => number;
  readonly isDamaged: (id: string) => boolean;
  /** A client was told that this entry is committed. */
  readonly onAcknowledged: (index: number) => void;
  readonly onWrong: (error: unknown) => void;
};

const BACKUP_EVERY_MS_MAX = 5_000;
/** More recoveries would take most of the time of a run. */
const RECOVER_EVERY_MS_MIN = 3_000;
/** The longest pause between two parts of a backup, as on a slow connection. */
const PART_MS_MAX = 100;
const hash = nativeHash();

export class Backups {
  readonly #options: BackupsOptions;
  readonly #asking: Asking;
  /** The highest revision that a client was told. */
  #acknowledged = 0;
  #last: StoredBackup | null = null;
  #reading: { readonly id: string; abort(): void } | undefined;
  #active = true;

  constructor(options: BackupsOptions) {
    this.#options = options;
    this.#asking = new Asking(options.cluster);
  }

  start(): void {
    const { swarm, onWrong } = this.#options;
    if (!swarm.backups) return;
    void this.#repeat(BACKUP_EVERY_MS_MAX, () => this.#save()).catch(onWrong);
    // Often during faults, because only then the logs of the nodes differ.
    const recoverEveryMs = Math.max(RECOVER_EVERY_MS_MIN, swarm.faultEveryMs);
    void this.#repeat(recoverEveryMs, () => this.#recover()).catch(onWrong);
  }

  finish(): void {
    this.#active = false;
  }

  nodeEnded(id: string): void {
    this.#asking.nodeEnded(id);
    if (this.#reading?.id === id) this.#reading.abort();
  }

  acknowledged(index: number): void {
    this.#acknowledged = Math.max(this.#acknowledged, index);
  }

  async #repeat(pauseMsMax: number, act: () => Promise<void>): Promise<void> {
    while (this.#active) {
      await this.#sleep(1 + this.#options.random.below(pauseMsMax));
      if (this.#active) await act();
    }
  }

  async #save(): Promise<void> {
    const { cluster, random, trace, onAcknowledged } = this.#options;
    const id = cluster.ids[random.below(cluster.ids.length)] as string;
    if (!cluster.isRunning(id)) return;
    const node = cluster.node(id);
    const acknowledged = this.#acknowledged;
    const answer = await this.#asking.ask(
      id,
      (service) => service.admin.backup(nobody, { clearText: true }),
    );
    if (!answer?.ok) return;
    const { revision } = answer.value;
    assert.ok(revision >= acknowledged, `a backup at ${revision} lacks write ${acknowledged}`);
    onAcknowledged(revision); // Everything in a backup is committed.
    if (!cluster.isRunning(id) || cluster.node(id) !== node) return;
    const frames = await this.#read(id, answer.value);
    if (frames === null) return;
    const stored = new StoredBackup(frames);
    const { state } = await stored.load();
    this.#check("a backup", state);
    this.#last = stored;
    trace.add(id, `backup at ${revision}`);
  }

  /** Null if the process of `id` ends first, or if it lacks a value for a good reason. */
  #read(id: string, { frames, close }: Backup): Promise<Uint8Array[] | null> {
    const { cluster, random, isDamaged } = this.#options;
    const { clock } = cluster.host(id);
    const { isStopped } = cluster.node(id).parts;
    const readAll = async () => {
      const parts: Uint8Array[] = [];
      try {
        for (let next; !(next = await frames.next()).done;) {
          parts.push(next.value.slice());
          // An open backup holds value files, so its reader hurries once the faults have ended.
          if (this.#active && random.chance(1, 4)) await sleep(clock, random.below(PART_MS_MAX));
        }
        return parts;
      } catch (error) {
        if (error instanceof UnreadableError && (isStopped() || isDamaged(id))) return null;
        throw error;
      } finally {
        close();
      }
    };
    return new Promise((resolve, reject) => {
      this.#reading = { id, abort: () => resolve(null) };
      readAll().then(resolve, reject);
    });
  }

  async #recover(): Promise<void> {
    const { cluster, random, swarm, trace, isDamaged } = this.#options;
    const disks = cluster.ids.filter((id) => !isDamaged(id)).map((id) => {
      const disk = cluster.disk(id).afterCrash(
        random.chance(1, 2) ? "drop" : "random",
        random.below(2 ** 32),
      );
      return [id, disk] as const;
    }).filter(([, disk]) => disk.exists("data/identity"));
    const needed = cluster.ids.length - majority(cluster.ids.length) + 1;
    while (disks.length > needed) disks.splice(random.below(disks.length), 1);
    if (disks.length < needed) return;
    const ports = { clock: cluster.clock, disk: disksOf(new Map(disks)), hash };
    const opened = openRecovery({ ports, paths: disks.map(([id]) => `/${id}`) });
    if (!opened.ok && /has no data/.test(opened.error.reason)) return;
    assert.ok(opened.ok, `a recovery fails: ${opened.ok || opened.error.reason}`);
    const { found: [best], isComplete } = opened.value;
    const [acknowledged, term] = [this.#acknowledged, this.#options.committedTerm()];
    const assertComplete = () => {
      const { last } = best;
      assert.ok(
        last.index >= acknowledged,
        `a recovery up to ${last.index} lacks write ${acknowledged}`,
      );
      // An older log may be longer, but lacks what was committed instead of its end.
      assert.ok(
        last.term >= term,
        `a recovery uses a log of term ${last.term}, but an entry of term ${term} is committed`,
      );
    };
    if (!swarm.memberChanges) assertComplete();
    if (random.chance(3, 4)) return; // Loading takes most of the time.
    const loaded = await opened.value.load(() => Promise.resolve());
    assert.ok(loaded.ok, `a recovery fails: ${loaded.ok || loaded.error.reason}`);
    if (!isComplete(loaded.value.state)) {
      return assert.ok(swarm.memberChanges, `${needed} of ${swarm.nodes} disks are not enough`);
    }
    assertComplete();
    this.#check("a recovery", loaded.value.state);
    trace.add("sim", `recovery from ${disks.map(([id]) => id)} up to ${best.last.index}`);
  }

  #check(what: string, state: KvState): void {
    if (isWrong(state)) return;
    const known = this.#options.digestAt(state.applied) ?? state.digest();
    assert.equal(state.digest(), known, `${what} at ${state.applied} has another state`);
  }

  /** Restores the last backup. `revisionMax`: the highest revision of the old cluster. */
  async restore(revisionMax: number): Promise<void> {
    const { random, swarm } = this.#options;
    if (this.#last === null) return;
    const { state } = await this.#last.load();
    const cluster = new SimCluster({
      machine: LARGE_MACHINE,
      nodes: swarm.nodes,
      seed: random.below(2 ** 32),
    });
    for (const id of cluster.ids) {
      // A single n1 that had joined would wait for founders that this cluster does not have.
      const restored = await this.#last.tryRestore(cluster, id, {
        asConfigured: swarm.nodes === 1,
      });
      assert.ok(restored.ok, restored.ok ? "" : restored.error.reason);
      const started = await cluster.start(id);
      assert.ok(started.ok, started.ok ? "" : started.error.reason);
    }
    // Nodes that had been replaced get the data from the founders.
    await cluster.clock.until(() => cluster.ids.every((id) => cluster.node(id).outage === null));
    await cluster.ready();
    for (const id of cluster.ids) {
      assert.deepEqual(lastingItems(cluster.node(id).state), lastingItems(state), id);
    }
    const written = await cluster.put("n1", "new", "x");
    assert.ok(written.ok && written.value.kind === "writeApplied");
    const { revision } = written.value;
    assert.ok(revision > revisionMax, `revision ${revision} is used again after a restore`);
    for (const id of cluster.ids) await cluster.stop(id);
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#options.cluster.clock.after(ms, resolve));
  }
}

/** The items that do not expire. */
function lastingItems(state: KvState): string[] {
  return Array.from(itemsIn(state)).filter(([, item]) => !item.expiresMs)
    .map(([key, { revision, value }]) =>
      `${new TextDecoder().decode(key)} ${itemText(revision, value)}`
    );
}
