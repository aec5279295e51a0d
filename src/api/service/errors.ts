/**
 * The errors of the service. Each protocol has a table of its own that says how it reports them,
 * such as `api/http/errors.ts`.
 *
 * Every error says whether the request may have had an effect, because a client must not send a
 * write again while it does not know whether the first one happened.
 */

import { limits, type Result } from "../../base/mod.ts";
import type { Failure, MemberError } from "../../node/mod.ts";
import {
  type CommandRefusalReason,
  describeUnreadable,
  LOST_VALUE_ADVICE,
  type Revision,
  type Unreadable,
} from "../../state/kv/mod.ts";
import type { Action } from "../../model/access/mod.ts";

/**
 * For each error code, the seconds after which the same request may succeed, or null if it would
 * fail again. A write whose effect is unknown must not be sent again, whatever this table says.
 */
export const retryAfterSeconds = {
  // The request is not valid, or does not fit what is stored.
  parameterInvalid: null,
  bodyInvalid: null,
  keyEmpty: null,
  keyTooLong: null,
  valueTooLarge: null,
  contentTypeInvalid: null,
  idempotencyKeyInvalid: null,
  idempotencyKeyReused: null,
  resultErased: null,
  conditionFailed: null,
  stepFailed: null,
  typeMismatch: null,
  unauthenticated: null,
  forbidden: null,
  tokenInvalid: null,
  tokenMissing: null,
  tokenExists: null,
  loginRefused: null,
  policyInvalid: null,
  policyLocksOut: null,
  policyMissing: null,
  policyExists: null,
  authorityMissing: null,
  certificateInvalid: null,
  certificateMissing: null,
  rotationRefused: null,
  keysAbsent: null,
  keysInvalid: null,
  upgradeIncomplete: null,
  clockRefused: null,
  nodeElsewhere: null,
  memberUnknown: null,
  memberRefused: null,
  outdated: null,
  quotaMissing: null,
  leaseMissing: null,
  leaseExists: null,
  itemMissing: null,
  revisionCompacted: null,
  revisionFuture: null,

  // The request is valid, but this node or the cluster could not serve it.
  policyLoading: 1,
  authorityPending: 1,
  noLeader: 1,
  overloaded: 1,
  leaderChanged: 1,
  timeout: 1,
  joining: 1,
  stopping: 1,
  dataWrong: 1,
  diskFull: 10,
  recordsFull: null,
  leaseLimit: null,
  quotaExceeded: null,
  nodeNeeded: 10,
} as const satisfies Record<string, number | null>;

export type ErrorCode = keyof typeof retryAfterSeconds;

/**
 * Whether a failed request has changed anything. With `unknown`, a write may have happened, or
 * still may.
 */
export type Effect = "none" | "unknown";

export type ServiceError = {
  readonly code: ErrorCode;
  readonly effect: Effect;
  /** One sentence that says what went wrong with this request. */
  readonly detail: string;
  /** The leader, if this node knows it. */
  readonly leader?: string;
  /** With `conditionFailed`: the revision that the key has, 0 if there is no item. */
  readonly revision?: Revision;
  /** The request was sent before with the same idempotency key, and this was the answer then. */
  readonly replayed?: true;
  /** With `outdated`: the present revision, to send as `Keva-As-Of` when retrying. */
  readonly asOf?: string;
  /** With `quotaExceeded`: it is the quota of a prefix, not that of the cluster. */
  readonly isOfPrefix?: true;
  /** With `dataWrong`: the node serves clients, but no node has supplied one of its values. */
  readonly isValueLost?: true;
  /** With `unauthenticated`: the request has neither a token nor a client certificate. */
  readonly lacksCredentials?: true;
  /** With `unauthenticated`: this node lags behind, so another one may know the token. */
  readonly isNodeStale?: true;
  /** With `overloaded`: a lease has got items since the permission to revoke it was checked. */
  readonly hasLeaseChanged?: true;
  /** With `forbidden`: the permission that the caller lacks. */
  readonly permission?: Action;
};

export type Answer<T> = Promise<Result<T, ServiceError>>;

/** An error of a request that has had no effect. */
export function refusal(code: ErrorCode, detail: string): ServiceError {
  return { code, effect: "none", detail };
}

/** The error for a condition that the item with this revision does not meet; 0 means no item. */
export function conditionFailed(revision: Revision): ServiceError {
  const detail = revision === 0
    ? "There is no item under this key."
    : `The item under this key has revision ${revision}.`;
  return { ...refusal("conditionFailed", detail), revision };
}

export const UPGRADE_INCOMPLETE = refusal(
  "upgradeIncomplete",
  'Nodes of the older version cannot apply this write; run "keva upgrade finish".',
);

/** The reasons for which the state machine refuses a command. */
export const REFUSALS: Readonly<Record<CommandRefusalReason, ServiceError>> = {
  tooManyItems: tooLarge(`accesses more than ${limits.transactionItemsMax} items`),
  tooManyBytes: tooLarge(
    `stores more than ${limits.transactionBytesMax} bytes, or compares more than ${limits.comparedBytesMax}`,
  ),
  resultsTooLong: tooLarge(`returns more than ${limits.transactionResultBytesMax} bytes`),
  levelTooLow: UPGRADE_INCOMPLETE,
  itemMissing: refusal("itemMissing", "There is no item whose value or lease could be kept."),
  leaseMissing: refusal("leaseMissing", "The lease has expired, was revoked, or never existed."),
  leaseExists: refusal("leaseExists", "A lease with this id exists already."),
  leaseFull: refusal("leaseLimit", `A lease has at most ${limits.leaseItemsMax} items.`),
  leasesFull: refusal("leaseLimit", "The cluster has all the leases that it may have."),
  leaseChanged: {
    ...refusal("overloaded", "Items were added to the lease while it was being revoked."),
    hasLeaseChanged: true,
  },
  compacted: refusal("revisionCompacted", "The changes since this revision are no longer kept."),
  futureRevision: refusal("revisionFuture", "The cluster has not reached this revision."),
  quotaExceeded: refusal(
    "quotaExceeded",
    "The write would add data beyond the quota of the cluster.",
  ),
  keyQuotaExceeded: refusal(
    "quotaExceeded",
    "The write would add keys beyond the cluster's quota for keys, which follows from the memory " +
      "of its nodes.",
  ),
  prefixQuotaExceeded: {
    ...refusal("quotaExceeded", "The write would add data beyond the quota of its prefix."),
    isOfPrefix: true,
  },
  leaseUnchecked: refusal("overloaded", "The lease was granted anew while it was being checked."),
};

/** The error for a read of the newest revision that took longer than the history reaches back. */
export const OVERTAKEN = refusal(
  "timeout",
  "More was written during the read than the history can keep; see storage.history_bytes.",
);

/** The node still has these changes, but it stops, or cannot open their file at the moment. */
export const UNREADABLE_HISTORY = refusal(
  "overloaded",
  "This node cannot read its history at the moment; ask another node.",
);

/** The error for a value that this node could neither read nor get from another. */
export function unreadableValue(unreadable: Unreadable): ServiceError {
  const problem = `On this node, ${describeUnreadable(unreadable, false)}`;
  return unreadable.kind === "damaged"
    ? { ...refusal("dataWrong", `${problem}; ${LOST_VALUE_ADVICE}.`), isValueLost: true }
    : refusal("overloaded", `${problem}; ask another node.`);
}

function tooLarge(what: string): ServiceError {
  return refusal("stepFailed", `The write ${what}; divide it into several.`);
}

/** The error for a failed read. Its effect is always `none`, whatever the node reports. */
export function readFailure(failure: Failure): ServiceError {
  return withLeader(failure, "none");
}

export function writeFailure(failure: Failure | MemberError): ServiceError {
  return withLeader(failure, failure.effect);
}

function withLeader(failure: Failure | MemberError, effect: Effect): ServiceError {
  const lost = "isValueLost" in failure && { isValueLost: true } as const;
  const error: ServiceError = { code: failure.code, effect, detail: failure.reason, ...lost };
  return failure.leader === null ? error : { ...error, leader: failure.leader };
}
