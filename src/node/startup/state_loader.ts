/** Loads the state from the snapshot when a node starts, and reports the progress of recovery. */

import { err, ok, rareBranch, type Result } from "../../base/mod.ts";
import { loadIncrement } from "../../state/kv/mod.ts";
import type { Entry, Position, SnapshotRef } from "../../consensus/raft/mod.ts";
import {
  describeWithoutRemedy,
  type RecoveryLoader,
  type SnapshotStore,
  type StartupLoadProgress,
} from "../../storage/mod.ts";
import type { StartState } from "../core/applier.ts";
import { formatLevelOfEntry } from "../core/cluster_level.ts";
import { loadSnapshot } from "../core/load_snapshot.ts";
import type { NodeOptions } from "../core/options.ts";

/** The interval at which loading yields to the event loop, for health probes and signals. */
const TURN_MS = 50;

const STARTED_FROM_INCREMENT = rareBranch("start: from an increment");

export class StateLoader implements RecoveryLoader {
  readonly #options: Pick<NodeOptions, "ports" | "onLoad">;
  #pausedAt: number;
  #loaded: { readonly snapshot: SnapshotRef; readonly state: StartState } | undefined;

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
   * Called during recovery. Loads the snapshot if it is a checkpoint, with its newest increment if
   * possible, and returns whether it was loaded. Loading an image writes value files, so `take`
   * does that after recovery.
   */
  async load(
    snapshots: SnapshotStore,
    snapshot: SnapshotRef,
    canResumeAt: (position: Position) => boolean,
  ): Promise<boolean> {
    const opened = snapshots.open(snapshot.position);
    if (opened.ok) opened.value.close();
    if (!opened.ok || opened.value.head.valueFiles === undefined) return false;
    const increment = snapshots.increments.positions()
      .find((one) => one.index > snapshot.position.index && canResumeAt(one));
    let state = increment && await this.#readIncrement(snapshots, snapshot.position, increment);
    if (state?.ok === false) {
      const fields = { index: increment?.index, reason: state.error };
      this.#options.ports.log.info("increment not used; the log replaces it", fields);
    }
    if (!state?.ok) state = await this.#read(snapshots, snapshot);
    if (state.ok) this.#loaded = { snapshot, state: state.value };
    return state.ok;
  }

  /** Returns the state in `snapshot`, or a later one. Reuses the result of `load` if that matches. */
  async take(snapshots: SnapshotStore, snapshot: SnapshotRef): Promise<Result<StartState, string>> {
    const loaded = this.#loaded;
    // The reference is dropped, so that this state can be freed if a snapshot replaces it later.
    this.#loaded = undefined;
    if (loaded?.snapshot.position.index === snapshot.position.index) return ok(loaded.state);
    loaded?.state.kv.close();
    return await this.#read(snapshots, snapshot);
  }

  async #read(snapshots: SnapshotStore, ref: SnapshotRef): Promise<Result<StartState, string>> {
    const pause = (step: StartupLoadProgress) => this.#advance("snapshot", step);
    const kv = await loadSnapshot(snapshots, ref, { hash: this.#options.ports.hash, pause });
    return kv.ok ? ok({ kv: kv.value, ref, changes: 0 }) : kv;
  }

  async #readIncrement(
    snapshots: SnapshotStore,
    snapshot: Position,
    position: Position,
  ): Promise<Result<StartState, string>> {
    const [checkpoint, increment] = [snapshots.open(snapshot), snapshots.increments.open(position)];
    try {
      if (!checkpoint.ok) return err(describeWithoutRemedy(checkpoint.error));
      if (!increment.ok) return err(describeWithoutRemedy(increment.error));
      const sizeBytes = checkpoint.value.sizeBytes + increment.value.sizeBytes;
      let readBytes = 0;
      const loaded = await loadIncrement(
        {
          checkpoint: checkpoint.value,
          checkpointIndex: snapshot.index,
          increment: increment.value,
          checksValues: increment.value.ref.membership.voters.length === 1,
        },
        {
          hash: this.#options.ports.hash,
          values: snapshots.values,
          pause: (bytes) =>
            this.#advance("snapshot", { bytes, share: (readBytes += bytes) / sizeBytes }),
        },
      );
      if (!loaded.ok) {
        const { error } = loaded;
        return err(typeof error === "string" ? error : describeWithoutRemedy(error));
      }
      STARTED_FROM_INCREMENT();
      return ok({
        kv: loaded.value.state,
        ref: increment.value.ref,
        changes: loaded.value.changes,
      });
    } finally {
      for (const reader of [checkpoint, increment]) if (reader.ok) reader.value.close();
    }
  }

  async #advance(part: "log" | "snapshot", step: StartupLoadProgress): Promise<void> {
    const { ports: { clock }, onLoad } = this.#options;
    onLoad?.(part, step);
    if (clock.now() - this.#pausedAt < TURN_MS) return;
    await clock.yield();
    this.#pausedAt = clock.now();
  }
}
