/** Limits the age and size of the history, and drops its oldest part before the disk fills. */

import { limits } from "../../base/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { historyRoomBytes } from "../space/budget.ts";
import { diskBytesOf, type DiskSpace } from "../space/space.ts";
import type { ClusterTime } from "../time/cluster_time.ts";

const DEFAULT_SHARE_OF_DISK = 1 / 10;
const INTERVAL_MS = 500;

type Context = NodeContext & {
  readonly time: ClusterTime;
  readonly space: DiskSpace;
};

export class HistoryLimits {
  readonly #context: Context;
  #diskBytes: number | undefined;
  #dueAt = 0;

  constructor(context: Context) {
    this.#context = context;
    this.apply();
  }

  tick(): void {
    const { clock, state, time, space } = this.#context;
    const wantedBytes = historyRoomBytes(this.#diskBytes, state().files.fileBytes);
    const isUrgent = space.roomBytes < wantedBytes / 2;
    if (clock.now() < this.#dueAt && !isUrgent) return;
    this.apply();
    state().tidy(time.estimateMs, time.certainAgeMs);
    if (space.roomBytes >= wantedBytes) return;
    space.measure();
    const lackingBytes = wantedBytes - space.roomBytes - this.#releasedBytes;
    if (lackingBytes > 0) state().history.giveWay(lackingBytes, time.estimateMs);
  }

  /** Sets the limits of the history. Call it again when the state is replaced. */
  apply(): void {
    const { clock, node, state } = this.#context;
    const { history } = state();
    const diskBytes = this.#diskBytes = diskBytesOf(node) ?? this.#diskBytes;
    this.#dueAt = clock.now() + INTERVAL_MS;
    history.ageMsMax = node.storage.historyMs ?? limits.historyMs;
    history.bytesMax = node.storage.historyBytes ??
      (diskBytes ? DEFAULT_SHARE_OF_DISK * diskBytes : limits.historyBytes);
  }

  /** The size of the value files that only snapshots still use. The next checkpoint frees them. */
  get #releasedBytes(): number {
    const { directory: { snapshots, values }, state } = this.#context;
    const { files } = state();
    return values.sizeBytes(snapshots.valueFiles().values().filter((file) => !files.uses(file)));
  }
}
