/** Faults of the backup store that all nodes share. Each lasts until the next, or until all heals. */

import { BACKUPS } from "../../support/sim_cluster.ts";
import type { SimDisk } from "../../support/sim_disk.ts";
import { type ActorOptions, anyOf, Repeater } from "../actor.ts";
import type { StoreFault } from "../swarm.ts";
import type { Nemesis } from "./nemesis.ts";

type Options = ActorOptions & { readonly disk: SimDisk; readonly nemesis: Nemesis };

const SLOW_SYNC_MS_MAX = 5_000;

export class BackupStoreFaults {
  /** Whether files were deleted or saved elsewhere, which the nodes notice only after a while. */
  hasLostFiles = false;
  readonly #options: Options;
  readonly #repeater: Repeater;
  #mend: (() => void) | undefined;
  /** Nodes that had to keep running when their store came back, and so do not have it yet. */
  readonly #stillUnmounted = new Set<string>();

  constructor(options: Options) {
    this.#options = options;
    this.#repeater = new Repeater(options);
  }

  start(): void {
    const { random, swarm: { storeFaults } } = this.#options;
    if (storeFaults.length === 0) return;
    this.#repeater.start(3, () => {
      if (this.#mend !== undefined) this.#heal();
      else this.#mend = this.#inject(anyOf(random, storeFaults) as StoreFault);
    });
  }

  finish(): void {
    this.#repeater.finish();
    this.#heal();
  }

  /** Restarts the nodes that still lack their store. Returns whether there were any. */
  remount(): boolean {
    const { cluster, nemesis } = this.#options;
    const ids = cluster.running.filter((id) => this.#stillUnmounted.delete(id));
    for (const id of ids) nemesis.replaceProcess(id);
    return ids.length > 0;
  }

  #heal(): void {
    if (this.#mend !== undefined) this.#options.trace.add("fault", "the backup store works again");
    this.#mend?.();
    this.#mend = undefined;
  }

  /** Returns what ends the fault. */
  #inject(fault: StoreFault): () => void {
    const { cluster, disk, nemesis, random, trace } = this.#options;
    trace.add("fault", `the backup store is ${fault}`);
    nemesis.injected++;
    switch (fault) {
      case "slow":
        disk.schedule = (complete) =>
          void cluster.clock.after(random.below(SLOW_SYNC_MS_MAX), complete);
        return () => disk.schedule = (complete) => complete();
      case "hanging":
        return disk.hang(BACKUPS);
      case "failing":
        disk.faults.failSync = () => random.chance(1, 2);
        return () => disk.faults.failSync = undefined;
      case "full":
        disk.faults.capacityBytes = 0;
        return () => disk.faults.capacityBytes = Infinity;
      case "emptied":
        this.hasLostFiles = true;
        for (const folder of [BACKUPS, `${BACKUPS}/changes`]) {
          for (const name of disk.list(folder)) {
            if (name !== "changes") disk.remove(`${folder}/${name}`);
          }
          if (disk.exists(folder)) void disk.syncDirectory(folder);
        }
        return () => {};
      case "unmounted":
        return this.#unmount(anyOf(random, cluster.ids) as string);
    }
  }

  #unmount(id: string): () => void {
    const { cluster, nemesis } = this.#options;
    this.hasLostFiles = true;
    cluster.unmounted.add(id);
    nemesis.replaceProcess(id);
    return () => {
      cluster.unmounted.delete(id);
      if (nemesis.spared.has(id)) this.#stillUnmounted.add(id);
      nemesis.replaceProcess(id);
    };
  }
}
