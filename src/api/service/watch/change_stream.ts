/** The changes of a revision that is too long to keep in memory, which are read while they are sent. */

import { limits } from "../../../base/mod.ts";
import type { Change, KvState, LongEntry } from "../../../state/kv/mod.ts";
import { UNREADABLE_HISTORY } from "../errors.ts";
import { HeldBytes, type ItemStream, withZeros } from "../kv/item_stream.ts";
import type { Turns } from "../sharing/scheduler.ts";

export type ChangeStream = ItemStream<Change>;

type Options = {
  readonly state: KvState;
  readonly turns: Turns;
  readonly wantsPrevious: boolean;
  /** It must judge a change alike in every call, or an answer would not have its measured length. */
  readonly isWanted: (change: { readonly key: Uint8Array; readonly item: unknown }) => boolean;
};

export function changeStreamOf(long: LongEntry, options: Options): ChangeStream {
  const { state, turns, wantsPrevious, isWanted } = options;
  const held = new HeldBytes(limits.watchBytesPerTurnMax);
  async function* read({ onlyMeasures } = { onlyMeasures: false }): ReturnType<ChangeStream> {
    for await (const all of long.pages()) {
      if (all === null) return yield null;
      await turns.pause();
      const page = all.filter(isWanted);
      if (page.length === 0) continue;
      const unread = page.map(({ item, previous, ...change }) => ({
        ...change,
        item: item && withZeros(item).item,
        previous: wantsPrevious ? previous && withZeros(previous).item : null,
      }));
      if (onlyMeasures) {
        yield unread;
        continue;
      }
      const bytes = unread.reduce(
        (sum, { item, previous }) =>
          sum + (item?.value.length ?? 0) + (previous?.value.length ?? 0),
        0,
      );
      await held.nextPart(bytes, turns);
      const loading = Promise.resolve(state.changes.load(page, wantsPrevious));
      const loaded = await turns.awaitDisk(loading, bytes);
      yield loaded;
      if (loaded === null) return;
    }
  }
  return Object.assign(read, { failure: () => UNREADABLE_HISTORY, heldBytes: held.total });
}
