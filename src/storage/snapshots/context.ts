import type { Clock, Disk, Hash } from "../../base/mod.ts";
import type { SnapshotHead } from "../format/snapshot_file.ts";

/** What the snapshot store passes to its writers, readers and receivers. */
export type SnapshotContext = {
  readonly disk: Disk;
  readonly hash: Hash;
  readonly clock: Clock;
  readonly cluster: Uint8Array;
  readonly path: string;
  readonly incomingPath: string;
  /** Set during `keva restore`, when no node runs, so that snapshots can be written in bulk. */
  readonly isOffline?: true;
  /** Called before a snapshot gets its final name, under which there may be another. */
  readonly naming: (head: SnapshotHead) => void;
  /** Called when a snapshot is durable under its final name. */
  readonly added: (head: SnapshotHead) => void;
};
