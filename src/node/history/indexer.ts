/** Keeps the index of the history up to date, in the background. */

import { finishPaced, type KvState } from "../../state/kv/mod.ts";
import { rareBranch } from "../../base/mod.ts";
import type { NodeContext } from "../core/context.ts";
import { pauseWhenBusy } from "../core/pace.ts";
import type { HistoryLimits } from "./limits.ts";

type Context = NodeContext & { readonly historyLimits: HistoryLimits };

/** After a start, the election and the first requests need the processor more than a long history. */
const AFTER_START_MS = 1_500;
/** The pause after an attempt that has failed, as for a lack of file descriptors. */
const RETRY_MS = 1_000;
const MERGED = rareBranch("history: runs merged");

export class HistoryIndexer {
  readonly #context: Context;
  readonly #closed = new AbortController();
  #dueAt: number | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  close(): void {
    this.#closed.abort();
  }

  tick(): void {
    const { clock, state, historyLimits } = this.#context;
    const { history } = state();
    this.#dueAt ??= clock.now() + (history.isMeasured ? 0 : AFTER_START_MS);
    if (clock.now() < this.#dueAt) return;
    if (history.isMeasured && !(history.index.isBehind && historyLimits.hasRoomForIndex)) return;
    this.#dueAt = Infinity;
    void this.#work(state()).then((isDone) => this.#dueAt = clock.now() + (isDone ? 0 : RETRY_MS));
  }

  async #work(state: KvState): Promise<boolean> {
    const { isStopped, historyLimits } = this.#context;
    const { history, history: { index }, values } = state;
    const { signal } = this.#closed;
    const rest = pauseWhenBusy(this.#context, { hasTinySteps: true, signal });
    const pause = () => rest().then(() => !isStopped() && !state.isClosed);
    const pauseToWrite = async () =>
      (await values.room({ waitsForSpace: false })).ok && await pause() &&
      historyLimits.hasRoomForIndex;
    if (!history.isMeasured && !await finishPaced(history.measure(), pause)) return false;
    while (await pauseToWrite() && await finishPaced(index.extend(), pauseToWrite)) {
      if (index.roots.at(-1)?.level) MERGED();
    }
    return !index.isBehind;
  }
}
