/** Loads the state from the snapshot when a node starts, and reports the progress of recovery. */

import { ok, type Result } from "../../base/mod.ts";
import type { KvState } from "../../kv/mod.ts";
import type { Entry, SnapshotRef } from "../../raft/mod.ts";
import type { RecoveryLoader, SnapshotStore, StartupLoadProgress } from "../../storage/mod.ts";
import { formatLevelOfEntry } from "../core/cluster_level.ts";
import { loadSnapshot } from "../core/load_snapshot.ts";
import type { NodeOptions } from "../core/options.ts";

/** The interval at which loading yields to the event loop, for health probes and signals. */
const TURN_MS = 50;

export class StateLoader implements RecoveryLoader {
  readonly #options: Pick<NodeOptions, "ports" | "onLoad">;
  #pausedAt: number;
  #loaded: KvState | undefined;

  constructor(options: Pick<NodeOptions, "ports" | "onLoad">) {
    this.#options = options;
    this.#pausedAt = options.ports.clock.now();
  }

  segmentRead(step: StartupLoadProgress): Promise<void> {
    return this.#advance("log", step);
  }

  /**
   * Whether recovery must keep the payload of `entry` in memory. True if the entry sets the format
   * level, or starts a term and carries that term's unique id. The node reads such entries at
   * startup, before it applies the log.
   */
  readonly needs = (entry: Entry): boolean => formatLevelOfEntry(entry) > 0;

  /**
   * Called during recovery. Loads the snapshot if it is a checkpoint, and returns whether it was
   * loaded. Loading an image writes value files, so `take` does that after recovery.
   */
  async load(snapshots: SnapshotStore, ref: SnapshotRef): Promise<boolean> {
    const opened = snapshots.open(ref.position);
    if (opened.ok) opened.value.close();
    if (!opened.ok || opened.value.head.valueFiles === undefined) return false;
    const loaded = await this.#read(snapshots, ref);
    if (loaded.ok) this.#loaded = loaded.value;
    return loaded.ok;
  }

  /** Returns the state in the snapshot `ref`. Reuses the result of `load` if that matches. */
  async take(snapshots: SnapshotStore, ref: SnapshotRef): Promise<Result<KvState, string>> {
    const loaded = this.#loaded;
    // The reference is dropped, so that this state can be freed if a snapshot replaces it later.
    this.#loaded = undefined;
    if (loaded?.applied === ref.position.index) return ok(loaded);
    loaded?.close();
    return await this.#read(snapshots, ref);
  }

  #read(snapshots: SnapshotStore, ref: SnapshotRef): Promise<Result<KvState, string>> {
    const pause = (step: StartupLoadProgress) => this.#advance("snapshot", step);
    return loadSnapshot(snapshots, ref, { hash: this.#options.ports.hash, pause });
  }

  async #advance(part: "log" | "snapshot", step: StartupLoadProgress): Promise<void> {
    const { ports: { clock }, onLoad } = this.#options;
    onLoad?.(part, step);
    if (clock.now() - this.#pausedAt < TURN_MS) return;
    await clock.yield();
    this.#pausedAt = clock.now();
  }
}
