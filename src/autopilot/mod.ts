/**
 * Layer 3: clusters that form themselves.
 *
 * Duty: does for identical replicas what an operator does for other nodes. It founds the cluster,
 * invites new replicas, replaces those that have lost their data, and removes those that were scaled
 * away. All changes of members are the ordinary ones.
 * Invariants: numbered A1… in the files that maintain them.
 * May import: base, raft, storage, peers, members, node.
 */

export { Autopilot, type NodeRunners } from "./autopilot.ts";
export { numberedNames } from "./names.ts";
