/** The messages of etcd's v3 API, with the names and numbers of its `.proto` files. */

import { limits } from "../../base/mod.ts";
import type { Schema } from "../protobuf/schema.ts";

export type Empty = Record<never, never>;

const OPERATIONS_MAX = limits.transactionOperationsCeiling;
const FILTERS_MAX = 128;
const ANY = Infinity;

export const HEADER = {
  cluster_id: [1, "bigint"],
  member_id: [2, "bigint"],
  revision: [3, "int"],
  raft_term: [4, "int"],
} as const;

export const HEADER_ONLY_RESPONSE = { header: [1, HEADER] } as const;

// --- KV ------------------------------------------------------------------------------------------

export const KEY_VALUE = {
  key: [1, "bytes"],
  create_revision: [2, "int"],
  mod_revision: [3, "int"],
  version: [4, "int"],
  value: [5, "bytes"],
  lease: [6, "bigint"],
} as const;

const KEYS = { key: [1, "bytes"], range_end: [2, "bytes"] } as const;

export const RANGE_REQUEST = {
  ...KEYS,
  limit: [3, "int"],
  revision: [4, "int"],
  sort_order: [5, ["NONE", "ASCEND", "DESCEND"]],
  sort_target: [6, ["KEY", "VERSION", "CREATE", "MOD", "VALUE"]],
  serializable: [7, "bool"],
  keys_only: [8, "bool"],
  count_only: [9, "bool"],
  min_mod_revision: [10, "int"],
  max_mod_revision: [11, "int"],
  min_create_revision: [12, "int"],
  max_create_revision: [13, "int"],
} as const;

export const RANGE_RESPONSE = {
  ...HEADER_ONLY_RESPONSE,
  kvs: [2, KEY_VALUE, ANY],
  more: [3, "bool"],
  count: [4, "int"],
} as const;

export const RANGE_STREAM_RESPONSE = { range_response: [1, RANGE_RESPONSE] } as const;

export const PUT_REQUEST = {
  key: [1, "bytes"],
  value: [2, "bytes"],
  lease: [3, "bigint"],
  prev_kv: [4, "bool"],
  ignore_value: [5, "bool"],
  ignore_lease: [6, "bool"],
} as const;

export const PUT_RESPONSE = { ...HEADER_ONLY_RESPONSE, prev_kv: [2, KEY_VALUE] } as const;

export const DELETE_REQUEST = { ...KEYS, prev_kv: [3, "bool"] } as const;

export const DELETE_RESPONSE = {
  ...HEADER_ONLY_RESPONSE,
  deleted: [2, "int"],
  prev_kvs: [3, KEY_VALUE, ANY],
} as const;

export const COMPARE = {
  result: [1, ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"]],
  target: [2, ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"]],
  key: [3, "bytes"],
  version: [4, "bigint", "oneof"],
  create_revision: [5, "bigint", "oneof"],
  mod_revision: [6, "bigint", "oneof"],
  value: [7, "bytes", "oneof"],
  lease: [8, "bigint", "oneof"],
  range_end: [64, "bytes"],
} as const;

export const REQUEST_OP = {
  request_range: [1, RANGE_REQUEST, "oneof"],
  request_put: [2, PUT_REQUEST, "oneof"],
  request_delete_range: [3, DELETE_REQUEST, "oneof"],
  request_txn: [4, txnRequest, "oneof"],
} as const;

export const RESPONSE_OP = {
  response_range: [1, RANGE_RESPONSE, "oneof"],
  response_put: [2, PUT_RESPONSE, "oneof"],
  response_delete_range: [3, DELETE_RESPONSE, "oneof"],
  response_txn: [4, txnResponse, "oneof"],
} as const;

export const TXN_REQUEST = {
  compare: [1, COMPARE, OPERATIONS_MAX],
  success: [2, REQUEST_OP, OPERATIONS_MAX],
  failure: [3, REQUEST_OP, OPERATIONS_MAX],
} as const;

export const TXN_RESPONSE = {
  ...HEADER_ONLY_RESPONSE,
  succeeded: [2, "bool"],
  responses: [3, RESPONSE_OP, ANY],
} as const;

function txnRequest(): Schema {
  return TXN_REQUEST;
}

function txnResponse(): Schema {
  return TXN_RESPONSE;
}

export const COMPACTION_REQUEST = { revision: [1, "int"] } as const;

// --- Watch ---------------------------------------------------------------------------------------

export const WATCH_CREATE = {
  ...KEYS,
  start_revision: [3, "int"],
  progress_notify: [4, "bool"],
  filters: [5, ["NOPUT", "NODELETE"], FILTERS_MAX],
  prev_kv: [6, "bool"],
  watch_id: [7, "bigint"],
  fragment: [8, "bool"],
} as const;

export const WATCH_REQUEST = {
  create_request: [1, WATCH_CREATE, "oneof"],
  cancel_request: [2, { watch_id: [1, "bigint"] }, "oneof"],
  progress_request: [3, {}, "oneof"],
} as const;

export const EVENT = {
  type: [1, ["PUT", "DELETE"]],
  kv: [2, KEY_VALUE],
  prev_kv: [3, KEY_VALUE],
} as const;

export const WATCH_RESPONSE = {
  ...HEADER_ONLY_RESPONSE,
  watch_id: [2, "bigint"],
  created: [3, "bool"],
  canceled: [4, "bool"],
  compact_revision: [5, "int"],
  cancel_reason: [6, "string"],
  fragment: [7, "bool"],
  events: [11, EVENT, ANY],
} as const;

// --- Lease ---------------------------------------------------------------------------------------

export const LEASE_ID = { ID: [1, "bigint"] } as const;
export const GRANT_REQUEST = { TTL: [1, "int"], ID: [2, "bigint"] } as const;
/** The response both to granting and to renewing a lease. */
export const LEASE_RESPONSE = {
  ...HEADER_ONLY_RESPONSE,
  ID: [2, "bigint"],
  TTL: [3, "int"],
} as const;
export const TIME_TO_LIVE_REQUEST = { ...LEASE_ID, keys: [2, "bool"] } as const;

export const TIME_TO_LIVE_RESPONSE = {
  ...LEASE_RESPONSE,
  grantedTTL: [4, "int"],
  keys: [5, "bytes", ANY],
} as const;

export const LEASES_RESPONSE = { ...HEADER_ONLY_RESPONSE, leases: [2, LEASE_ID, ANY] } as const;

// --- Lock and Election ---------------------------------------------------------------------------

export const LOCK_REQUEST = { name: [1, "bytes"], lease: [2, "bigint"] } as const;
export const LOCK_RESPONSE = { ...HEADER_ONLY_RESPONSE, key: [2, "bytes"] } as const;
export const UNLOCK_REQUEST = { key: [1, "bytes"] } as const;
export const CAMPAIGN_REQUEST = { ...LOCK_REQUEST, value: [3, "bytes"] } as const;

export const LEADER_KEY = {
  name: [1, "bytes"],
  key: [2, "bytes"],
  rev: [3, "int"],
  lease: [4, "bigint"],
} as const;

export const CAMPAIGN_RESPONSE = { ...HEADER_ONLY_RESPONSE, leader: [2, LEADER_KEY] } as const;
export const LEADER_REQUEST = { name: [1, "bytes"] } as const;
export const LEADER_RESPONSE = { ...HEADER_ONLY_RESPONSE, kv: [2, KEY_VALUE] } as const;
/** `leader` is declared as `oneof`, so that a request without it can be recognised. */
export const RESIGN_REQUEST = { leader: [1, LEADER_KEY, "oneof"] } as const;
export const PROCLAIM_REQUEST = { ...RESIGN_REQUEST, value: [2, "bytes"] } as const;

// --- Cluster and Maintenance ---------------------------------------------------------------------

const MEMBER = {
  ID: [1, "bigint"],
  name: [2, "string"],
  peerURLs: [3, "string", ANY],
  clientURLs: [4, "string", ANY],
  isLearner: [5, "bool"],
} as const;

export const MEMBERS_RESPONSE = { ...HEADER_ONLY_RESPONSE, members: [2, MEMBER, ANY] } as const;

export const STATUS_RESPONSE = {
  ...HEADER_ONLY_RESPONSE,
  version: [2, "string"],
  dbSize: [3, "int"],
  leader: [4, "bigint"],
  raftIndex: [5, "int"],
  raftTerm: [6, "int"],
  raftAppliedIndex: [7, "int"],
  errors: [8, "string", ANY],
  dbSizeInUse: [9, "int"],
  isLearner: [10, "bool"],
  storageVersion: [11, "string"],
  dbSizeQuota: [12, "int"],
  downgradeInfo: [13, { enabled: [1, "bool"] }],
} as const;

export const ALARM_REQUEST = { action: [1, ["GET", "ACTIVATE", "DEACTIVATE"]] } as const;
export const HASH_REQUEST = { revision: [1, "int"] } as const;
export const MOVE_REQUEST = { targetID: [1, "bigint"] } as const;

export const HASH_RESPONSE = {
  ...HEADER_ONLY_RESPONSE,
  hash: [2, "uint32"],
  compact_revision: [3, "int"],
  hash_revision: [4, "int"],
} as const;

export const SNAPSHOT_RESPONSE = {
  ...HEADER_ONLY_RESPONSE,
  remaining_bytes: [2, "int"],
  blob: [3, "bytes"],
} as const;

// --- Auth ----------------------------------------------------------------------------------------

export const AUTHENTICATE_REQUEST = { name: [1, "string"], password: [2, "string"] } as const;
export const AUTHENTICATE_RESPONSE = { ...HEADER_ONLY_RESPONSE, token: [2, "string"] } as const;
export const AUTH_STATUS_RESPONSE = {
  ...HEADER_ONLY_RESPONSE,
  enabled: [2, "bool"],
  authRevision: [3, "int"],
} as const;

export const NAME_REQUEST = { name: [1, "string"] } as const;
export const ROLE_REQUEST = { role: [1, "string"] } as const;
export const PASSWORD_REQUEST = { ...AUTHENTICATE_REQUEST, hashedPassword: [3, "string"] } as const;

export const USER_ADD_REQUEST = {
  ...AUTHENTICATE_REQUEST,
  options: [3, { no_password: [1, "bool"] }],
  hashedPassword: [4, "string"],
} as const;

export const GRANT_ROLE_REQUEST = { user: [1, "string"], role: [2, "string"] } as const;
export const REVOKE_ROLE_REQUEST = { ...NAME_REQUEST, role: [2, "string"] } as const;
export const USERS_RESPONSE = { ...HEADER_ONLY_RESPONSE, users: [2, "string", ANY] } as const;
export const ROLES_RESPONSE = { ...HEADER_ONLY_RESPONSE, roles: [2, "string", ANY] } as const;

const PERMITTED_KEYS = { key: [2, "bytes"], range_end: [3, "bytes"] } as const;

export const PERMISSION = {
  permType: [1, ["READ", "WRITE", "READWRITE"]],
  ...PERMITTED_KEYS,
} as const;
export const ROLE_RESPONSE = { ...HEADER_ONLY_RESPONSE, perm: [2, PERMISSION, ANY] } as const;
export const GRANT_PERMISSION_REQUEST = {
  ...NAME_REQUEST,
  perm: [2, PERMISSION, "oneof"],
} as const;
export const REVOKE_PERMISSION_REQUEST = { ...ROLE_REQUEST, ...PERMITTED_KEYS } as const;
