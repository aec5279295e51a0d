/**
 * The ways in which a node gets its data directory.
 *
 * Duty: founds a cluster (found/), joins one (join/), and makes a new one from a backup (restore/)
 * or from the directories that are left of an old one (recover/). new_node/ chooses the name,
 * address and configuration. The command line adds flags, prompts and output.
 * Invariants: a repetition after a crash is safe, and existing data is never replaced. Functions
 * that take a `HostContext` throw `CommandError`; the others return a `Result`.
 */

export {
  addInitialAdminPolicy,
  ADMIN_NAME,
  type FirstInvitations,
  firstInvitations,
} from "./found/first_access.ts";
export { foundCluster, type FoundedCluster } from "./found/found.ts";
export type { InitSource, PrintedInvitation } from "./found/init_state.ts";
export { joinCluster } from "./join/application.ts";
export { setUpJoinedNode } from "./join/join.ts";
export { chooseJoinDirectory } from "./join/location.ts";
export { DEFAULT_PORTS, hostListedInDns, probeListenError } from "./new_node/address.ts";
export {
  checkNodeCanStart,
  defaultNodeName,
  generateNodeConfig,
  lockForSetup,
  type NewNodeFlags,
  newNodeNameFromFlagOrEnv,
  type NodeStartFlags,
  SECURE_SETTINGS,
  withDataDirectoryErrors,
} from "./new_node/new_node.ts";
export { carryOverNodeFiles, singleNodeConfig } from "./recover/node_files.ts";
export { openRecovery, type RecoveredState, type Recovery } from "./recover/recover.ts";
export { type RestoredNode, restoreNode, type RestoreOptions } from "./restore/restore.ts";
export { checkRevisionsUnused, restoresBefore } from "./restore/used_revisions.ts";
