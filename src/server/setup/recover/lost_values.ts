/**
 * The values that a recovered state cannot read. They are taken from its log or from other data
 * directories, and if none has them, their items are removed.
 */

import { type Clock, err, type Hash, limits, ok, type Result } from "../../../base/mod.ts";
import {
  describeUnreadable,
  type KvState,
  type StoredItem,
  type Unreadable,
} from "../../../state/kv/mod.ts";
import { findVersion, valueWrittenBy } from "../../../node/mod.ts";
import { type Entry, type Index, termStartFromEntry } from "../../../consensus/raft/mod.ts";
import type { StoppedDirectory } from "../../../storage/mod.ts";
import type { Repairer } from "../../../state/values/mod.ts";

export type LostValues = {
  /** The number of keys whose values were lost, and the first few of them. */
  readonly count: number;
  readonly keys: readonly Uint8Array[];
  /** What is wrong with the first value. */
  readonly fault: string;
  /** Whether the log was left out from an entry on, because that needs a lost value. */
  readonly endsLog: boolean;
};

const NAMED_KEYS_MAX = 5;
const PIECE = { itemsMax: 4_096, bytesMax: 16 * limits.turnBytesMax };

type OtherDirectory = Pick<StoppedDirectory, "entriesBefore"> & {
  /** From this index on, its log has other entries. */
  readonly unsharedFrom: Index;
  load(): Promise<KvState | undefined>;
};

/** Finds values in the log of `own`, and then in other logs and states, which are read on demand. */
export function repairFrom(
  own: Pick<StoppedDirectory, "entriesBefore" | "recovered">,
  others: readonly OtherDirectory[],
  { clock, hash }: { readonly clock: Clock; readonly hash: Hash },
): Repairer {
  const { snapshot } = own.recovered;
  const ownLog = own.entriesBefore(snapshot);
  const logs = others.map(({ entriesBefore }) => entriesBefore(snapshot));
  const states: Promise<KvState | undefined>[] = [];
  return async ({ wanted }, cached) => {
    const { key, revision, check } = wanted;
    if (cached !== undefined || key === undefined || revision === undefined) return cached ?? null;
    const valueIn = (entry: Entry | undefined) =>
      entry && valueWrittenBy(entry, { ...wanted, key, revision }, hash)?.slice();
    const logged = valueIn(ownLog(revision));
    if (logged !== undefined) return logged;
    const start = snapshot.termStarts?.findLast(({ index }) => index <= revision);
    for (const [at, { unsharedFrom, load }] of others.entries()) {
      // Behind damage, only the unique id of its term shows that an entry is of the same history.
      const first = start && logs[at]?.(start.index);
      const hasSameTerm = first !== undefined && termStartFromEntry(first)?.id === start?.id;
      const isShared = revision < unsharedFrom;
      const entry = isShared || hasSameTerm ? logs[at]?.(revision) : undefined;
      // A fork may have begun a term at another index than the term with that number here.
      const logged = start === undefined || entry?.term === start.term ? valueIn(entry) : undefined;
      if (logged !== undefined) return logged;
      const state = isShared ? await (states[at] ??= load()) : undefined;
      if (state === undefined || state.applied < revision) continue;
      const version = { key, revision, asOf: revision };
      const stored = await findVersion(state, version, { clock, searchMs: Infinity });
      const read = stored && await state.values.readAll([stored], "bulk");
      const value = read?.ok ? read.value[0] : undefined;
      if (value !== undefined && hash.crc32(value) === check) return value;
    }
    return null;
  };
}

export class ValueSalvage {
  readonly #state: KvState;
  readonly #maySalvage: boolean;
  readonly #named: Uint8Array[] = [];
  #count = 0;
  #first: Unreadable | undefined;
  #endsLog = false;

  constructor(state: KvState, { maySalvage }: { readonly maySalvage: boolean }) {
    this.#state = state;
    this.#maySalvage = maySalvage;
  }

  get lost(): LostValues | undefined {
    const [count, keys, endsLog] = [this.#count, this.#named, this.#endsLog];
    return this.#first && { count, keys, endsLog, fault: describeUnreadable(this.#first) };
  }

  /**
   * Applies the log up to the first entry that needs a lost value. Going on without that value
   * would make a state that the cluster never had.
   */
  async applyAll(
    entries: readonly Entry[],
    pause: () => Promise<void>,
  ): Promise<Result<void, Unreadable>> {
    const state = this.#state;
    for (const [count, { kind, index, payload }] of entries.entries()) {
      if (count % limits.applyEntriesPerTurnMax === 0) await pause();
      if (kind !== "command") {
        state.applyOther(index);
        continue;
      }
      for (const needed = state.neededValues(); state.apply(index, payload, needed) === null;) {
        const loaded = await needed.load("apply");
        if (loaded.ok) continue;
        this.#endsLog = true;
        return this.#giveUp(loaded.error);
      }
    }
    return ok();
  }

  /** Removes the item with this value, or fails if that is not allowed or the value may be sound. */
  #giveUp(unreadable: Unreadable): Result<void, Unreadable> {
    const { kind, wanted: { key } } = unreadable;
    if (!this.#maySalvage || kind !== "damaged" || key === undefined) return err(unreadable);
    this.#first ??= unreadable;
    if (this.#count++ < NAMED_KEYS_MAX) this.#named.push(key.slice());
    this.#state.discard(key);
    return ok();
  }

  /** Reads all values, a piece at a time. */
  async checkAll(pause: () => Promise<void>): Promise<Result<void, Unreadable>> {
    const state = this.#state;
    for (const file of state.files.live()) {
      for (const piece of piecesOf(state.itemsIn(file))) {
        for (const outcome of await state.values.readEach(piece, "check")) {
          const handled = outcome instanceof Uint8Array ? ok() : this.#giveUp(outcome);
          if (!handled.ok) return handled;
        }
        await pause();
      }
    }
    return ok();
  }
}

function* piecesOf(items: Iterable<StoredItem | null>): Generator<StoredItem[]> {
  let [piece, bytes] = [[] as StoredItem[], 0];
  for (const stored of items) {
    if (stored === null) continue;
    // The key is copied, because removing an item may move the keys of others.
    piece.push({ ...stored, key: stored.key.slice() });
    bytes += stored.length;
    if (piece.length < PIECE.itemsMax && bytes < PIECE.bytesMax) continue;
    yield piece;
    [piece, bytes] = [[], 0];
  }
  yield piece;
}
