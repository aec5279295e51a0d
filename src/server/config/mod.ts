/**
 * Configuration.
 *
 * Duty: read `keva.toml`, `KEVA_…` variables and flags into one typed, validated, frozen value, or
 * report all problems at once, each with its file and line, its setting and the allowed values.
 * Invariants: flags override variables, which override the file, which overrides defaults; an
 * unknown key is an error; every setting is used.
 */

export * from "./config.ts";
export { configFromLegacyEnv, type LegacyEnvConfig } from "./dkv.ts";
export { checkReachability } from "./reach.ts";
export { type Setting, settings } from "./schema.ts";
export {
  type ConfigProblem,
  type ConfigSources,
  listsNodes,
  originText,
  problemText,
  requestedLogFormat,
  type SettingOrigin,
} from "./source.ts";
export {
  bootstrapQuorum,
  CA_CERTIFICATE_FILE,
  clientFacingHostNames,
  EMPTY_AUTHORIZED_KEYS_PATH,
  isJoinedNodeConfig,
  isNodeKeyInMemberRegistry,
  listenAddresses,
  listenHost,
  requiresClientAuthentication,
  securityWarnings,
  tlsFiles,
  usesNodeKeys,
} from "./trust.ts";
export type * from "./types.ts";
export { errorMessageIfYaml } from "./yaml.ts";
