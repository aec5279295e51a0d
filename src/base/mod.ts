/**
 * Layer 0: the basics that every other folder uses.
 *
 * Duty: assertions, results, byte codecs, bounded queues, limits, histograms, the rules about the
 * health of members, and the ports (interfaces) to time, randomness, disk and network.
 * Invariants: no state, no I/O, no time, no randomness.
 * May import: nothing.
 */

export * from "./abortable_body.ts";
export * from "./address.ts";
export * from "./assert.ts";
export * from "./authority_name.ts";
export * from "./change_notifier.ts";
export * from "./backup_location.ts";
export * from "./bytes.ts";
export * from "./command_error.ts";
export * from "./connection_pool.ts";
export * from "./duration.ts";
export * from "./file_copies.ts";
export * from "./half_sip_hash.ts";
export * from "./health.ts";
export * from "./invitation_text.ts";
export * from "./levels.ts";
export * from "./limits.ts";
export * from "./meters.ts";
export * from "./moment.ts";
export * from "./order.ts";
export * from "./output.ts";
export * from "./outside_files.ts";
export * from "./path.ts";
export * from "./pem.ts";
export * from "./pool.ts";
export * from "./ports.ts";
export * from "./printed.ts";
export * from "./program.ts";
export * from "./queue.ts";
export * from "./remote_reason.ts";
export * from "./renewal.ts";
export * from "./replace_file.ts";
export * from "./result.ts";
export * from "./round_robin.ts";
export * from "./secret.ts";
export * from "./semaphore.ts";
export * from "./sleep.ts";
export * from "./text.ts";
export * from "./text_file.ts";
export * from "./turns.ts";
export * from "./variables.ts";
export * from "./deno_values.ts";
export * from "./states.ts";
export { growthBytesOf, historyBytesOf, RevertCost } from "./revert_cost.ts";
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
export { asFolder, NAME_DEPTH_MAX, NameTree } from "./name_tree.ts";
export { type JsonFault, jsonFault } from "./json_fault.ts";
export * from "./kept_type.ts";
export * from "./line_value.ts";
export { isRoundedInteger, literalOf, type Syntax } from "./literals.ts";
export { isJsonType, parseTypedValue, syntaxOf, typedJson } from "./typed_value.ts";
export { ITEM_QUOTA_BYTES, quotaBytesOf } from "./quota_bytes.ts";
export type { FetchRoleKeys, RoleKeys, RoleRequest, RoleRoute } from "./cloud_roles.ts";
export { inOrder } from "./in_order.ts";
