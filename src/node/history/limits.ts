/** Limits the age and size of the history, and drops its oldest part before the disk fills. */

import { limits } from "../../base/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { historyRoomBytes } from "../space/budget.ts";
import { diskBytesOf, type DiskSpace } from "../space/space.ts";
import { certainAgeMs } from "../time/age.ts";
import type { ClusterTime } from "../time/cluster_time.ts";

const DEFAULT_SHARE_OF_DISK = 1 / 10;
const INTERVAL_MS = 500;
/** How often an idle cluster records the time: a share of `storage.history`, within these bounds. */
const IDLE_WRITE = { share: 1 / 16, msMin: 60_000, msMax: 90 * 60_000 };

type Context = NodeContext & {
  readonly time: ClusterTime;
  readonly space: DiskSpace;
};

export class HistoryLimits {
  readonly #context: Context;
  #diskBytes: number | undefined;
  #dueAt = 0;
  #idleWriteAt = 0;

  constructor(context: Context) {
    this.#context = context;
    this.apply();
  }

  get hasRoomForIndex(): boolean {
    const { space } = this.#context;
    return !space.isFull && !space.isTight && space.roomBytes > this.#wantedBytes;
  }

  /** Fetching ends well before the history would have to give way, so that the two do not alternate. */
  get hasRoomToFetch(): boolean {
    return this.hasRoomForIndex && this.#context.space.roomBytes > 1.5 * this.#wantedBytes;
  }

  /**
   * The size of the deleted data that the history keeps. Cleaning its files would free nothing, and
   * the copies would push the deletes out of the history. It is 0 once the disk needs the space.
   */
  get deletedBytes(): number {
    const { history: { allowance, isMeasured }, usedBytes } = this.#context.state();
    if (!allowance.isSizeDefault || this.#lacksRoomWithoutHistory) return 0;
    return isMeasured ? Math.max(0, allowance.peakDataBytes - usedBytes) : Infinity;
  }

  tick(): void {
    const { clock, state, time, space } = this.#context;
    const wantedBytes = this.#wantedBytes;
    const isUrgent = space.roomBytes < wantedBytes / 2;
    if (clock.now() < this.#dueAt && !isUrgent) return;
    this.apply();
    state().tidy(time.estimateMs, time.certainAgeMs);
    this.#recordIdleTime();
    state().history.allowance.spareDiskBytes = space.roomBytes - wantedBytes;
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
    history.allowance.isSizeDefault = node.storage.historyBytes === undefined;
    history.allowance.isAgeDefault =
      (node.storage.historyMs ?? limits.historyMs) === limits.historyMs;
    history.ageMsMax = node.storage.historyMs ?? limits.historyMs;
    history.bytesMax = node.storage.historyBytes ??
      (diskBytes ? DEFAULT_SHARE_OF_DISK * diskBytes : limits.historyBytes);
  }

  /**
   * After a restart, a node counts ages only up to the time of the last command. So an idle node
   * writes an empty command now and then while it has history, and whenever some has expired.
   * Otherwise a restart would make that history young again.
   */
  #recordIdleTime(): void {
    const { clock, execute, state, time } = this.#context;
    const { history: { ageMsMax, floor, floorTimeMs, sizeBytes }, timeMs } = state();
    if (clock.now() < this.#idleWriteAt) return;
    const { share, msMin, msMax } = IDLE_WRITE;
    const idleMs = time.certainAgeMs(timeMs);
    const { jumps } = state().timeSetting;
    const isExpiryUnrecorded = floor > 0 && idleMs >= INTERVAL_MS &&
      time.certainAgeMs(floorTimeMs) > ageMsMax &&
      certainAgeMs({ nowMs: timeMs, jumps }, floorTimeMs) <= ageMsMax;
    const isDue = sizeBytes > 0 && idleMs >= Math.min(Math.max(msMin, share * ageMsMax), msMax);
    if (!isExpiryUnrecorded && !isDue) return;
    this.#idleWriteAt = clock.now() + Math.min(msMin, share * ageMsMax);
    void execute({ checks: [], mutations: [] }, clock.now() + limits.requestTimeoutMs);
  }

  /** Whether too little room would be left even after dropping the files that have only history. */
  get #lacksRoomWithoutHistory(): boolean {
    const { space, state } = this.#context;
    const lackingBytes = this.#wantedBytes - space.roomBytes;
    return lackingBytes > 0 && lackingBytes > state().history.fileBytes + this.#releasedBytes;
  }

  get #wantedBytes(): number {
    return historyRoomBytes(this.#diskBytes, this.#context.state().files.fileBytes);
  }

  /** The size of the value files that only snapshots still use. The next checkpoint frees them. */
  get #releasedBytes(): number {
    const { directory: { snapshots, values }, state } = this.#context;
    const { files } = state();
    return values.sizeBytes(snapshots.valueFiles().values().filter((file) => !files.uses(file)));
  }
}
