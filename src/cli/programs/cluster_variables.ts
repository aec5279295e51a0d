/** Tells a program the cluster that flags have named, or a `keva` in it would use the default one. */

import type { ConnectionFlags } from "../io/connection_flags.ts";

/** Credentials are not passed on, because the program may have its own. */
export function clusterVariables(
  { endpoints, cacert, profile, workingDirectory }: ConnectionFlags,
): Record<string, string> {
  return {
    ...endpoints && { KEVA_ENDPOINTS: endpoints },
    ...endpoints && cacert && { KEVA_CACERT: cacert },
    ...profile && { KEVA_PROFILE: profile },
    ...workingDirectory && { KEVA_WORKING_DIRECTORY: workingDirectory },
  };
}
