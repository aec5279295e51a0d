/**
 * Refuses a command for which no flag or variable names a cluster, if the current profile, the
 * files of this directory and the nodes of this machine do not all mean the same one.
 */

import { catchCommandError, CommandError, ignoreDiskError } from "../../base/mod.ts";
import { KevaClient, KevaError } from "../../client/mod.ts";
import type { Config } from "../../config/mod.ts";
import { DEV_CONFIG_FILE, hasConfigFile } from "../../host/mod.ts";
import type { Context } from "../context.ts";
import { listedClusters } from "./configured_nodes.ts";
import { DEV_DIRECTORY } from "./dev_config.ts";
import { atNode, localNodes, nodeAsChoice, urlsOf } from "./local_connection.ts";
import { type Choice, isOfService, twoClustersError } from "./local_nodes.ts";
import type { Profile } from "./profiles.ts";

type Candidate = Choice & {
  readonly urls: readonly string[];
  readonly origin?: string;
  readonly node?: Config;
};

export async function requireOneCluster(
  context: Context,
  { profile, timeoutMs }: { readonly profile: Profile | undefined; readonly timeoutMs: number },
): Promise<void> {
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
    .filter((node) => !isOfDev(context, node));
  const known = new Set(first.urls);
  for (const other of [...others, ...nodes.map(ofNode)]) {
    const { urls, origin } = other.urls.some((url) => known.has(url)) || other.node === undefined
      ? other
      : await askNode(context, other.node, timeoutMs);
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

function ofNode(node: Config): Candidate {
  return { ...nodeAsChoice(node), urls: urlsOf(node), node };
}

/**
 * A node may have joined after a list was written, and a restored copy has the name and the CA of
 * its original. Only the node can tell to which cluster it belongs.
 */
async function askNode(
  context: Context,
  node: Config,
  timeoutMs: number,
): Promise<Pick<Candidate, "urls" | "origin">> {
  try {
    const none = { endpoints: [], isGiven: false, token: undefined, trust: undefined, timeoutMs };
    const { endpoints, token, trust = context } = atNode(context, none, node);
    const client = new KevaClient({
      ...{ endpoints, timeoutMs, fetch: trust.fetch, discover: false },
      ...token && { token: token.reveal() },
    });
    const answer = await client.endpoints();
    const scheme = node.tls === undefined ? "http" : "https";
    return { ...answer, urls: answer.endpoints.map((address) => `${scheme}://${address}`) };
  } catch (error) {
    if (error instanceof KevaError || error instanceof CommandError) return { urls: [] };
    throw error;
  }
}
