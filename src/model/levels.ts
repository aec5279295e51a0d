/**
 * The format level: one version number for commands in the log, snapshot data, files and messages
 * between nodes. A cluster has one level, and its nodes write nothing of a higher one. So older
 * nodes can take part until the level is raised, after the last node was upgraded.
 *
 * This file lists what each level adds. A constant is the first level that has its feature, and
 * never changes once that level is released. `storage/FORMAT.md` describes the bytes.
 */

/** The format levels that this version reads and writes. `CONTRIBUTING.md` says how to add one. */
export const LEVELS: Levels = { min: 1, max: 5 };

export type Levels = { readonly min: number; readonly max: number };

// Level 1, released as 0.1.0+level1 (commit 09c01e0), has writes, transactions, tokens and rules.

// Level 2, released as 0.1.0+level2 (commit 40b597a), adds:

/** Records of the kind `setting`, among them the level itself. */
export const SETTINGS_FORMAT_LEVEL = 2;
/** The member registry, and invitations for nodes. */
export const REGISTRY_FORMAT_LEVEL = 2;
/** The epoch in the identity file, which marks a restored cluster. */
export const EPOCH_FORMAT_LEVEL = 2;
/** The messages with which nodes compare the digests of their states. */
export const DIGEST_FORMAT_LEVEL = 2;
/** The steps `combine` and `putStamped`, which Deno KV needs. */
export const DENO_KV_STEPS_FORMAT_LEVEL = 2;
/** A higher limit on the size of a command. */
export const LARGER_COMMANDS_FORMAT_LEVEL = 2;
/** Every node sends the header `Idempotency-Replayed` on the routes of `api/distkv`. */
export const REPLAYED_HEADER_FORMAT_LEVEL = 2;

// Level 3, released as 0.2.0 (commit 363d2f9), adds:

/** Actions (etcd's commands), leases and versions of items. */
export const ETCD_API_FORMAT_LEVEL = 3;
/** The quotas of the members, together in one record. */
export const QUOTA_FORMAT_LEVEL = 3;
/** Invitations record who made them, and a restored cluster records its predecessor. */
export const PROVENANCE_FORMAT_LEVEL = 3;
/** Invitations for a number of nodes. */
export const MULTI_INVITE_FORMAT_LEVEL = 3;
/** Invitations for users. */
export const LOGIN_FORMAT_LEVEL = 3;
/** Access rules with names that are not valid token names. */
export const ANY_NAMES_FORMAT_LEVEL = 3;
/** A random id of the process in the greeting between nodes. */
export const PROCESS_ID_FORMAT_LEVEL = 3;
/** Calls between autopilots. */
export const AUTOPILOT_FORMAT_LEVEL = 3;

// Level 4, released as 0.3.0 (commit d692573), adds:

/** Snapshots are checkpoints, and nodes exchange values. */
export const CHECKPOINT_FORMAT_LEVEL = 4;
/** The quota of a member follows from the size of its disk. */
export const DISK_QUOTA_FORMAT_LEVEL = 4;
/** The quota of each member in a record of its own. */
export const QUOTA_RECORDS_FORMAT_LEVEL = 4;
/** Owners of leases, quotas of prefixes, and requests by caller. */
export const SHARING_FORMAT_LEVEL = 4;
/** Commands name their author. */
export const AUTHOR_FORMAT_LEVEL = 4;
/** Erasure of the history. */
export const ERASURE_FORMAT_LEVEL = 4;
/** Corrections of the cluster's time. */
export const TIME_CORRECTION_FORMAT_LEVEL = 4;
/** A leader begins its term with a no-op that has a unique id. */
export const TERM_ID_FORMAT_LEVEL = 4;
/** The change files of the continuous backup. */
export const CHANGES_FORMAT_LEVEL = 4;

// Level 5, not released yet, adds:

/** An empty policy allows nothing, and a name keeps its age when its credentials are renewed. */
export const IDENTITY_FORMAT_LEVEL = 5;
/** A put that names no content type keeps that of its key. */
export const KEPT_TYPES_FORMAT_LEVEL = 5;
/** A transaction may have `limits.transactionOperationsCeiling` checks and steps. */
export const LARGEST_COMMANDS_FORMAT_LEVEL = 5;
