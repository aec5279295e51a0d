/**
 * Reads endpoints and other defaults for client commands from `keva.toml`. It is imported lazily,
 * because the configuration code would be a third of the modules that `keva get` loads.
 */

import { hostAndPort } from "../../../base/mod.ts";
import { containsClusterCaName } from "../../../model/mod.ts";
import {
  type BackupConfig,
  CA_CERTIFICATE_FILE,
  type ClusterConfig,
  defaultDataDirectory,
  requiresClientAuthentication,
} from "../../../server/config/mod.ts";
import {
  CONFIG_FILE,
  configPath,
  dataDirectoryFromFlagOrEnv,
  DEV_CONFIG_FILE,
  fileListsNodes,
  flagsForDataDirectoryConfig,
  hasConfigFile,
  leadsTo,
  readConfig,
  readTextFile,
  SYSTEM_CONFIG_FILE,
} from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";
import { DEV_DIRECTORY, devNodes } from "./dev_config.ts";
import type { Choice } from "./local_nodes.ts";
import { derCertificatesIn } from "./login_invitation.ts";

/** The URLs of the nodes, beginning with `first`. Null without a configuration. */
export function configuredEndpoints(context: Context, first?: string): string[] | null {
  const config = configFor(context, first);
  return config === null ? null : urlsIn(config, first);
}

function urlsIn(config: ClusterConfig, first?: string): string[] {
  const scheme = config.tls === undefined ? "http" : "https";
  return config.nodes
    .toSorted((a, b) => Number(b.identity === first) - Number(a.identity === first))
    .map(({ address, userPort }) => `${scheme}://${hostAndPort(address, userPort)}`);
}

/** The clusters of `./keva.toml` and of a `keva dev` in this directory. */
export function listedClusters(context: Context): (Choice & { readonly urls: string[] })[] {
  return [CONFIG_FILE, DEV_CONFIG_FILE].flatMap((path) => {
    const config = configHere(context, [path]);
    if (config === null) return [];
    const urls = urlsIn(config);
    return path === CONFIG_FILE
      ? { what: `the nodes in ${path}`, how: `KEVA_CONFIG_FILE=${path}`, urls }
      : { what: `that of "keva dev" in ${DEV_DIRECTORY}`, how: `--endpoints ${urls[0]}`, urls };
  });
}

/** The S3 settings under `[backup]` in the local configuration, if there is one. */
export function configuredS3Settings(context: Context): BackupConfig["store"] | undefined {
  const config = configHere(context);
  return config === null ? undefined : config.backup?.store ?? {};
}

/** Whether the local configuration makes clients authenticate themselves. */
export function configuredNeedsCredentials(context: Context, first?: string): boolean {
  const config = configFor(context, first);
  return config !== null && requiresClientAuthentication(config);
}

/** The `ca.pem` of a local node with the cluster's CA certificates, if this user can read it. */
export function localCaFile(context: Context, first?: string): string | undefined {
  const config = configFor(context, first);
  if (config?.tls?.authority === undefined) return undefined;
  const directories = [
    dataDirectoryFromFlagOrEnv(context, {}) ?? [],
    config.nodes.map(({ identity }) => defaultDataDirectory(identity)),
  ].flat();
  const beside = configPath(context, {}).replace(/[^/]*$/, CA_CERTIFICATE_FILE);
  return [...directories.map((path) => `${path}/${CA_CERTIFICATE_FILE}`), beside].find((path) =>
    derCertificatesIn(readTextFile(context, path) ?? "").some(containsClusterCaName)
  );
}

function configFor(context: Context, first: string | undefined): ClusterConfig | null {
  const joined = first === undefined
    ? undefined
    : flagsForDataDirectoryConfig(context, { nodeIdentity: first });
  return joined === undefined ? configHere(context) : readConfig(context, joined).config;
}

/**
 * Reads the named or local `keva.toml`, else that of a local `keva dev`. Null without either. Only a
 * service's file may be missing or lack nodes. Any other is reported, or a mistake in it would send
 * the command to another cluster.
 */
function configHere(
  context: Context,
  paths = [configPath(context, {}), DEV_CONFIG_FILE],
): ClusterConfig | null {
  const isNamed = configPath(context, {}) !== CONFIG_FILE;
  const hasDirectory = context.env["KEVA_WORKING_DIRECTORY"] !== undefined;
  for (const configFile of paths) {
    const isThere = hasConfigFile(context, configFile);
    if (!isThere && !isNamed) continue;
    const isOfService = (isNamed && hasDirectory && isThere) ||
      leadsTo(context, configFile, SYSTEM_CONFIG_FILE);
    if (isOfService && !(isThere && fileListsNodes(context, configFile))) return null;
    const { config } = readConfig(context, { configFile });
    if (configFile !== DEV_CONFIG_FILE) return config;
    return { ...config, nodes: devNodes(context, { data: DEV_DIRECTORY, configFile, config }) };
  }
  return null;
}
