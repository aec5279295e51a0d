/** Follows the holder of a lock, for observers of an election. */

import { bytesEqual, ok, type Result } from "../../../base/mod.ts";
import type { Change, KeyOrRange, KeyValue, Revision } from "../../../state/kv/mod.ts";
import type { Answer, ServiceError } from "../errors.ts";
import type { RangeWatchRequest, WatchStream } from "../watch/range_watches.ts";
import { createdOf, type Queue, type QueuedKey } from "./queue.ts";

/** A holder with one of its values, and the revision at which that was seen. */
export type Observed = KeyValue & { readonly revision: Revision };

/** Reports each holder of a lock, and each value that it sets. */
export class HolderWatch {
  readonly #queue: Queue;
  readonly #stream: WatchStream<RangeWatchRequest>;
  /** The watch of the holder's key, or of the queue while it is empty. Null: read the queue. */
  #watch: RangeWatchRequest | null = null;
  #reported: QueuedKey & { readonly revision: Revision } | undefined;
  #isEnded = false;

  constructor(queue: Queue, stream: WatchStream<RangeWatchRequest>) {
    this.#queue = queue;
    this.#stream = stream;
  }

  /** Waits for the next holders or values; null after `end`. */
  async next(): Answer<Observed[] | null> {
    while (!this.#isEnded) {
      const seen = this.#watch === null ? await this.#read() : await this.#follow();
      if (!seen.ok || seen.value.length > 0) return seen;
    }
    return ok(null);
  }

  end(): void {
    this.#isEnded = true;
    this.#stream.end();
  }

  async #read(): Answer<Observed[]> {
    const read = await this.#queue.holder();
    if (!read.ok || this.#isEnded) return read.ok ? ok([]) : read;
    const { revision, first } = read.value;
    const added = this.#watchFrom(first?.key.slice() ?? this.#queue.range, revision + 1);
    if (!added.ok) return added;
    return ok(first === null ? [] : this.#news([{ ...first, revision }]));
  }

  async #follow(): Answer<Observed[]> {
    const stream = this.#stream;
    await stream.wait();
    const taken = takeChanges(stream);
    if (!taken.ok) return taken;
    const watch = this.#watch as RangeWatchRequest;
    const { changes, isLost } = taken.value;
    const isOfHolder = watch.keys instanceof Uint8Array;
    const values = isOfHolder ? valuesOf(this.#reported?.created, changes) : firstOf(changes);
    const newHolder = isOfHolder ? undefined : values[0];
    if (isLost || newHolder || values.length < changes.length) {
      stream.remove(watch);
      this.#watch = null;
    }
    const added = newHolder && this.#watchFrom(newHolder.key.slice(), newHolder.revision + 1);
    if (added?.ok === false) return added;
    return ok(this.#news(values.map(({ key, item, revision }) => ({ key, item, revision }))));
  }

  #watchFrom(keys: KeyOrRange, from: Revision) {
    return this.#stream.add(this.#watch = { keys, from, wantsProgress: false });
  }

  /** Leaves out a value that was reported before the queue had to be read again. */
  #news(seen: readonly Observed[]): Observed[] {
    return seen.filter(({ key, item }) => {
      const last = this.#reported;
      this.#reported = { key: key.slice(), created: createdOf(item), revision: item.revision };
      return item.revision !== last?.revision || !bytesEqual(key, last.key);
    });
  }
}

/** The changes of the holder's key until it is deleted, or replaced by a later one. */
function valuesOf(created: Revision | undefined, changes: readonly Change[]): Observed[] {
  const end = changes.findIndex(({ item }) => item === null || createdOf(item) !== created);
  return changes.slice(0, end < 0 ? Infinity : end).filter(isPut);
}

/** The key that takes the lock of an empty queue. Among several of one revision, a read decides. */
function firstOf([first, second]: readonly Change[]): Observed[] {
  return first && isPut(first) && first.revision !== second?.revision ? [first] : [];
}

function isPut(change: Change): change is Change & Observed {
  return change.item !== null;
}

type Taken = { readonly changes: readonly Change[]; readonly isLost: boolean };

function takeChanges(stream: WatchStream<RangeWatchRequest>): Result<Taken, ServiceError> {
  const events = stream.take();
  if (!events.ok) return events;
  return ok({
    changes: events.value.flatMap((event) => event.kind === "changes" ? event.changes : []),
    isLost: events.value.some(({ kind }) => kind === "compacted"),
  });
}
