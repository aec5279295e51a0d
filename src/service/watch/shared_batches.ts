/**
 * Reads the history for watches of ranges. Many watches of one range ask the same question after each
 * write, so the latest answers are kept. They get the same array of changes, which can be encoded once.
 */

import { latin1Text } from "../../base/mod.ts";
import type { EntryBatch, EntryQuery, KeyRange, KvState, Revision } from "../../kv/mod.ts";

const BATCHES_MAX = 16;

/** `name` is from {@link nameOf}. */
export type NamedRange = { readonly range: KeyRange; readonly name: string };

export function nameOf({ start, end }: KeyRange): string {
  return `${start.length} ${latin1Text(start)}${end === null ? "" : ` ${latin1Text(end)}`}`;
}

export class SharedBatches {
  readonly #batches = new Map<string, { readonly after: Revision; readonly batch: EntryBatch }>();
  #history: unknown;
  #upTo: Revision = 0;

  /** As `History.entriesSince`, but a batch that is shared has examined only its own changes. */
  read(
    { history }: KvState,
    { range, name, cursor }: NamedRange & { readonly cursor: Revision },
    query: Omit<EntryQuery, "range">,
  ): EntryBatch | null {
    const { upTo, countMax, bytesMax } = query;
    if (history !== this.#history || upTo !== this.#upTo) this.clear();
    [this.#history, this.#upTo] = [history, upTo];
    const known = this.#batches.get(name);
    if (known?.after === cursor) return known.batch;
    const batch = history.entriesSince(cursor, { range, upTo, countMax, bytesMax });
    if (batch !== null && batch.changes.length > 0) {
      if (this.#batches.size >= BATCHES_MAX) this.#batches.clear();
      this.#batches.set(name, {
        after: cursor,
        batch: { ...batch, examined: batch.changes.length },
      });
    }
    return batch;
  }

  /** Call it regularly, because batches keep memory in use that the history may have given up. */
  clear(): void {
    this.#batches.clear();
    this.#history = undefined;
  }
}
