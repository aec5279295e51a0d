/**
 * A caller that waits in the queue of a lock.
 *
 * Invariants:
 * - only a linearizable read of the whole queue decides who is first;
 * - a waiter that gives up removes its key only while another key is before it. A second call with
 *   the same lease may have been told that it holds the lock, but not before that one has gone;
 * - of several waiting calls with one lease, only the latest removes the key.
 */

import { err, ok, printedKey } from "../../../base/mod.ts";
import { isRunRecord } from "../../../model/mod.ts";
import type { Revision } from "../../../state/kv/mod.ts";
import { type Answer, refusal, type ServiceError } from "../errors.ts";
import type { KeyWatch } from "../watch/key_watch.ts";
import {
  createdOf,
  deleteStep,
  ifStep,
  isAt,
  isBranch,
  itemsOf,
  putStep,
  type Queue,
  type QueuedKey,
  rangeStep,
} from "./queue.ts";

/** The error of a waiter whose key was deleted, usually because its lease has ended. */
export const PLACE_LOST = refusal("leaseMissing", "The waiter's key or lease has ended.");
const INTERRUPTED = refusal("stopping", "The wait was ended; call again with the same lease.");

export class Contender {
  readonly place: QueuedKey;
  /** The revision of the write that has joined the queue, or has found the key in it. */
  readonly joinedAt: Revision;
  /** The revision at which the queue was last read. */
  revision: Revision = 0;
  readonly #queue: Queue;
  /** The key directly before this one; null if this one is first. */
  #before: QueuedKey & { readonly isLeased: boolean } | null = null;
  /** The revision at which this call has last written the key. */
  #writtenAt: Revision;
  #watch: KeyWatch | undefined;
  #isEnded = false;

  constructor(queue: Queue, place: QueuedKey, joinedAt: Revision) {
    this.joinedAt = this.#writtenAt = joinedAt;
    this.#queue = queue;
    this.place = place;
  }

  get isFirst(): boolean {
    return this.#before === null;
  }

  /** Reads which key is before this one. Fails if this one has gone. */
  async look(below: Revision = this.place.created): Answer<void> {
    const created = [0, below - 1] as const;
    const last = { sortBy: "created", descending: true, returns: "keys", created } as const;
    const step = ifStep([isAt(this.place)], [rangeStep(this.#queue.range, last)]);
    const read = await this.#queue.run(step);
    if (!read.ok) return read;
    const { revision, result } = read.value;
    if (!isBranch(result) || !result.succeeded) return err(PLACE_LOST);
    const [before] = itemsOf(result.results[0]);
    const lease = before?.item.lease;
    if (before && isRunRecord(before.key)) return await this.look(createdOf(before.item));
    this.#before = before
      ? { key: before.key, created: createdOf(before.item), isLeased: lease !== undefined }
      : null;
    this.revision = revision;
    return ok();
  }

  /** Writes a key that an earlier call has stored, so that this one no longer removes it. */
  async takeOver(): Answer<void> {
    const done = await this.#queue.run(
      ifStep([isAt(this.place)], [putStep(this.place.key, null, null)]),
    );
    if (!done.ok) return done;
    const { revision, result } = done.value;
    this.#writtenAt = revision;
    return isBranch(result) && result.succeeded ? ok() : err(PLACE_LOST);
  }

  /** Waits until this key is first. If that fails or `end` is called, it leaves the queue. */
  async untilFirst(): Answer<void> {
    while (this.#before !== null) {
      const waited = this.#before.isLeased
        ? await this.#untilOneIsGone([this.place, this.#before])
        : err(dataInQueue(this.#before));
      const looked = waited.ok && !this.#isEnded ? await this.look() : waited;
      if (looked.ok && !this.#isEnded) continue;
      const error = looked.ok ? INTERRUPTED : looked.error;
      // A waiter that is sent to another node keeps its place.
      if (error !== PLACE_LOST && !this.#queue.isSentAway) await this.#withdraw();
      return err(error);
    }
    return ok();
  }

  end(): void {
    this.#isEnded = true;
    this.#watch?.end();
  }

  /** Also returns if the watch ends, because the next read then tells why. */
  async #untilOneIsGone(places: readonly QueuedKey[]): Answer<void> {
    const begun = await this.#queue.watch(places.map(({ key }) => key));
    if (!begun.ok) return begun;
    const watch = this.#watch = begun.value;
    while (!this.#isEnded && await allStay(watch, places));
    watch.end();
    return ok();
  }

  /** If this fails, the key stays until its lease ends, as it does if the node dies. */
  async #withdraw(): Promise<void> {
    const { key } = this.place;
    const operand = BigInt(this.#writtenAt);
    const isOwn = { keys: key, target: "revision", relation: "equal", operand } as const;
    while (this.#before !== null) {
      const step = ifStep([isAt(this.#before)], [ifStep([isOwn], [deleteStep(key)])]);
      const done = await this.#queue.run(step);
      const isOver = !done.ok || (isBranch(done.value.result) && done.value.result.succeeded);
      if (isOver || !(await this.look()).ok) return;
    }
  }
}

/** etcd would wait forever. Any key with a lease is waited for, as its clients name theirs freely. */
function dataInQueue({ key }: QueuedKey): ServiceError {
  const detail = `${printedKey(key)} has no lease, so it is other data in the queue of the lock; ` +
    "give the lock a name that has no keys under it.";
  return refusal("conditionFailed", detail);
}

async function allStay(watch: KeyWatch, places: readonly QueuedKey[]): Promise<boolean> {
  const states = await watch.next();
  return states?.every(({ item }, at) => item && createdOf(item) === places[at]?.created) ?? false;
}
