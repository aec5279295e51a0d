/**
 * The origin of a cluster is its unique id. The cluster id in handshakes and files is not unique,
 * because it is derived from the name.
 */

import { type Hash, utf8 } from "../../base/mod.ts";
import { isBootstrapping, type Membership } from "../raft/mod.ts";

const ORIGIN_BYTES = 16;

/**
 * Computes the cluster's unique id as a hash of the random ids of the first voters' data
 * directories. Null until the log has recorded those ids.
 */
export function deriveUniqueClusterId(hash: Hash, membership: Membership): string | null {
  if (membership.voters.length === 0 || isBootstrapping(membership)) return null;
  const directories = membership.voters.map(({ directory }) => directory).sort();
  return hash.sha256(utf8(directories.join())).slice(0, ORIGIN_BYTES).toHex();
}
