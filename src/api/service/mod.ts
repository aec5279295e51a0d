/**
 * The one API that every protocol calls.
 *
 * Duty: validation, conditions, deadlines, authentication, access control, and errors.
 * Invariants:
 * - every failure is a `ServiceError`; the service does not throw;
 * - a refused request has had no effect; for a failed write, the replica reports the effect;
 * - a request means the same in every protocol, because protocols only convert it.
 */

export {
  type Backup,
  backupPadding,
  type ClusterStatus,
  type NodeMetrics,
} from "../../node/mod.ts";
export type {
  ActionCheck,
  Change,
  Cursor,
  Item,
  KeyOrRange,
  KeyValue,
  Lease,
  LeaseId,
  Lifetime,
  PutRequest,
  Revision,
  StepResult,
  WithRevision,
} from "../../state/kv/mod.ts";
export { itemVersionOrRevision, UnreadableError } from "../../state/kv/mod.ts";
export type { Action } from "../../model/access/mod.ts";
export {
  ENCODED_VALUE_FACTOR,
  NEARLY_FULL,
  type Pauser,
  type Scheduler,
  type Turns,
} from "./sharing/scheduler.ts";
export { EndingCredentials } from "./auth/ending_credentials.ts";
export { fullestPrefixes, poolStatus, prefixQuotaView } from "./sharing/usage.ts";
export {
  type Access,
  accountOf,
  type Caller,
  type Credentials,
  nobody,
  OPERATOR_ROLE,
} from "./access.ts";
export { Administration } from "./admin/administration.ts";
export {
  conditionFailed,
  type ErrorCode,
  OVERTAKEN,
  refusal,
  REFUSALS,
  retryAfterSeconds,
  type ServiceError,
} from "./errors.ts";
export {
  Authentication,
  makeOperatorToken,
  type OperatorToken,
  TOKEN_UNKNOWN_ON_STALE_NODE,
} from "./auth/authentication.ts";
export { createAuthority, type NodeTlsAuthorityState } from "./auth/authority.ts";
export {
  AUTHORITY,
  type Authority,
  CERTIFICATES,
  type ClusterTrustStore,
  decodeTrustStore,
  encodeTrustStore,
  readTrustStore,
  trustedCertificates,
} from "./auth/authority_records.ts";
export { newAuthority, signCertificate, type SigningPorts } from "./auth/authority_signing.ts";
export { GuardedAccess } from "./auth/guarded_access.ts";
export {
  type AuthorisedKeysLoader,
  groupKeysByNode,
  KeyRing,
  type LocalNodeKeyPair,
  type NodeKey,
  type ReloadableNodeKeys,
} from "./admin/key_ring.ts";
export type { ListAnswer, ListEntry, ListRequest } from "./kv/list.ts";
export type { Version } from "./history/history_service.ts";
export { MEMBER_EVENTS, MEMBER_ROLES } from "../../consensus/members/mod.ts";
export { type ActionStepRequest, actionStepsMax } from "./kv/actions.ts";
export { type Contender, PLACE_LOST } from "./locks/contender.ts";
export { type LockRequest, NOT_HOLDER } from "./locks/lock_service.ts";
export type { QueuedKey } from "./locks/queue.ts";
export type { ItemStream } from "./kv/item_stream.ts";
export type { ReadResult } from "./kv/range.ts";
export type { RangeWatchRequest, StreamEvent, WatchStream } from "./watch/range_watches.ts";
export type { PolicyQuestion } from "./auth/policies.ts";
export {
  ENFORCEMENT,
  type PolicyFilesLoader,
  PolicyInForce,
  ruleRecord,
  RULES,
} from "./auth/policy_in_force.ts";
export { Service, type ServiceOptions } from "./service.ts";
export { type NewToken, storePresetToken } from "./auth/tokens.ts";
export type { KeyCheck, StepRequest, TransactAnswer, TransactRequest } from "./kv/transaction.ts";
export type * from "./types.ts";
export { checkOperationCount } from "./validation.ts";
export type { Watch, WatchEvent, WatchRequest } from "./watch/watch.ts";
export { type ForeignUsers, type ImportedUsers, importUsers } from "./auth/imported_users.ts";
export { ENDED, holderOf, NAMES } from "./auth/names.ts";
export { TOKENS } from "./auth/token_text.ts";
export { WRONG_PASSWORD } from "./auth/passwords.ts";
export type { RolePermission } from "./auth/role_rules.ts";
export { USER_ERRORS, type Users } from "./auth/users.ts";
export { parseJob } from "../../state/kv/mod.ts";
export { planUpgradeRule } from "./auth/upgrade_rule.ts";
export type { ChangeStream } from "./watch/change_stream.ts";
