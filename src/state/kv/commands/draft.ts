/**
 * The items as a transaction sees them while it is planned. The state itself is not changed yet.
 *
 * The steps of a transaction are applied to a draft. If one is impossible, the draft is dropped.
 * Otherwise it becomes plain puts and deletes, which are all that digest, snapshots and history
 * know.
 */

import { compareBytes, latin1Bytes, latin1Text, limits, type Result } from "../../../base/mod.ts";
import { FORMER_BYTES_MAX, type StrictKind } from "../../../model/mod.ts";
import { versionAfterRewrite, withValue } from "../items/items.ts";
import { expiryTimeMs } from "../items/expiries.ts";
import { leaseIdOfLifetime, type Leases } from "../items/leases.ts";
import type {
  CommandRefusalReason,
  Item,
  KeyMutation,
  KeyRange,
  Lifetime,
  Put,
  Revision,
  StoredItem,
} from "../types.ts";
import { withKeptType } from "./put_types.ts";
import type { NeededValues } from "./needed_values.ts";

/** An item from before the transaction, or one that the transaction has written. */
export type DraftItem = StoredItem | Item;
export type KeyAndDraftItem = { readonly key: Uint8Array; readonly item: DraftItem };

/** The log entry that is planned. */
export type PlannedEntry = {
  readonly revision: Revision;
  readonly timeMs: number;
  readonly values: NeededValues;
};

/** The state before the transaction. */
export type StateBefore = {
  readonly leases: Pick<Leases, "get">;
  find(key: Uint8Array): StoredItem | undefined;
  range(range: KeyRange, reverse: boolean): Iterable<StoredItem>;
  count(range: KeyRange): number;
  /** Whether the format level allows deleting a range of any size. */
  readonly clearsRanges: boolean;
  /** Whether the format level lets keys keep their types. */
  readonly keepsTypes: boolean;
};

type ExceededLimit = Extract<
  CommandRefusalReason,
  "tooManyItems" | "tooManyBytes" | "resultsTooLong"
>;

export class TransactionDraft {
  readonly mutations: KeyMutation[] = [];
  readonly before: StateBefore;
  readonly revision: Revision;
  /** A range with too many items to list. It is deleted before the mutations are applied. */
  cleared: KeyRange | null = null;
  readonly #entry: PlannedEntry;
  #items = 0;
  #bytesRead = 0;
  #bytesWritten = 0;
  #bytesCompared = 0;
  /** The changed items by their key as Latin-1 text. A deleted item is null. */
  readonly #changed = new Map<string, Item | null>();
  /** The items of the last `deleteRange`. To save time, they enter `#changed` at the next read. */
  #deleted: readonly KeyAndDraftItem[] = [];

  constructor(before: StateBefore, entry: PlannedEntry) {
    this.before = before;
    this.revision = entry.revision;
    this.#entry = entry;
  }

  /** Whether a value was not at hand, so that planning goes on only to find the other values. */
  get isLacking(): boolean {
    return this.#entry.values.isLacking;
  }

  /** The item with its value, which may be cut off after `bytesMax`. */
  load(item: DraftItem, bytesMax = Infinity): Item {
    return "value" in item ? item : withValue(item, this.#entry.values.get(item, bytesMax));
  }

  /** The item, with zeros in place of a value of which only the length matters. */
  withLength(item: DraftItem, length: number): Item {
    return { ...this.load(item, 0), value: new Uint8Array(length) };
  }

  /** Loads an item that is of use only if its value has at most `bytesMax`. */
  loadIfShort(item: DraftItem, bytesMax: number): Item {
    return valueBytesOf(item) > bytesMax ? this.withLength(item, bytesMax + 1) : this.load(item);
  }

  /** Loads an item whose value was counted. Beyond a limit there is no result, so none is read. */
  loadResult(item: DraftItem): Item {
    return this.load(item, this.exceededLimit === null ? Infinity : 0);
  }

  /** The cost of planning so far: the items accessed, and the bytes read, written or compared. */
  get cost(): { readonly items: number; readonly bytes: number } {
    return {
      items: this.#items,
      bytes: this.#bytesRead + this.#bytesWritten + this.#bytesCompared,
    };
  }

  /** The limit that the transaction has exceeded, or null. */
  get exceededLimit(): ExceededLimit | null {
    if (this.#items > limits.transactionItemsMax) return "tooManyItems";
    if (this.#bytesWritten > limits.transactionBytesMax) return "tooManyBytes";
    if (this.#bytesCompared > limits.comparedBytesMax) return "tooManyBytes";
    return this.#bytesRead > limits.transactionResultBytesMax ? "resultsTooLong" : null;
  }

  /** Counts an item that the caller read directly from `before` towards the limit on items. */
  countItem(): void {
    this.#items++;
  }

  /** Counts bytes of values before they are compared or sorted. */
  countCompared(bytes: number): void {
    this.#bytesCompared += bytes;
  }

  /** Counts bytes towards the size limit of the result. */
  countReturned(bytes: number): void {
    this.#bytesRead += bytes;
  }

  /** A caller that has the key as Latin-1 text saves its conversion by passing it. */
  get(key: Uint8Array, text?: string): DraftItem | null {
    this.#items++;
    return this.peek(key, text);
  }

  /** Like `get`, for an item that the same step counts anyway. */
  peek(key: Uint8Array, text?: string): DraftItem | null {
    this.#flushDeleted();
    const changed = this.#changed.size === 0
      ? undefined
      : this.#changed.get(text ?? latin1Text(key));
    if (changed !== undefined) return changed;
    return this.cleared && isInRange(key, this.cleared) ? null : this.before.find(key) ?? null;
  }

  /** The items in `range`, in order. It stops once the transaction's item limit is exceeded. */
  range(range: KeyRange): KeyAndDraftItem[] {
    this.#flushDeleted();
    const texts = new Set<string>();
    const [low, high] = [latin1Text(range.start), range.end && latin1Text(range.end)];
    for (const text of this.#changed.keys()) {
      if (text >= low && (high === null || text < high)) texts.add(text);
    }
    const room = limits.transactionItemsMax - this.#items;
    const items: KeyAndDraftItem[] = [];
    if (texts.size === 0) {
      for (const item of this.#storedItems(range)) {
        if (items.length > room) break;
        items.push({ key: item.key, item });
      }
      this.#items += items.length;
      return items;
    }
    for (const { key } of this.#storedItems(range)) {
      if (texts.size > room) break;
      texts.add(latin1Text(key));
    }
    for (const key of [...texts].sort().map(latin1Bytes)) {
      const item = this.get(key);
      if (item !== null) items.push({ key, item });
    }
    return items;
  }

  /** The put with the type that its key keeps, or the kind of value that the key needs. */
  typed(put: Put): Result<Put, StrictKind> {
    return withKeptType(put, this.peek(put.key), (item) => this.load(item, FORMER_BYTES_MAX).value);
  }

  /** Plans a put, and returns the item that it replaces. */
  put(put: Put): DraftItem | null {
    const { key, value, contentType, lifetime } = put;
    const { revision } = this;
    const text = latin1Text(key);
    const previous = this.get(key, text);
    const counts = previous && versionAfterRewrite(previous, revision);
    const isRewritten = counts !== null && counts.version > 1;
    this.#changed.set(text, {
      value,
      contentType,
      revision,
      expiresMs: expiryTimeMs(lifetime, this.#entry.timeMs) || undefined,
      created: isRewritten ? counts.created : undefined,
      version: isRewritten ? counts.version : undefined,
      lease: leaseIdOfLifetime(lifetime),
    });
    this.#bytesWritten += value.length;
    this.mutations.push(put);
    return previous;
  }

  /** Plans to delete the item under `key`, and returns it. */
  delete(key: Uint8Array): DraftItem | null {
    const text = latin1Text(key);
    const previous = this.get(key, text);
    if (previous === null) return null;
    this.#changed.set(text, null);
    this.mutations.push({ kind: "delete", key });
    return previous;
  }

  /** Plans to delete all items in `range`, and returns their number. One range may have any size. */
  clearRange(range: KeyRange): number {
    const { before } = this;
    const earlier = this.mutations.filter(({ key }) => isInRange(key, range));
    const mayBeLarge = before.clearsRanges && this.cleared === null &&
      earlier.every(({ kind }) => kind === "delete");
    const count = mayBeLarge ? before.count(range) - earlier.length : 0;
    if (count <= limits.transactionItemsMax - this.#items) return this.deleteRange(range).length;
    this.cleared = range;
    return count;
  }

  /** Plans to delete all items in `range`, and returns them. */
  deleteRange(range: KeyRange): readonly KeyAndDraftItem[] {
    this.#deleted = this.range(range);
    for (const { key } of this.#deleted) this.mutations.push({ kind: "delete", key });
    return this.#deleted;
  }

  /** The items from before the transaction, without those of the cleared range. */
  *#storedItems(range: KeyRange): Iterable<StoredItem> {
    const { cleared, before } = this;
    if (cleared === null) return yield* before.range(range, false);
    const { start, end } = range;
    if (compareBytes(start, cleared.start) < 0) {
      const isBelow = end !== null && compareBytes(end, cleared.start) < 0;
      yield* before.range({ start, end: isBelow ? end : cleared.start }, false);
    }
    if (cleared.end === null) return;
    const isAbove = compareBytes(start, cleared.end) > 0;
    yield* before.range({ start: isAbove ? start : cleared.end, end }, false);
  }

  #flushDeleted(): void {
    if (this.#deleted.length === 0) return;
    for (const { key } of this.#deleted) this.#changed.set(latin1Text(key), null);
    this.#deleted = [];
  }
}

function isInRange(key: Uint8Array, { start, end }: KeyRange): boolean {
  return compareBytes(key, start) >= 0 && (end === null || compareBytes(key, end) < 0);
}

/** The lifetime with which a put keeps the expiry time or lease of `item`. */
export function preservedLifetime(item: DraftItem | null): { readonly lifetime?: Lifetime } {
  if (item?.lease !== undefined) return { lifetime: { lease: item.lease } };
  return item?.expiresMs ? { lifetime: { atMs: item.expiresMs } } : {};
}

export function valueBytesOf(item: DraftItem): number {
  return "value" in item ? item.value.length : item.length;
}
