/**
 * The rules of the product that nodes, the client and the apps share, so that they cannot disagree.
 *
 * Duty: the types of values, reverts, quotas, the health of members, invitations and format levels.
 * Invariants: no state, no I/O, no time, no randomness.
 */

export * from "./authority_name.ts";
export * from "./backup_location.ts";
export * from "./deno_values.ts";
export * from "./health.ts";
export * from "./invitation_text.ts";
export * from "./kept_type.ts";
export * from "./levels.ts";
export * from "./line_value.ts";
export { isRoundedInteger, literalOf, type Syntax } from "./literals.ts";
export * from "./moment.ts";
export { asFolder, NAME_DEPTH_MAX, NameTree } from "./name_tree.ts";
export {
  exceededQuotaOf,
  type Growth,
  growthOf,
  ITEM_QUOTA_BYTES,
  quotaBytesOf,
} from "./quota_bytes.ts";
export { historyBytesOf, RevertCost } from "./revert_cost.ts";
export {
  CONFLICT_RULES,
  type ConflictRule,
  isLockKey,
  isRunRecord,
  jobFrom,
  KEPT_REASONS,
  type KeptReason,
  keptReason,
  revertActionOf,
} from "./reverts.ts";
export { isJsonType, isScalarJson, parseTypedValue, syntaxOf, typedJson } from "./typed_value.ts";
