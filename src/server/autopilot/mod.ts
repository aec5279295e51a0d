/**
 * Clusters that form themselves.
 *
 * Duty: does for identical replicas (`keva replica`) what an operator does for other nodes, with
 * the ordinary changes of members. A replica without data asks all others what they have
 * (survey.ts). If one has a leader, the replica joins with an invitation from it (joining.ts). If
 * none has data, the first initial member founds a cluster of one (founding.ts), which refuses
 * clients until it has a second voter. Replicas that were scaled away are removed (maintenance.ts).
 * Invariants: numbered A1… in the files that maintain them.
 */

export { Autopilot, type NodeRunCallbacks } from "./autopilot.ts";
export { statefulSetPodNames } from "./names.ts";
