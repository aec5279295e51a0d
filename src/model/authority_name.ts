/** Recognises the certificates of a cluster's built-in certificate authority by their name. */

import { latin1Text } from "../base/mod.ts";

/** An authority's common name is this prefix followed by its id. */
export const CA_COMMON_NAME_PREFIX = "Keva authority";

/**
 * Whether a certificate contains the name of Keva's built-in certificate authority. Use this only
 * to find files: anybody can use the name, so it proves nothing.
 */
export function containsClusterCaName(der: Uint8Array): boolean {
  return latin1Text(der).includes(CA_COMMON_NAME_PREFIX);
}
