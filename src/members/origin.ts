/**
 * The origin of a cluster: its own identity, which no other cluster has. The id in greetings and
 * files does not serve for that, because it follows from the name.
 */

import { type Hash, hex, utf8 } from "../base/mod.ts";
import { isBootstrapping, type Membership } from "../raft/mod.ts";

const ORIGIN_BYTES = 16;

/**
 * The origin of a cluster without a member registry, which its first registry keeps. It is made from the
 * ids of the founders' data directories, which are random. Null until these are recorded.
 */
export function originOfFounders(hash: Hash, membership: Membership): string | null {
  if (membership.voters.length === 0 || isBootstrapping(membership)) return null;
  const directories = membership.voters.map(({ directory }) => directory).sort();
  return hex(hash.sha256(utf8(directories.join())).slice(0, ORIGIN_BYTES));
}
