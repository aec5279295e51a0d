/** The status of all members, as the service passes it on. */

import type { ClusterStatus, Replica } from "../../node/mod.ts";
import type { ClusterView } from "../../wire/mod.ts";

/** Calls that arrive while the members are being asked get the same answer, to save messages. */
export function sharedClusterView(replica: Replica): () => Promise<ClusterView> {
  let running: Promise<ClusterView> | null = null;
  return () => running ??= replica.clusterStatus().then(withLag).finally(() => running = null);
}

/** Adds how far each member is behind the highest commit index that any member reports. */
function withLag(status: ClusterStatus): ClusterView {
  const commits = status.members.map((member) => member.status?.commit ?? 0);
  const commit = Math.max(0, ...commits);
  const members = status.members.map((member) => ({
    ...member,
    lag: member.status === undefined ? null : Math.max(0, commit - member.status.applied),
  }));
  return { cluster: status.cluster, answeredBy: status.answeredBy, members };
}
