/**
 * The members of a cluster, as data and rules.
 *
 * Duty: the member registry and the invitations, in the replicated state, in calls between nodes
 * and as text; and the rules by which Raft's membership follows the member registry.
 * Invariants: pure and synchronous; numbered M1… in the files that maintain them.
 */

export * from "./author.ts";
export * from "./registry.ts";
export * from "./calls.ts";
export * from "./invitation.ts";
export * from "./list.ts";
export * from "./origin.ts";
export * from "./predecessor.ts";
export * from "./records.ts";
export * from "./restored.ts";
export * from "./rules.ts";
