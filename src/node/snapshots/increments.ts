/**
 * Writes increments, so that a restart has little of the log to apply. An increment is a checkpoint
 * without the items (`kv/snapshot/increment.ts`), and so can be taken far more often. It compacts
 * no log, and the node works just as well without one, so failures are not reported.
 */

import { lengthOf, limits } from "../../base/mod.ts";
import type { KvState } from "../../state/kv/mod.ts";
import type { SnapshotRef } from "../../consensus/raft/mod.ts";
import type { SnapshotStore } from "../../storage/mod.ts";
import { type Applier, replayCostOf } from "../core/applier.ts";
import type { NodeContext } from "../core/context.ts";
import { Pacer } from "../core/pace.ts";
import type { DiskSpace } from "../space/space.ts";
import type { LogRetention } from "./retention.ts";
import { isIncrementDue } from "./schedule.ts";

type Context = NodeContext & {
  readonly applier: Applier;
  readonly space: DiskSpace;
  readonly retention: LogRetention;
};

export class Increments {
  readonly #context: Context;
  /** `Applier.replayCost` at the last increment, or at the newest snapshot if that is later. */
  #coveredCost = 0;
  #snapshotIndex: number;
  #writing: Promise<unknown> | undefined;

  constructor(context: Context) {
    this.#context = context;
    this.#snapshotIndex = context.retention.newestIndex;
  }

  tick(): void {
    const { applier, clock, directory: { snapshots }, isStopped, node, raft, retention, space } =
      this.#context;
    const { kv, replayCost } = applier;
    if (retention.newestIndex !== this.#snapshotIndex) {
      this.#snapshotIndex = retention.newestIndex;
      const snapshotCost = replayCost - replayCostOf(applier.sinceSnapshot);
      this.#coveredCost = Math.max(this.#coveredCost, snapshotCost);
    }
    const cost = replayCost - this.#coveredCost;
    if (this.#writing !== undefined || !isIncrementDue(node.storage, cost, kv.incrementBytes)) {
      return;
    }
    const ref = applier.checkpointRef;
    const hasBase = this.#snapshotIndex > 0 && kv.history.floor <= this.#snapshotIndex;
    if (ref === null || !hasBase || !applier.isInLogOf(raft) || space.isTight) return;
    this.#coveredCost = replayCost;
    const options = { clock, store: snapshots, isStopped };
    this.#writing = writeIncrement(kv, ref, options).then(() => this.#writing = undefined);
  }

  /** Waits for the running write, which gives up once the node has stopped. */
  async close(): Promise<void> {
    await this.#writing;
  }
}

/** Writes the present state, whose position is `ref`. Returns whether the increment is durable. */
export async function writeIncrement(
  state: KvState,
  ref: SnapshotRef,
  { clock, store, isStopped }: Pick<NodeContext, "clock" | "isStopped"> & { store: SnapshotStore },
): Promise<boolean> {
  const created = store.increments.create(ref, state.level);
  if (!created.ok) return false;
  const [writer, data] = [created.value, state.freezeIncrement()];
  try {
    const syncing = store.values.sync(data.files);
    const pace = new Pacer(clock);
    let bytes = 0;
    for (const block of data.blocks()) {
      if (isStopped() || !(await writer.append(...block)).ok) return false;
      if ((bytes += lengthOf(block)) < limits.snapshotBlockBytes) continue;
      bytes = 0;
      await pace.pause();
    }
    return (await syncing).ok && (await writer.finish(data.digest)).ok;
  } finally {
    writer.abort();
    data.close();
  }
}
