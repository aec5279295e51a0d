/** The requests and answers of the service. */

import type { Moment } from "../../model/mod.ts";
import type { Item, Revision } from "../../state/kv/mod.ts";

/**
 * `linearizable`: the answer reflects every write that was acknowledged before the read began.
 * `stale`: it may be older, but needs no other node.
 */
export type Consistency = "linearizable" | "stale";

export type RequestOptions = {
  /** Replaces the configured timeout for this request. It is capped at the node's maximum. */
  readonly timeoutMs?: number;
  /** Given if the protocol tells when the caller stops waiting. */
  readonly call?: { readonly isCancelled?: boolean } | undefined;
};

export type ReadOptions = RequestOptions & { readonly consistency: Consistency };

export type RevisionReadOptions = ReadOptions & {
  /** Reads the state of this moment instead of the newest one, if the node's history still has it. */
  readonly revision?: Moment | undefined;
};

/** Conditions on the existing item; all must hold. */
export type WriteConditions = {
  /** The item must have this revision. */
  readonly revision?: Revision;
  /** If true, the item must exist. If false, it must not. */
  readonly exists?: boolean;
};

export type CommandOptions = RequestOptions & {
  /** A write with this key happens once, even if the caller sends it repeatedly. */
  readonly idempotencyKey?: string | undefined;
  /** The job to which the write belongs, as the caller has written it. */
  readonly asJob?: string | undefined;
};

export type WriteOptions = CommandOptions & { readonly conditions?: WriteConditions };

/** The result of a request that was sent with an idempotency key. */
export type IdempotentRequestStatus =
  /** The request was executed or refused. If it is sent again, it gets the same answer. */
  | { readonly state: "done"; readonly atMs: number; readonly revision: Revision }
  | { readonly state: "refused"; readonly atMs: number }
  /** The request was not executed, unless that was before `forgottenMs` and is forgotten by now. */
  | { readonly state: "notSeen"; readonly forgottenMs: number };

export type ReadAnswer = { readonly item: Item | null; readonly consistency: Consistency };
/** The answer to a write. `replayed` marks the stored answer to a request that was sent before. */
export type WriteAnswer = { readonly revision: Revision; readonly replayed?: true };
export type PutAnswer = WriteAnswer & { readonly created: boolean };
export type DeleteAnswer = WriteAnswer & { readonly existed: boolean };
