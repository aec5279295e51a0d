/**
 * The JSON answers about the cluster, as nodes send them and clients read them.
 *
 * Duty: define each of them once, for both sides.
 * Invariants: types only. Released versions read and write these fields, so none is renamed or
 * removed, and new ones are optional.
 */

export type * from "./access.ts";
export type * from "./authority.ts";
export type * from "./leases.ts";
export type * from "./members.ts";
export type * from "./status.ts";
