/**
 * The basics that every other folder uses.
 *
 * Duty: assertions, results, bytes, text, bounded queues, limits, histograms, and the ports
 * (interfaces) to time, randomness, disk and network.
 * Invariants: no state, no I/O, no time, no randomness.
 */

export * from "./abortable_body.ts";
export * from "./address.ts";
export * from "./assert.ts";
export * from "./change_notifier.ts";
export * from "./bytes.ts";
export * from "./command_error.ts";
export * from "./connection_pool.ts";
export * from "./duration.ts";
export * from "./file_copies.ts";
export * from "./half_sip_hash.ts";
export * from "./limits.ts";
export * from "./memory_budget.ts";
export { MemoryGuard } from "./memory_guard.ts";
export * from "./meters.ts";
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
export * from "./states.ts";
export { type JsonFault, jsonFault } from "./json_fault.ts";
export type { FetchRoleKeys, RoleKeys, RoleRequest } from "./cloud_roles.ts";
export { inOrder } from "./in_order.ts";
