/** The requests and answers of the service. */

import type { Item, Revision } from "../kv/mod.ts";

/**
 * `linearizable`: the answer reflects every write that was acknowledged before the read began.
 * `stale`: it may be older, but needs no other node.
 */
export type Consistency = "linearizable" | "stale";

export type RequestOptions = {
  /** Absent: the configured timeout. Limited to the maximum. */
  readonly timeoutMs?: number;
};

export type ReadOptions = RequestOptions & { readonly consistency: Consistency };

export type RevisionReadOptions = ReadOptions & {
  /** The items as of this revision, if the node still has the changes since then. Absent: the newest. */
  readonly revision?: Revision | undefined;
};

/** Conditions on the existing item; all must hold. */
export type WriteConditions = {
  /** The item has this revision. */
  readonly revision?: Revision;
  /** There is an item, or there is none. */
  readonly exists?: boolean;
};

export type CommandOptions = RequestOptions & {
  /** A write with this key happens once, even if the caller sends it repeatedly. */
  readonly idempotencyKey?: string | undefined;
};

export type WriteOptions = CommandOptions & { readonly conditions?: WriteConditions };

/** The result of a request that was sent with an idempotency key. */
export type RequestView =
  /** It was executed or refused. If it is sent again, it gets the same answer. */
  | { readonly state: "done"; readonly atMs: number; readonly revision: Revision }
  | { readonly state: "refused"; readonly atMs: number }
  /**
   * It has not been executed, unless that was before `forgottenMs`: older requests are forgotten.
   */
  | { readonly state: "notSeen"; readonly forgottenMs: number };

export type ReadAnswer = { readonly item: Item | null; readonly consistency: Consistency };
/** `replayed`: the request was sent before, and this is its first answer again. */
export type WriteAnswer = { readonly revision: Revision; readonly replayed?: true };
export type PutAnswer = WriteAnswer & { readonly created: boolean };
export type DeleteAnswer = WriteAnswer & { readonly existed: boolean };
