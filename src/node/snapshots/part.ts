/** The part that takes, sends and receives snapshots, and deletes the log that they cover. */

import type { PartTick } from "../core/part.ts";
import type { ClusterRoom } from "../space/cluster_room.ts";
import { Increments } from "./increments.ts";
import { SnapshotIntake } from "./intake/intake.ts";
import type { IntakeContext } from "./intake/replies.ts";
import { LargeDeletes } from "./large_deletes.ts";
import { LogRetention } from "./retention.ts";
import { Snapshots } from "./snapshots.ts";
import { SnapshotTransfers } from "./transfers.ts";

type Context = Omit<IntakeContext, "snapshots" | "stage"> & {
  readonly room: ClusterRoom;
  /** Called when a stored snapshot seems damaged. */
  readonly onSuspect: () => void;
};

export class SnapshotPart {
  readonly retention: LogRetention;
  readonly snapshots: Snapshots;
  readonly increments: Increments;
  readonly transfers: SnapshotTransfers;
  readonly intake: SnapshotIntake;
  readonly largeDeletes: LargeDeletes;

  constructor(context: Context) {
    const retention = this.retention = new LogRetention(context);
    const snapshots = this.snapshots = new Snapshots({ ...context, retention });
    this.increments = new Increments({ ...context, retention });
    this.transfers = new SnapshotTransfers({ ...context, snapshots });
    this.intake = new SnapshotIntake({ ...context, snapshots });
    this.largeDeletes = new LargeDeletes({ ...context, snapshots });
  }

  get isIdle(): boolean {
    return this.snapshots.isIdle;
  }

  tick({ progress, isReplayed }: PartTick): void {
    this.retention.tick();
    this.snapshots.tick();
    this.transfers.sender.tick(progress.to);
    this.intake.tick(progress.from);
    // An increment would prolong the replay.
    if (isReplayed) this.increments.tick();
  }

  close(): Promise<unknown> {
    this.transfers.sender.cancelAll();
    const { intake, snapshots, increments, retention } = this;
    return Promise.all([intake, snapshots, increments, retention].map((one) => one.close()));
  }
}
