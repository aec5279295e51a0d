/**
 * The queue of a lock, which is that of etcd's clients and of `client/helpers/lock.ts`: each
 * contender stores `NAME/LEASE` with its lease, and the key that was created first holds the lock.
 */

import { concat, err, ok, utf8 } from "../../../base/mod.ts";
import { isRunRecord } from "../../../model/mod.ts";
import {
  type ActionCheck,
  type ActionStep,
  type Item,
  itemVersionOrRevision,
  type KeyOrRange,
  type KeyValue,
  type LeaseId,
  type RangeQuery,
  type Revision,
} from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { Access, Caller } from "../access.ts";
import type { Answer, ServiceError } from "../errors.ts";
import { prefixRange } from "../key_ranges.ts";
import type { ActionService } from "../kv/actions.ts";
import type { ReadResult } from "../kv/range.ts";
import type { RequestOptions } from "../types.ts";
import type { KeyWatch } from "../watch/key_watch.ts";

export type QueueOptions = {
  readonly replica: Pick<Replica, "outage" | "departure">;
  readonly access: Access;
  readonly actions: ActionService;
  readonly watchKeys: (caller: Caller, keys: readonly Uint8Array[]) => Answer<KeyWatch>;
};

/** A key in a queue. `created` tells it from a later key with the same name. */
export type QueuedKey = { readonly key: Uint8Array; readonly created: Revision };

/** The first key of a queue, or null if it is empty. */
export type Holder = { readonly revision: Revision; readonly first: KeyValue | null };

const ANY: RangeQuery["created"] = [0, Number.MAX_SAFE_INTEGER];
const SLASH = utf8("/");

type QueueRequest = {
  readonly caller: Caller;
  readonly name: Uint8Array;
  readonly options: RequestOptions;
};

/** The keys of one lock, as one caller reads and writes them. */
export class Queue {
  readonly range;
  readonly #beganDrained: boolean;
  readonly #parts: QueueOptions;
  readonly #request: Omit<QueueRequest, "name">;

  constructor(parts: QueueOptions, { name, ...request }: QueueRequest) {
    this.#parts = parts;
    this.#beganDrained = parts.replica.departure === "drained";
    this.#request = request;
    // The name is copied, so that a waiter does not keep the buffer of its request.
    this.range = prefixRange(concat([name, SLASH]));
  }

  /** Whether this node ends the call. A drained node keeps those that it has accepted as such. */
  get isSentAway(): boolean {
    const { outage, departure } = this.#parts.replica;
    return outage !== null && !(this.#beganDrained && departure === "drained");
  }

  keyOf(lease: LeaseId): Uint8Array {
    return concat([this.range.start, utf8(lease.toString(16))]);
  }

  checkAccess(action: "read" | "watch"): ServiceError | null {
    return this.#parts.access.checkRange(this.#request.caller, action, this.range);
  }

  /** Reads leave out hidden keys, so a caller that cannot see the whole queue would jump it. */
  async run(step: ActionStep): ReturnType<ActionService["run"]> {
    const { caller, options } = this.#request;
    const done = await this.#parts.actions.run(caller, step, linearizable(options));
    const refused = done.ok ? this.checkAccess("read") : null;
    return refused === null ? done : err(refused);
  }

  /** The first key that was created after the revision `after`. */
  async holder(after: Revision = 0): Answer<Holder> {
    const created = [after + 1, ANY[1]] as const;
    const read = await this.run(rangeStep(this.range, { sortBy: "created", created }));
    if (!read.ok) return read;
    const [first = null] = itemsOf(read.value.result);
    const isRecord = first !== null && isRunRecord(first.key);
    return isRecord
      ? await this.holder(createdOf(first.item))
      : ok({ revision: read.value.revision, first });
  }

  watch(keys: readonly Uint8Array[]): Answer<KeyWatch> {
    return this.#parts.watchKeys(this.#request.caller, keys);
  }
}

// --- Steps ---------------------------------------------------------------------------------------

export function linearizable(options: RequestOptions) {
  // A waiter must still leave the queue after its call was cancelled.
  return { ...options, call: undefined, consistency: "linearizable" } as const;
}

export function isAt({ key, created }: QueuedKey): ActionCheck {
  return { keys: key, target: "created", relation: "equal", operand: BigInt(created) };
}

export function ifStep(
  checks: readonly ActionCheck[],
  steps: readonly ActionStep[],
  elseSteps: readonly ActionStep[] = [],
): ActionStep {
  return { kind: "if", checks, steps, elseSteps };
}

/** A value or lease of null keeps the present one. */
export function putStep(
  key: Uint8Array,
  value: Uint8Array | null,
  lease: LeaseId | null,
): ActionStep {
  return { kind: "put", key, value, lease, returnsPrevious: false };
}

export function deleteStep(keys: Uint8Array): ActionStep {
  return { kind: "delete", keys, returnsPrevious: false };
}

/** Reads the first item of `keys` in some order. */
export function rangeStep(keys: KeyOrRange, query: Partial<RangeQuery> = {}): ActionStep {
  const order = { sortBy: "key", descending: false, returns: "items" } as const;
  return { kind: "range", keys, limit: 1, ...order, revisions: ANY, created: ANY, ...query };
}

export function isBranch(result: ReadResult): result is Extract<ReadResult, { kind: "branch" }> {
  return result.kind === "branch";
}

/** A read with a limit of 1 is never streamed. */
export function itemsOf(result: ReadResult | undefined): readonly KeyValue[] {
  return result?.kind === "items" ? result.items as readonly KeyValue[] : [];
}

export function createdOf(item: Item): Revision {
  return itemVersionOrRevision(item, "created");
}
