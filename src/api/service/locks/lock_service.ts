/** Locks and elections for clients that leave the waiting to the server. */

import { EMPTY, err, ok } from "../../../base/mod.ts";
import type { LeaseId, Revision } from "../../../state/kv/mod.ts";
import type { Caller } from "../access.ts";
import { type Answer, refusal } from "../errors.ts";
import type { RequestOptions } from "../types.ts";
import type { RangeWatches } from "../watch/range_watches.ts";
import { Contender, PLACE_LOST } from "./contender.ts";
import { HolderWatch } from "./holder_watch.ts";
import {
  createdOf,
  deleteStep,
  type Holder,
  ifStep,
  isAt,
  isBranch,
  itemsOf,
  linearizable,
  putStep,
  Queue,
  type QueuedKey,
  type QueueOptions,
  rangeStep,
} from "./queue.ts";

export type LockServiceOptions = QueueOptions & { readonly rangeWatches: RangeWatches };

export type LockRequest = {
  readonly name: Uint8Array;
  readonly lease: LeaseId;
  /** The value of a candidate in an election. Without it, a key that exists keeps its value. */
  readonly value?: Uint8Array;
};

export const NOT_HOLDER = refusal("conditionFailed", "This key is no longer in the queue.");

export class LockService {
  readonly #options: LockServiceOptions;

  constructor(options: LockServiceOptions) {
    this.#options = options;
  }

  /** Joins a queue. A lease that is in it already keeps its place. */
  async join(caller: Caller, request: LockRequest, options: RequestOptions): Answer<Contender> {
    const { name, lease, value } = request;
    const queue = new Queue(this.#options, { caller, name, options });
    const refused = queue.checkAccess("read") ?? queue.checkAccess("watch");
    if (refused !== null) return err(refused);
    const key = queue.keyOf(lease);
    const operand = value ?? EMPTY;
    const put = putStep(key, operand, lease);
    const differs = { keys: key, target: "value", relation: "notEqual", operand } as const;
    const update = value === undefined ? [] : [ifStep([differs], [put])];
    const step = ifStep(
      [isAt({ key, created: 0 })],
      [put],
      [rangeStep(key, { returns: "keys" }), ...update],
    );
    const joined = await queue.run(step);
    if (!joined.ok) return joined;
    const { revision, result } = joined.value;
    const [stored] = isBranch(result) && !result.succeeded ? itemsOf(result.results[0]) : [];
    const place = { key, created: stored ? createdOf(stored.item) : revision };
    const contender = new Contender(queue, place, revision);
    const looked = await contender.look();
    const done = looked.ok && stored && !contender.isFirst ? await contender.takeOver() : looked;
    if (done.ok) return ok(contender);
    // An earlier call with this lease has given up just now.
    return stored && done.error === PLACE_LOST ? await this.join(caller, request, options) : done;
  }

  /** The first key of a queue. */
  holder(caller: Caller, name: Uint8Array, options: RequestOptions): Answer<Holder> {
    return new Queue(this.#options, { caller, name, options }).holder();
  }

  /** Sets the value of a key in a queue. The item keeps its lease. */
  async setValue(
    caller: Caller,
    { value, ...place }: QueuedKey & { readonly value: Uint8Array },
    options: RequestOptions,
  ): Answer<Revision> {
    const exists = { ...isAt({ key: place.key, created: 0 }), relation: "greater" } as const;
    const step = ifStep([isAt(place), exists], [putStep(place.key, value, null)]);
    const done = await this.#options.actions.run(caller, step, linearizable(options));
    if (!done.ok) return done;
    const { revision, result } = done.value;
    return isBranch(result) && result.succeeded ? ok(revision) : err(NOT_HOLDER);
  }

  /** Deletes a key of a queue. Nothing happens if it has gone, or is a later one. */
  async leave(caller: Caller, place: QueuedKey, options: RequestOptions): Answer<Revision> {
    const step = ifStep([isAt(place)], [deleteStep(place.key)]);
    const done = await this.#options.actions.run(caller, step, linearizable(options));
    return done.ok ? ok(done.value.revision) : done;
  }

  /** Follows the first key of a queue, and its values. */
  async observe(caller: Caller, name: Uint8Array): Answer<HolderWatch> {
    const queue = new Queue(this.#options, { caller, name, options: {} });
    const refused = queue.checkAccess("read") ?? queue.checkAccess("watch");
    if (refused !== null) return err(refused);
    const stream = await this.#options.rangeWatches.open(caller, { needsLeader: true });
    return stream.ok ? ok(new HolderWatch(queue, stream.value)) : stream;
  }
}
