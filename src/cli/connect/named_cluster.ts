/** Connects a command that prints another one, such as its undo, which must reach the same cluster. */

import type { KevaClient } from "../../client/mod.ts";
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

function flagsFor(
  context: Context,
  target: ClusterConnectionSettings,
  given: ConnectOptions,
): ConnectionFlags {
  const { files = {}, stored = {}, localNode } = target;
  const used = stored.profile?.read();
  // A token is never printed, and --profile or -w would put a stronger one in its place.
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
  const { token: tokenFile, ...tls } = files;
  return withAbsolutePaths(context, { ...tls, tokenFile, profile, workingDirectory, ...others });
}
