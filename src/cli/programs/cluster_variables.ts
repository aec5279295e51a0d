/**
 * Turns the connection flags into variables for a program. A `keva` in it would otherwise use
 * another cluster, or a stronger token, than the command that has started it.
 */

import { ignoreDiskError } from "../../base/mod.ts";
import { envWithoutOverridden } from "../connect/connect.ts";
import type { Context } from "../context.ts";
import type { ConnectionFlags } from "../io/connection_flags.ts";

export type ProgramFlags = ConnectionFlags & { readonly token?: string | undefined };

/** The variables that the flags override are undefined. */
export function clusterVariables(
  context: Context,
  flags: ProgramFlags,
): Record<string, string | undefined> {
  const kept = envWithoutOverridden(context, flags);
  const overridden = Object.keys(context.env).filter((name) => !(name in kept));
  // The program may change its directory. Links stay, because a renewal may replace their targets.
  const here = ignoreDiskError(() => context.ports.disk.resolve?.(".").path);
  const absolute = (path: string | undefined) =>
    path && here && !/^([a-z]:)?[\\/]/i.test(path) ? `${here}/${path}` : path;
  const given = {
    KEVA_ENDPOINTS: flags.endpoints,
    KEVA_PROFILE: flags.profile,
    KEVA_WORKING_DIRECTORY: absolute(flags.workingDirectory),
    KEVA_TOKEN: flags.token,
    KEVA_TOKEN_FILE: absolute(flags.tokenFile),
    KEVA_CACERT: absolute(flags.cacert),
    KEVA_CERT: absolute(flags.cert),
    KEVA_KEY: absolute(flags.key),
  };
  return Object.fromEntries([
    ...overridden.map((name) => [name, undefined]),
    ...Object.entries(given).filter(([, value]) => value !== undefined),
  ]);
}
