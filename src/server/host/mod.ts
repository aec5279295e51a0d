/**
 * A node as a process on a machine.
 *
 * Duty: finds and reads the configuration, keys and TLS files of a node, reloads them when they
 * change, and runs the node until a signal stops it (run_node.ts). Every command loads this folder,
 * so it imports no code of a node: `HostContext.startNode` loads `server/` on demand.
 * Invariants: a node's key is never overwritten. Failures are thrown as `CommandError`.
 */

export {
  CONFIG_FILE,
  configFileFromFlagOrEnv,
  configPath,
  configPaths,
  dataDirectoryFromFlagOrEnv,
  DEV_CONFIG_FILE,
  fileListsNodes,
  flagsForDataDirectoryConfig,
  hasConfigFile,
  hasLegacyEnv,
  identityFromFlagOrEnv,
  InvalidConfig,
  leadsTo,
  NodeFilesDenied,
  nodeHostAndPorts,
  type NodeSelectionFlags,
  openStartupLog,
  parseConfig,
  readConfig,
  resolveHost,
  selectNodeConfig,
  SYSTEM_CONFIG_FILE,
  SYSTEM_DIRECTORY,
  withReachableListenAddress,
} from "./config_file.ts";
export type { HostContext, NodeStartOptions, RunningNode } from "./context.ts";
export { checkedPathFromFlagOrEnv, isStandardOutput } from "./given_path.ts";
export {
  checkSecretFilePermissions,
  createKeyFile,
  hasKeyFile,
  KEY_FILE,
  logWarningsOnce,
  readKeyFile,
  type WarningHandler,
} from "./key_file.ts";
export { checkNodeKeys, keyPath, readOrCreateKey } from "./node_keys.ts";
export { type NodeLifecycleHooks, runNode, type RunNodeFlags } from "./run_node.ts";
export { directoryOf, readTextFile, writeTextFile } from "./text_file.ts";
export { readPem, readTlsCredentials } from "./tls_files.ts";
