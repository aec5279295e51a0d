/** The metrics that the alerts and the dashboard of etcd's mixin use, where Keva has the same. */

import type { NodeMetrics } from "../service/mod.ts";
import type { HttpCounters, RouteCounter } from "../http/counters.ts";
import { counter, type Family, gauge, histogram, seconds } from "../metrics/mod.ts";
import { VERSION } from "./cluster.ts";
import { etcdMethods } from "./endpoints.ts";

/** The names of gRPC's status codes in the labels of its Go library. */
const CODES = `OK Canceled Unknown InvalidArgument DeadlineExceeded NotFound AlreadyExists
  PermissionDenied ResourceExhausted FailedPrecondition Aborted OutOfRange Unimplemented Internal
  Unavailable DataLoss Unauthenticated`.split(/\s+/);

export function etcdFamilies(node: NodeMetrics, http: HttpCounters): Family[] {
  const { status, raft, wal, writes } = node;
  const quotaBytes = status.quotaBytes ?? status.ownQuotaBytes;
  return [
    gauge("etcd_server_version", "The version of etcd that Keva reports; always 1.", [
      { labels: { server_version: VERSION.etcdserver }, value: 1 },
    ]),
    gauge("etcd_server_has_leader", "Whether a leader is known.", Number(status.leader !== null)),
    gauge("etcd_server_is_leader", "Whether this node leads.", Number(status.role === "leader")),
    counter("etcd_server_leader_changes_seen_total", "Changes of the leader.", raft.leaderChanges),
    gauge("etcd_server_proposals_pending", "Writes whose outcome is open.", writes.pending),
    gauge("etcd_server_proposals_committed_total", "The last committed entry.", status.commit),
    gauge("etcd_server_proposals_applied_total", "The last applied entry.", status.applied),
    counter(
      "etcd_server_proposals_failed_total",
      "Writes that failed through no fault of the client.",
      http.writes.counts.errors,
    ),
    histogram("etcd_disk_wal_fsync_duration_seconds", "Syncs of the log.", seconds(wal.syncMs)),
    gauge("etcd_server_quota_backend_bytes", "The quota of the cluster.", quotaBytes),
    gauge("etcd_mvcc_db_total_size_in_bytes", "The used part of the quota.", status.usedBytes),
    gauge(
      "etcd_mvcc_db_total_size_in_use_in_bytes",
      "Equal to etcd_mvcc_db_total_size_in_bytes.",
      status.usedBytes,
    ),
    ...callFamilies(http.routes),
  ];
}

function callFamilies(routes: readonly RouteCounter[]): Family[] {
  const methods = routes.flatMap((route) => {
    const grpc_type = etcdMethods.find(({ path }) => path === route.path)?.grpcType;
    const [, grpc_service = "", grpc_method = ""] = route.path.split("/");
    const labels = grpc_type && { grpc_type, grpc_service, grpc_method };
    return labels && route.calls.started > 0 ? [{ labels, route, ...route.calls }] : [];
  });
  const total = (name: "receivedBytes" | "sentBytes") =>
    methods.reduce((sum, one) => sum + one[name], 0);
  return [
    counter(
      "grpc_server_started_total",
      "Calls of etcd's API that have begun.",
      methods.map(({ labels, started }) => ({ labels, value: started })),
    ),
    counter(
      "grpc_server_handled_total",
      "Calls of etcd's API that have ended, by status.",
      methods.flatMap(({ labels, ended }) =>
        // The dashboard subtracts these from the begun calls, so there is always a sample.
        [...new Map([[0, 0], ...ended])].map(([code, value]) => ({
          labels: { ...labels, grpc_code: CODES[code] ?? "Unknown" },
          value,
        }))
      ),
    ),
    histogram(
      "grpc_server_handling_seconds",
      "From when a call was complete to when its answer began, without waits for locks.",
      methods.map(({ labels, route }) => ({ labels, distribution: seconds(route.durationMs) })),
    ),
    counter(
      "etcd_network_client_grpc_received_bytes_total",
      "Bytes of requests.",
      total("receivedBytes"),
    ),
    counter("etcd_network_client_grpc_sent_bytes_total", "Bytes of responses.", total("sentBytes")),
  ];
}
