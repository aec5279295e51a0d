/**
 * The cluster from whose data a restored one was made. Its nodes may return, and form a majority
 * that acknowledges writes. The new cluster tells them to stop, but only when they call it, so that
 * a copy that was restored for tests never reaches the original.
 */

import { limits, type PublicKeyBytes } from "../../base/mod.ts";
import { SettingRecord } from "../../state/kv/mod.ts";
import { type MemberRegistry, readKeys, writeKeys } from "./registry.ts";

export type PredecessorCluster = {
  /** The cluster id that the old cluster uses in handshakes, in hexadecimal. */
  readonly cluster: string;
  readonly origin: string;
  /** The keys of its members, without which their calls would be refused. */
  readonly keys: readonly PublicKeyBytes[];
};

export const PREDECESSOR_CLUSTER_RECORD = new SettingRecord<PredecessorCluster>({
  name: "predecessor",
  read: (reader) => ({ cluster: reader.text(), origin: reader.text(), keys: readKeys(reader) }),
  write: (writer, { cluster, origin, keys }) =>
    writeKeys(writer.text(cluster).text(origin), keys.slice(0, limits.nodesMax)),
});

/** A registry with this revision is a notice that a restored cluster has replaced the old one. */
const SUCCEEDED = Number.MAX_SAFE_INTEGER;

/**
 * The notice that tells a node that a restored cluster has replaced its own. It has the form of a
 * removal: an empty registry.
 */
export function clusterReplacedNotice({ origin }: PredecessorCluster): MemberRegistry {
  return { origin, revision: SUCCEEDED, entries: [] };
}

export function isClusterReplacedNotice({ revision }: MemberRegistry): boolean {
  return revision === SUCCEEDED;
}
