/** Loads the state machine from a stored snapshot. */

import { err, type Hash, ok, type Result } from "../../base/mod.ts";
import { KvState, loadSnapshotData } from "../../state/kv/mod.ts";
import type { SnapshotRef } from "../../consensus/raft/mod.ts";
import {
  describeStorageError,
  fromDiskError,
  type SnapshotStore,
  type StartupLoadProgress,
} from "../../storage/mod.ts";

/** Options for loading a snapshot. The loader awaits `pause` often, so that other work can run. */
export type SnapshotLoadOptions = { readonly hash: Hash; readonly pause: () => Promise<void> };

/** Loads the state machine from the snapshot `ref`. Index 0 stands for the empty state. */
export async function loadSnapshot(
  snapshots: SnapshotStore,
  ref: SnapshotRef,
  options: {
    readonly hash: Hash;
    readonly pause: (step: StartupLoadProgress) => Promise<void>;
    /**
     * Whether to wait for space, instead of failing, if the snapshot's values fit neither on disk
     * nor in memory.
     */
    readonly waitsForSpace?: boolean;
  },
): Promise<Result<KvState, string>> {
  const [{ values }, { hash, waitsForSpace = false }] = [snapshots, options];
  if (ref.position.index === 0) return ok(KvState.empty(hash, values));
  const opened = snapshots.open(ref.position);
  if (!opened.ok) return err(describeStorageError(opened.error));
  const reader = opened.value;
  const { index } = ref.position;
  try {
    let readBytes = 0;
    const pause = (bytes: number) => {
      readBytes += bytes;
      return options.pause({ bytes, share: readBytes / reader.sizeBytes });
    };
    const source = {
      next: () =>
        !values.isBehind
          ? reader.next()
          : values.room({ waitsForSpace }).then((room) =>
            room.ok ? reader.next() : err(fromDiskError(room.error))
          ),
      get digest() {
        return reader.digest;
      },
    };
    const isCheckpoint = reader.head.valueFiles !== undefined;
    const state = await loadSnapshotData(source, { hash, pause, values, isCheckpoint });
    if (!state.ok) {
      const { error } = state;
      if (typeof error !== "string") return err(describeStorageError(error));
      return err(`snapshot at ${index}: ${error}`);
    }
    if (state.value.applied !== index) {
      state.value.close();
      return err(`snapshot at ${index} holds the state at ${state.value.applied}`);
    }
    return state;
  } finally {
    reader.close();
  }
}
