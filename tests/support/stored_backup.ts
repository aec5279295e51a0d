/** Backups of simulated nodes, and restores from them. */

import assert from "node:assert/strict";
import { concat } from "../../src/base/mod.ts";
import { nativeHash } from "../../src/server/platform/mod.ts";
import { type RestoredNode, restoreNode } from "../../src/server/setup/mod.ts";
import { loadBackup, type LoadedBackup } from "./load_backup.ts";
import { SeededRandom } from "./seeded_random.ts";
import type { SimCluster } from "./sim_cluster.ts";

const hash = nativeHash();

export class StoredBackup {
  readonly #frames: readonly Uint8Array[];

  constructor(frames: readonly Uint8Array[]) {
    this.#frames = frames;
  }

  /** The present state of a node. */
  static async of(cluster: SimCluster, id: string): Promise<StoredBackup> {
    const backup = cluster.node(id).backup();
    assert.ok(backup.ok);
    const chunks = { [Symbol.asyncIterator]: () => backup.value.frames };
    const frames = await cluster.wait(Array.fromAsync(chunks, (chunk) => chunk.slice()));
    backup.value.close();
    return new StoredBackup(frames);
  }

  async load(): Promise<LoadedBackup> {
    const loaded = await loadBackup(this.#source, { hash, pause: () => Promise.resolve() });
    assert.ok(loaded.ok, loaded.ok ? "" : loaded.error.reason);
    return loaded.value;
  }

  get bytes(): Uint8Array {
    return concat(this.#frames);
  }

  get #source() {
    return { path: "backup", chunks: ReadableStream.from(this.#frames) };
  }

  /** Restores it to the disk of `id`, which must be empty, with the configuration of that node. */
  async restoreTo(cluster: SimCluster, id: string): Promise<RestoredNode> {
    const result = await this.tryRestore(cluster, id);
    assert.ok(result.ok, result.ok ? "" : result.error.reason);
    return result.value;
  }

  async tryRestore(
    cluster: SimCluster,
    id: string,
    options: { asConfigured?: boolean; afterRevision?: number } = {},
  ): ReturnType<typeof restoreNode> {
    const digest = (await this.load()).state.digest();
    const random = new SeededRandom(Math.floor(cluster.clock.now()) + cluster.ids.indexOf(id));
    return await cluster.wait(
      restoreNode(
        {
          ports: { clock: cluster.clock, disk: cluster.disk(id), hash, random },
          ...cluster.configOf(id),
          ...options,
          clusterName: "sim",
          directory: "data",
          pause: () => Promise.resolve(),
        },
        { ...this.#source, digest },
      ),
    );
  }
}
