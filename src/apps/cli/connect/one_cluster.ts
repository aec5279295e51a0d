/**
 * Refuses a command for which no flag or variable names a cluster, if the current profile, the
 * files of this directory and the nodes of this machine do not all mean the same one.
 */

import {
  catchCommandError,
  CommandError,
  hostAndPort,
  ignoreDiskError,
} from "../../../base/mod.ts";
import type { Config } from "../../../server/config/mod.ts";
import { DEV_CONFIG_FILE, hasConfigFile } from "../../../server/host/mod.ts";
import { decodeRegistry } from "../../../consensus/members/mod.ts";
import { readSideFile } from "../../../storage/mod.ts";
import type { Context } from "../context.ts";
import { listedClusters } from "./configured_nodes.ts";
import { DEV_DIRECTORY } from "./dev_config.ts";
import { localNodes, nodeAsChoice, urlsOf } from "./local_connection.ts";
import { type Choice, isOfService, twoClustersError } from "./local_nodes.ts";
import type { Profile } from "./profiles.ts";

type Candidate = Choice & { readonly urls: readonly string[]; readonly origin?: string };

export function requireOneCluster(context: Context, profile: Profile | undefined): void {
  const listed = listedClusters(context);
  const [first, ...others]: Candidate[] = [...profile ? [ofProfile(profile)] : [], ...listed];
  if (first === undefined) return;
  // A node whose files cannot be used is not meant, and the files here hide the machine's service.
  const found = catchCommandError(() => localNodes(context));
  const named = context.env["KEVA_WORKING_DIRECTORY"];
  const isMistyped = named && ignoreDiskError(() => context.ports.disk.exists(named)) === false;
  if (!found.ok && isMistyped) throw new CommandError(found.error);
  const nodes = (found.ok ? found.value : [])
    .filter((node) => listed.length === 0 || !isOfService(node.workingDirectory))
    .filter((node) => !isOfDev(context, node))
    .flatMap((node) => ofNode(context, node) ?? []);
  const known = new Set(first.urls);
  // Nodes come first, because only -w brings the credentials of a restored copy.
  for (const other of [...nodes, ...others]) {
    const { urls, origin } = other;
    const isSame = urls.some((url) => known.has(url)) ||
      (origin !== undefined && origin === first.origin);
    if (!isSame) throw twoClustersError(first, other);
    for (const url of urls) known.add(url);
  }
}

/** Also one that was removed or is down. Unlike those of `keva init`, they have no TLS. */
function isOfDev(context: Context, { workingDirectory, tls }: Config): boolean {
  return tls === undefined && workingDirectory.startsWith(`${DEV_DIRECTORY}/`) &&
    hasConfigFile(context, DEV_CONFIG_FILE);
}

function ofProfile({ name, endpoints, members, origin }: Profile): Candidate {
  const [what, how] = [`the current profile ${name}`, `--profile ${name}`];
  return { what, how, urls: [...endpoints, ...members], origin };
}

/**
 * A node may have joined after a list was written, and a restored copy has the name and the CA of
 * its original, so the node's own list of members decides. Undefined if it has left its cluster.
 */
function ofNode({ ports }: Context, node: Config): Candidate | undefined {
  const own = { ...nodeAsChoice(node), urls: urlsOf(node) };
  const file = readSideFile({ ...ports, path: node.workingDirectory }, "members");
  const registry = file.ok && file.value !== undefined ? decodeRegistry(file.value) : undefined;
  if (!registry?.ok || registry.value.origin === "") return own;
  const { origin, entries } = registry.value;
  if (entries.length === 0) return undefined;
  const scheme = node.tls === undefined ? "http" : "https";
  const members = entries.map(({ location }) =>
    `${scheme}://${hostAndPort(location.host, location.userPort)}`
  );
  return { ...own, origin, urls: [...own.urls, ...members] };
}
