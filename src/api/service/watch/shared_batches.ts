/**
 * Reads the history for watches of ranges. Many watches of one range ask the same question after
 * each write, so the latest answers are kept. They get the same array of changes, which can be
 * encoded once.
 */

import { andThen, latin1Text, type MaybePromise } from "../../../base/mod.ts";
import type {
  KeyRange,
  KvState,
  LogEntryChangesBatch,
  LogEntryChangesQuery,
  Revision,
} from "../../../state/kv/mod.ts";

const BATCHES_MAX = 16;

type Batch = LogEntryChangesBatch | null;
type Known = { readonly after: Revision; readonly batch: MaybePromise<Batch> };

/** A cache key for what a watch reads: equal requests, and only those, have the same one. */
export function rangeIdOf({ start, end }: KeyRange, wantsPrevious = false): string {
  return `${wantsPrevious} ${start.length} ${latin1Text(start)}${
    end === null ? "" : ` ${latin1Text(end)}`
  }`;
}

export class ChangeBatchCache {
  readonly #batches = new Map<string, Known>();
  #history: unknown;
  #upTo: Revision = 0;

  /**
   * The changes of a range after the revision `after`, or null if some are no longer kept. For a
   * batch from the cache, `examined` is only the number of changes returned.
   */
  read(
    { history, changes }: KvState,
    after: Revision,
    query: LogEntryChangesQuery & { readonly rangeId: string },
  ): MaybePromise<Batch> {
    const { upTo, rangeId } = query;
    if (history !== this.#history || upTo !== this.#upTo) this.clear();
    [this.#history, this.#upTo] = [history, upTo];
    const known = this.#batches.get(rangeId);
    if (known?.after === after) {
      return andThen(known.batch, (batch) => {
        const isTooLong = query.isShort && (batch?.bytes ?? 0) > query.bytesMax;
        return isTooLong
          ? { changes: [], upTo: after, examined: 0, bytes: 0, isFull: true }
          : batch;
      });
    }
    const read = changes.entriesSince(after, query);
    const isWorthKeeping = (batch: Batch): batch is LogEntryChangesBatch =>
      (batch?.changes.length ?? 0) > 0;
    if (read instanceof Promise) {
      // The watches that come meanwhile wait for the same read.
      this.#keep(rangeId, { after, batch: read });
      void read.then((batch) => {
        if (this.#batches.get(rangeId)?.batch !== read) return;
        if (isWorthKeeping(batch)) this.#keep(rangeId, { after, batch });
        else this.#batches.delete(rangeId);
      });
    } else if (isWorthKeeping(read)) {
      this.#keep(rangeId, { after, batch: { ...read, examined: read.changes.length } });
    }
    return read;
  }

  /** Empties the cache. Call it regularly, as it can keep changes that the history has dropped. */
  clear(): void {
    this.#batches.clear();
    this.#history = undefined;
  }

  #keep(rangeId: string, known: Known): void {
    if (this.#batches.size >= BATCHES_MAX) this.#batches.clear();
    this.#batches.set(rangeId, known);
  }
}
