/** How much history this node keeps. The history gives way before the disk becomes full. */

import { DiskError, limits } from "../../base/mod.ts";
import type { NodeContext } from "../context.ts";

const MIB = 1024 * 1024;
const DEFAULT_SHARE_OF_DISK = 1 / 10;
/** The history leaves this much of the disk free, for the log, a checkpoint and cleaning. */
const FREE = { shareOfDisk: 1 / 10, bytesMax: 2048 * MIB };
/** Even on a full disk, watches that keep up can read their changes. */
const HISTORY_BYTES_MIN = MIB;
const MEASURE_MS = 500;

type Context = NodeContext & { readonly time: { readonly estimateMs: number } };

export class HistoryLimits {
  readonly #context: Context;
  #measureAt = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  tick(): void {
    const { clock, state, time } = this.#context;
    if (clock.now() < this.#measureAt) return;
    this.apply();
    state().tidy(time.estimateMs);
  }

  /** Sets the limits of the state. Call it when the state is replaced. */
  apply(): void {
    const { clock, node, state } = this.#context;
    const { history } = state();
    this.#measureAt = clock.now() + MEASURE_MS;
    history.ageMsMax = node.storage.historyMs ?? limits.historyMs;
    try {
      history.bytesMax = this.#bytesMax();
    } catch (error) {
      // The last limit stays, and the log reports what is wrong with the disk.
      if (!(error instanceof DiskError)) throw error;
    }
  }

  #bytesMax(): number {
    const { node: { directory, storage, ports: { disk } }, state } = this.#context;
    const { files, history, values } = state();
    const diskBytes = disk.sizeBytes?.(directory);
    const wanted = storage.historyBytes ??
      (diskBytes === undefined ? limits.historyBytes : DEFAULT_SHARE_OF_DISK * diskBytes);
    const lackingBytes = Math.min(FREE.bytesMax, FREE.shareOfDisk * (diskBytes ?? 0)) +
      values.unwrittenBytes - disk.freeBytes(directory);
    if (lackingBytes <= 0) return wanted;
    const heldBytes = Math.min(history.sizeBytes, files.historyBytes);
    return Math.min(wanted, Math.max(HISTORY_BYTES_MIN, heldBytes - lackingBytes));
  }
}
