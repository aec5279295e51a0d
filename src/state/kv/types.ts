/**
 * The data types of the replicated state machine.
 *
 * There are three kinds of command: `Write` (HTTP API), `Transaction` (HTTP API and Deno KV) and
 * `Action` (etcd's API and leases). Each has its own encoding and outcome, which are in released
 * versions and must not change.
 */

import type { Account } from "../../base/mod.ts";
import type { StrictKind } from "../../model/mod.ts";
import type { Place } from "../values/mod.ts";

/** The index of the log entry that wrote an item. 0 means that there is no item. */
export type Revision = number;

export type Item = {
  readonly value: Uint8Array;
  /** The content type that the writer gave. It is stored and returned unchanged. */
  readonly contentType: string;
  /** The revision at which the item was last written. */
  readonly revision: Revision;
  /** When the item expires, in milliseconds of cluster time. Absent: it does not expire. */
  readonly expiresMs?: number | undefined;
  /**
   * The revision of the item's first write, and the number of its writes. Both are absent if it was
   * written only once. Writes are counted from format level 3 on.
   */
  readonly created?: Revision | undefined;
  readonly version?: number | undefined;
  /** The item is deleted when this lease ends. */
  readonly lease?: LeaseId | undefined;
};

/** An item at one moment, with the place of its value instead of the value. */
export type StoredItem = Place & {
  readonly key: Uint8Array;
  readonly contentType: string;
  /** The length of the content type in UTF-8. */
  readonly typeBytes: number;
  readonly revision: Revision;
  readonly created: Revision;
  readonly version: number;
  readonly lease: LeaseId | undefined;
  /** The expiry time, or 0 if the item does not expire. */
  readonly expiresMs: number;
};

export type KeyValue = { readonly key: Uint8Array; readonly item: Item };

/** A lease's id: a signed 64-bit number, which clients of etcd may choose. 0 means no lease. */
export type LeaseId = bigint;

/**
 * A time to live that several items share. It ends at `expiresMs` in cluster time, unless it is
 * renewed for another `ttlMs`, which writes none of its items.
 */
export type Lease = {
  readonly id: LeaseId;
  readonly ttlMs: number;
  readonly expiresMs: number;
  /** Who was granted the lease, and at which revision. Absent if that was below format level 4. */
  readonly owner?: { readonly account: Account; readonly revision: Revision };
};

/**
 * When an item expires: some time after its write, at a fixed time, or with a lease (format level
 * 3). Times are at least 1, and below 2^53.
 */
export type Lifetime =
  | { readonly afterMs: number }
  | { readonly atMs: number }
  | { readonly lease: LeaseId };

/**
 * A step of the replicated clock. One forward is made when all nodes restarted after the entry
 * `revision`, or by a correction: `revision` is then 0, as all expiry times moved with it. One back
 * is made by the correction at `revision`.
 */
export type TimeJump = {
  readonly revision: Revision;
  readonly fromMs: number;
  readonly toMs: number;
};

/** The keys from `start` (inclusive) to `end` (exclusive). A null `end` means no upper limit. */
export type KeyRange = { readonly start: Uint8Array; readonly end: Uint8Array | null };

/** One key, or a range of them. */
export type KeyOrRange = Uint8Array | KeyRange;

/** The kind of a record (the cluster's own data). Format level 1 has only tokens and policy. */
export type RecordKind = "token" | "policy" | "setting" | "member" | "invitation" | "login";

/**
 * Data that the cluster stores for itself, such as tokens. Records are separate from items, so no
 * operation on keys reads or changes them.
 */
export type StateRecord = {
  readonly kind: RecordKind;
  /** The name is unique among the records of the same kind. */
  readonly name: string;
  readonly body: Uint8Array;
  /** The revision at which the record was last written. */
  readonly revision: Revision;
};

export type RecordName = { readonly of: RecordKind; readonly name: string };

/** A condition on one key or record. It is checked when the command is applied. */
export type Check =
  /** The item must have this revision. With revision 0, the item must not exist. */
  | { readonly kind: "revision"; readonly key: Uint8Array; readonly revision: Revision }
  | { readonly kind: "exists"; readonly key: Uint8Array }
  /** The item exists and has this value. */
  | { readonly kind: "value"; readonly key: Uint8Array; readonly value: Uint8Array }
  /** The record must have this revision. With revision 0, the record must not exist. */
  | { readonly kind: "record"; readonly revision: Revision } & RecordName;

/** What a put stores. */
export type PutRequest = {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The number of unused bytes before `value` in its buffer. The encoder may overwrite them. */
  readonly valueRoomBytes?: number | undefined;
  /** The media type of the value, or empty if the writer gave none. */
  readonly contentType: string;
  /**
   * Set if `contentType` is only a default, so that the key keeps its type (format level 5). A
   * value that does not fit that type is refused with `always`, and gets the default with `ifFits`.
   */
  readonly keepsType?: "always" | "ifFits" | undefined;
  /** Without a lifetime, the item does not expire. */
  readonly lifetime?: Lifetime;
};

export type Put = { readonly kind: "put" } & PutRequest;

export type Mutation =
  | Put
  | { readonly kind: "delete"; readonly key: Uint8Array }
  /**
   * Deletes at most `countMax` expired items. While a correction of cluster time is under way, it
   * shifts the expiry times of that many items instead.
   */
  | { readonly kind: "expire"; readonly countMax: number }
  | { readonly kind: "setRecord"; readonly body: Uint8Array } & RecordName
  | { readonly kind: "deleteRecord" } & RecordName;

export type KeyMutation = Extract<Mutation, { readonly key: Uint8Array }>;

/** If all checks hold, all mutations are applied, otherwise none. */
export type Write = {
  readonly checks: readonly Check[];
  readonly mutations: readonly Mutation[];
};

/** One step of a transaction. It sees the changes of the steps before it. */
export type Step =
  | KeyMutation
  | { readonly kind: "get"; readonly key: Uint8Array }
  | { readonly kind: "deleteRange"; readonly range: KeyRange }
  /**
   * Arithmetic on a stored value that is a signed 64-bit integer in decimal text. The new value is
   * its sum with the operand, or the smaller or larger of the two. If there is no item, the operand
   * is stored.
   */
  | {
    readonly kind: "sum" | "min" | "max";
    readonly key: Uint8Array;
    readonly operand: bigint;
  }
  /** Appends `value` to the existing value. The result may have at most `bytesMax`. */
  | {
    readonly kind: "append";
    readonly key: Uint8Array;
    readonly value: Uint8Array;
    readonly bytesMax: number;
  }
  /**
   * Like sum, min and max, but for the binary numbers of Deno KV, with `value` as the operand. The
   * item loses its expiry time. It needs format level 2.
   */
  | {
    readonly kind: "combine";
    readonly how: "sum" | "min" | "max";
    readonly key: Uint8Array;
    readonly value: Uint8Array;
    readonly contentType: string;
  }
  /** A put that appends Deno KV's versionstamp of this write to its key (format level 2). */
  | { readonly kind: "putStamped" } & PutRequest;

/**
 * If all checks hold, `steps` are done, otherwise `elseSteps`. If one of these steps is not
 * possible, nothing is changed.
 */
export type Transaction = {
  readonly checks: readonly Check[];
  readonly steps: readonly Step[];
  readonly elseSteps: readonly Step[];
};

/**
 * A condition that each item in `keys` must meet; etcd calls it a compare. If there is no item, all
 * numbers are 0, and there is no value.
 */
export type ActionCheck =
  & { readonly keys: KeyOrRange; readonly relation: "equal" | "greater" | "less" | "notEqual" }
  & (
    | { readonly target: "version" | "created" | "revision" | "lease"; readonly operand: bigint }
    | { readonly target: "value"; readonly operand: Uint8Array }
  );

/** A range of numbers that includes both ends. */
export type NumberRange = readonly [min: number, max: number];

export type RangeQuery = {
  readonly keys: KeyOrRange;
  /** The most items to return, or 0 for no limit. */
  readonly limit: number;
  readonly sortBy: "key" | "version" | "created" | "revision" | "value";
  readonly descending: boolean;
  readonly returns: "items" | "keys" | "count";
  /** Items whose last or creation revision is outside these ranges are counted but left out. */
  readonly revisions: NumberRange;
  readonly created: NumberRange;
};

/**
 * One step of a transaction of etcd's API. It sees the changes of the steps before it, but all
 * checks see the state before the whole transaction.
 */
export type ActionStep =
  | { readonly kind: "range" } & RangeQuery
  | {
    readonly kind: "put";
    readonly key: Uint8Array;
    /** A null value or lease keeps the present one. The item must then exist. */
    readonly value: Uint8Array | null;
    readonly lease: LeaseId | null;
    readonly returnsPrevious: boolean;
  }
  | { readonly kind: "delete"; readonly keys: KeyOrRange; readonly returnsPrevious: boolean }
  | {
    readonly kind: "if";
    readonly checks: readonly ActionCheck[];
    readonly steps: readonly ActionStep[];
    readonly elseSteps: readonly ActionStep[];
  };

/** The commands for etcd's API and for leases. They need format level 3. */
export type Action =
  | ActionStep
  /** Creates a lease. If `id` is 0, the state machine chooses the id. */
  | { readonly kind: "grant"; readonly id: LeaseId; readonly ttlMs: number }
  | { readonly kind: "renew"; readonly ids: readonly LeaseId[] }
  /** Ends a lease and deletes its items. It is refused if one of them was written after `asOf`. */
  | { readonly kind: "revoke"; readonly id: LeaseId; readonly asOf: Revision }
  /**
   * Ends those of the named leases that have expired. The leader chooses the ids, so that it can
   * give leases a grace period after an interruption of service.
   */
  | { readonly kind: "expireLeases"; readonly ids: readonly LeaseId[] }
  /** Ends those of the named leases that were granted by `asOf` to an owner (format level 4). */
  | { readonly kind: "revokeLeases"; readonly ids: readonly LeaseId[]; readonly asOf: Revision }
  /** etcd's compaction: its clients can then not read or watch revisions before `revision`. */
  | { readonly kind: "compact"; readonly revision: Revision };

export type ActionStepResult<Items = readonly KeyValue[]> =
  /**
   * The items that a range found, or that a put or delete replaced. `more` is true if the limit has
   * left some out.
   */
  | {
    readonly kind: "items";
    readonly items: Items;
    readonly count: number;
    readonly more: boolean;
  }
  | {
    readonly kind: "branch";
    readonly succeeded: boolean;
    readonly results: readonly ActionStepResult<Items>[];
  };

export type ActionResult =
  | ActionStepResult
  /** The leases that were granted or renewed; none for the other actions. */
  | { readonly kind: "leases"; readonly leases: readonly Lease[] };

export type CommandRefusalReason =
  | Extract<StepFailure, "tooManyItems" | "tooManyBytes" | "resultsTooLong">
  | "levelTooLow"
  | "itemMissing"
  | "leaseMissing"
  | "leaseExists"
  /** The lease would have more than `limits.leaseItemsMax` items. */
  | "leaseFull"
  /** The cluster would have more than `limits.leasesMax` leases. */
  | "leasesFull"
  | "leaseChanged"
  | "compacted"
  | "futureRevision"
  /** The command would add data beyond the quota. */
  | "quotaExceeded"
  | "prefixQuotaExceeded"
  | "keyQuotaExceeded"
  /** The command names another caller's lease that is newer than `Sender.asOf`. */
  | "leaseUnchecked";

/**
 * Who has sent a command about leases (format level 4). The state machine knows no policy, so the
 * node that takes the request decides whether the caller may use the lease of another. That
 * decision holds only for the leases that the node has seen.
 */
export type Sender = {
  readonly account: Account;
  readonly isAdmin: boolean;
  /** The last entry that the node had applied when it checked the caller's permissions. */
  readonly asOf: Revision;
};

export type Command = (Write | Transaction | { readonly action: Action }) & {
  /** A name (idempotency key) with which a repeated command is applied only once. */
  readonly request?: string;
  readonly sender?: Sender;
  /** The name of the caller, which the history keeps with each change (format level 4). */
  readonly author?: string;
};

/** Who or what has made a change. The author of a revoked lease's deletions has revoked it. */
export type Attribution = {
  readonly author?: string | undefined;
  readonly cause?: "expiry" | "leaseEnd" | undefined;
};

/** The result of one step. */
export type StepResult =
  /** The item that a get has found, or null. */
  | { readonly kind: "got"; readonly item: Item | null }
  /** For puts, delete and combine: whether there was an item before. */
  | { readonly kind: "changed"; readonly existed: boolean }
  /** For deleteRange: the number of deleted items. */
  | { readonly kind: "deleted"; readonly count: number }
  /** For sum, min and max: the new value. */
  | { readonly kind: "number"; readonly value: bigint }
  /** For append: the length of the new value. */
  | { readonly kind: "appended"; readonly bytes: number };

export type StepFailure =
  | "notANumber"
  /** The sum does not fit into a signed 64-bit integer. */
  | "overflow"
  | "valueTooLong"
  /** The stored value and the operand cannot be combined. */
  | "otherType"
  /** More than `limits.transactionItemsMax` items were read or changed. */
  | "tooManyItems"
  /** More than `limits.transactionBytesMax` bytes were written. */
  | "tooManyBytes"
  /** More than `limits.transactionResultBytesMax` bytes were read. */
  | "resultsTooLong"
  /** The step names no type, and the key has a value of this kind, which the new one is not. */
  | StrictKind;

/** The outcome of a command, which is the same on all nodes. */
export type Outcome =
  | {
    readonly kind: "writeApplied";
    readonly revision: Revision;
    /** For each mutation: whether the item or record existed before, or any item had expired. */
    readonly existed: readonly boolean[];
  }
  | {
    readonly kind: "checkFailed";
    /** The position of the first failed check. */
    readonly check: number;
    /** The revision of the checked item or record, or 0 if it does not exist. */
    readonly revision: Revision;
  }
  | {
    readonly kind: "transactionApplied";
    readonly revision: Revision;
    /** The position of the first failed check; null when all held and `steps` were done. */
    readonly failedCheck: number | null;
    readonly results: readonly StepResult[];
  }
  /** Nothing was changed, because this step, or this mutation of a write, is not possible. */
  | {
    readonly kind: "stepFailed";
    /** Whether the failed step is one of the `elseSteps`. */
    readonly isElse: boolean;
    readonly step: number;
    readonly reason: StepFailure;
  }
  | { readonly kind: "actionApplied"; readonly revision: Revision; readonly result: ActionResult }
  /** Nothing was changed, because of `reason`, such as a missing lease or an exceeded quota. */
  | { readonly kind: "refused"; readonly reason: CommandRefusalReason }
  /** Takes the place of a remembered outcome with keys or values when the history is erased. */
  | { readonly kind: "resultErased"; readonly revision: Revision }
  /** Nothing was changed, because there would be more than `limits.recordsMax` records. */
  | { readonly kind: "recordsFull" }
  /** Nothing was changed, because the same request was applied before, with this outcome. */
  | { readonly kind: "repeated"; readonly first: OriginalOutcome }
  /** Nothing was changed, because another request has used the same idempotency key. */
  | { readonly kind: "requestReused" };

/** The outcome of a command that is applied for the first time, and is not a repeated request. */
export type OriginalOutcome = Exclude<Outcome, { kind: "repeated" } | { kind: "requestReused" }>;

/** Read access to the records of a state, or of a snapshot that was checked without loading it. */
export type RecordSource = {
  record(kind: RecordKind, name: string): StateRecord | undefined;
  /** All records of one kind, ordered by name. */
  records(kind: RecordKind): StateRecord[];
};
