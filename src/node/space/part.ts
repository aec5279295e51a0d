/** The part that divides this node's disk, and knows the room of the other nodes. */

import type { Applier } from "../core/applier.ts";
import type { NodeContext } from "../core/context.ts";
import type { Proposals } from "../core/proposals.ts";
import { ClusterRoom } from "./cluster_room.ts";
import { FullDiskHandler } from "./full_disk.ts";
import { BytesInFlight } from "./in_flight.ts";
import { DiskSpace } from "./space.ts";

export class DiskPart {
  readonly inFlight: BytesInFlight;
  readonly space: DiskSpace;
  readonly fullDisk: FullDiskHandler;
  readonly room: ClusterRoom;

  constructor(context: NodeContext & { readonly applier: Applier; readonly proposals: Proposals }) {
    const inFlight = this.inFlight = new BytesInFlight(context.clock, context.proposals);
    const space = this.space = new DiskSpace({ ...context, inFlight });
    this.fullDisk = new FullDiskHandler({ ...context, space });
    this.room = new ClusterRoom({ ...context, space, inFlight });
  }

  get isIdle(): boolean {
    return !this.space.isTight;
  }

  tick(): void {
    for (const one of [this.space, this.fullDisk, this.room]) one.tick();
  }

  close(): Promise<void> {
    return this.space.close();
  }
}
