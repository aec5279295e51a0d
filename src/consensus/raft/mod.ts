/**
 * The Raft consensus algorithm (Ongaro & Ousterhout 2014). References such as §3.6 are to
 * Ongaro's dissertation.
 *
 * Duty: a state machine without I/O. Its inputs are messages, ticks and completed writes; its
 * outputs are messages, writes, committed entries and confirmed reads. Invariants: pure and
 * synchronous; numbered R1… in the files that maintain them.
 */

export * from "./codec.ts";
export type { LogDamage, RaftOptions } from "./core.ts";
export {
  canBothReachQuorum,
  committedTerm,
  findFork,
  findRestoredCopy,
  type Fork,
  forkViolatesRaftSafety,
  hasMajorityWithout,
  isSnapshotOfForkedLog,
  TERM_ID_BYTES,
  TERM_STARTS_MAX,
  termStartFromEntry,
} from "./history.ts";
export { findMemberById, isBootstrapping, isVoter, memberIds } from "./membership.ts";
export { majority } from "./quorum.ts";
export { type ChangeError, type ProposeError, Raft, type RaftStatus, type Ready } from "./raft.ts";
export type { ConfirmedReads, ReadBatchId } from "./read_state.ts";
export { snapshotRefAt } from "./snapshot.ts";
export * from "./types.ts";
