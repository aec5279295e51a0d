/** Recognises the certificates of a cluster's built-in certificate authority by their name. */

import { latin1Text } from "./bytes.ts";

/** An authority's common name is this prefix followed by its id. */
export const AUTHORITY_NAME = "Keva authority";

/**
 * Whether a certificate contains the name of Keva's built-in certificate authority. Use this only
 * to find files: anybody can use the name, so it proves nothing.
 */
export function namesClusterAuthority(der: Uint8Array): boolean {
  return latin1Text(der).includes(AUTHORITY_NAME);
}
