/** Connects a command that prints another one, such as its undo, which must reach the same cluster. */

import type { KevaClient } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { type ConnectionFlags, withAbsolutePaths } from "../io/connection_flags.ts";
import {
  type ClusterConnectionSettings,
  type ConnectOptions,
  connectTo,
  endpointsAsWritten,
  resolveConnectionSettings,
} from "./connect.ts";

export type NamedCluster = { readonly client: KevaClient; readonly flags: ConnectionFlags };

/** `flags` lead to the same cluster and credentials whatever variables, profile and directory are current. */
export async function connectAndName(
  context: Context,
  options: ConnectOptions,
): Promise<NamedCluster> {
  const target = await resolveConnectionSettings(context, options);
  return { client: connectTo(context, target), flags: flagsFor(context, target, options) };
}

/** Variables that may be set for one command only. `keva shell` sets them too. */
const NAMING = ["ENDPOINTS", "PROFILE", "CONFIG_FILE", "WORKING_DIRECTORY"];

/** Advice is followed at once, in the same place, so it needs flags only if something has named the cluster. */
export function flagsForAdvice(
  context: Context,
  target: ClusterConnectionSettings,
  given: ConnectOptions,
): ConnectionFlags {
  const isNamed = NAMING.some((name) => `KEVA_${name}` in context.env);
  return isNamed ? flagsFor(context, target, given) : given;
}

function flagsFor(
  context: Context,
  target: ClusterConnectionSettings,
  given: ConnectOptions,
): ConnectionFlags {
  const { files = {}, stored = {}, localNode } = target;
  const used = stored.profile?.read();
  // A token is never printed, and --profile, -w or --cert would replace the one in KEVA_TOKEN.
  const mayName = target.token === undefined || (stored.token ?? files.token) !== undefined;
  const workingDirectory = given.workingDirectory ??
    (mayName ? localNode?.workingDirectory : undefined);
  const profile = given.profile ?? (mayName ? used?.name : undefined);
  // A keva.toml may lead to a restored copy, which has the CA of the profile.
  const isNamed = workingDirectory !== undefined ||
    (profile !== undefined && target.endpoints.every((url) => used?.endpoints.includes(url)));
  const others = (target.isGiven || !isNamed) && {
    endpoints: given.endpoints ?? endpointsAsWritten(target).join(),
    cacert: files.cacert ?? stored.caFile,
  };
  const { cert, key } = mayName ? files : given;
  const tls = { cacert: files.cacert, cert, key };
  const tokenFile = files.token;
  return withAbsolutePaths(context, { ...tls, tokenFile, profile, workingDirectory, ...others });
}
