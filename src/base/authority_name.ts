/** How the certificates of a cluster's own authority are told from others. */

import { latin1Text } from "./bytes.ts";

/** The common name of an authority is this and its id. */
export const AUTHORITY_NAME = "Keva authority";

/** This only serves to find files. It proves nothing, because anybody can use the name. */
export function namesClusterAuthority(der: Uint8Array): boolean {
  return latin1Text(der).includes(AUTHORITY_NAME);
}
