/**
 * Scheduled backups in the simulated cluster. Every complete file must be
 * restorable, and must have the state that the cluster had at its revision.
 */

import assert from "node:assert/strict";
import type { Disk } from "../../../src/base/mod.ts";
import { loadBackup } from "../../support/load_backup.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { BACKUPS, type SimCluster } from "../../support/sim_cluster.ts";

export type BackupsOptions = {
  readonly disks: readonly Disk[];
  /** The digest of the state at an index, if a node was seen with it. */
  readonly digestAt: (index: number) => string | undefined;
};

const SIZE_BYTES_MAX = 1e9;

/** Returns how many backups there are. */
export async function checkBackups({ disks, digestAt }: BackupsOptions): Promise<number> {
  let count = 0;
  for (const disk of disks) {
    for (const name of disk.list(BACKUPS).filter((name) => name.endsWith(".snap"))) {
      const path = `${BACKUPS}/${name}`;
      const source = { path, chunks: once(disk.read(path, SIZE_BYTES_MAX)) };
      const pause = () => Promise.resolve();
      const loaded = await loadBackup(source, { hash: nativeHash(), pause });
      assert.ok(loaded.ok, loaded.ok ? "" : loaded.error.reason);
      const { state } = loaded.value;
      const expected = digestAt(state.applied) ?? state.digest();
      assert.equal(
        state.digest(),
        expected,
        `${name} has another state than the cluster had`,
      );
      count++;
    }
  }
  return count;
}

/** Whether all running nodes know a backup that has the entry at `index`. */
export function haveBackup(cluster: SimCluster, index: number): boolean {
  return cluster.running.every((id) => {
    return (cluster.node(id).status().backup?.last?.revision ?? 0) >= index;
  });
}

async function* once(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield await Promise.resolve(bytes);
}
