/** The metrics of a node. */

import { isLinkBroken } from "../../model/mod.ts";
import { MEMBER_EVENTS, MEMBER_ROLES, type NodeMetrics } from "../service/mod.ts";
import { counter, type Family, gauge, histogram, type Sample, seconds } from "./family.ts";
import { sharingFamilies } from "./sharing_families.ts";

export function nodeFamilies(metrics: NodeMetrics): Family[] {
  return [
    ...stateFamilies(metrics),
    ...clockFamilies(metrics),
    ...raftFamilies(metrics),
    ...memberFamilies(metrics),
    ...requestFamilies(metrics),
    ...sharingFamilies(metrics),
    ...walFamilies(metrics),
    ...valueFamilies(metrics),
    ...snapshotFamilies(metrics),
    ...backupFamilies(metrics),
    ...linkFamilies(metrics),
    ...clientPortFamilies(metrics),
    ...processFamilies(metrics),
  ];
}

const ROLES = ["leader", "follower", "candidate", "learner"] as const;

function stateFamilies({ status, timesDiverged }: NodeMetrics): Family[] {
  const { id: node, version, outage, disputedAt } = status;
  return [
    gauge("keva_node_info", "Who this node is; always 1.", [
      { labels: { node, version }, value: 1 },
    ]),
    gauge(
      "keva_raft_role",
      "1 for the role that this node has now, 0 for the others.",
      ROLES.map((role) => ({ labels: { role }, value: Number(role === status.role) })),
    ),
    gauge(
      "keva_raft_has_leader",
      "Whether this node knows a leader.",
      Number(status.leader !== null),
    ),
    gauge(
      "keva_in_service",
      "0 while this node is drained, joining or leaving, or its data is wrong or lacks a needed value.",
      Number(outage === undefined),
    ),
    gauge(
      "keva_outage_planned",
      "Whether this node is drained, joining or leaving.",
      Number(status.drained === true || outage?.isPlanned === true),
    ),
    gauge("keva_level", "The format version that the cluster uses.", status.level),
    gauge("keva_level_max", "The highest format version that this node supports.", status.levelMax),
    counter(
      "keva_data_wrong_total",
      "Times that a majority of the nodes had other data than this one.",
      timesDiverged,
    ),
    gauge(
      "keva_data_disputed",
      "Whether nodes have different data and no majority has the same.",
      Number(disputedAt !== undefined),
    ),
    gauge("keva_items", "Items in the state machine.", status.items),
    gauge(
      "keva_data_bytes",
      "Size of all keys and values; a backup is at most about as large.",
      status.dataBytes,
    ),
    gauge("keva_quota_used_bytes", "What the items count towards the quota.", status.usedBytes),
    gauge(
      "keva_quota_bytes",
      "Writes that add data beyond it are refused. Until the cluster has a quota, that of this node.",
      status.quotaBytes ?? status.ownQuotaBytes,
    ),
    gauge(
      "keva_key_quota_used_bytes",
      "What the items count without their values.",
      status.usedKeyBytes,
    ),
    gauge(
      "keva_key_quota_bytes",
      "The quota for keys, which follows from the memory.",
      status.keyQuotaBytes ?? status.ownKeyQuotaBytes,
    ),
    gauge(
      "keva_disk_size_bytes",
      "Size of the file system of the data directory.",
      status.diskSizeBytes,
    ),
    gauge("keva_disk_free_bytes", "Free space for the data directory.", status.diskFreeBytes),
    gauge("keva_disk_full", "Whether the disk has no room for writes.", Number(status.diskFull)),
  ];
}

function memberFamilies({ status, members: { listed, events } }: NodeMetrics): Family[] {
  const self = { id: status.id, status };
  return [
    gauge(
      "keva_voters_reachable",
      "Voters with which this node has links in both directions, itself included.",
      listed.filter(({ id, role }) => role === "voter" && !isLinkBroken(self, { id })).length,
    ),
    gauge(
      "keva_members",
      "Members of the cluster with each role.",
      MEMBER_ROLES.map((role) => ({
        labels: { role },
        value: listed.filter((member) => member.role === role).length,
      })),
    ),
    counter(
      "keva_member_events_total",
      "Changes of members that this node has seen.",
      MEMBER_EVENTS.map((kind) => ({ labels: { kind }, value: events.get(kind) ?? 0 })),
    ),
  ];
}

function clockFamilies({ status, clockTimesSet }: NodeMetrics): Family[] {
  const { clusterTimeMs, wallTimeMs } = status;
  return [
    gauge(
      "keva_clock_ahead_seconds",
      "By how much the clock of this machine is ahead of the time by which items expire.",
      clusterTimeMs === undefined ? undefined : (wallTimeMs - clusterTimeMs) / 1000,
    ),
    counter(
      "keva_clock_set_total",
      "Times that the clock of this machine was set by more than two seconds.",
      clockTimesSet,
    ),
  ];
}

function raftFamilies({ status, raft }: NodeMetrics): Family[] {
  const lag: Sample[] = [...raft.matched].map(([peer, matched]) => ({
    labels: { peer },
    value: Math.max(0, status.lastIndex - matched),
  }));
  return [
    gauge("keva_raft_term", "The present term.", status.term),
    gauge("keva_raft_first_index", "The first entry that the log still holds.", status.firstIndex),
    gauge("keva_raft_last_index", "The last entry of the log.", status.lastIndex),
    gauge("keva_raft_commit_index", "The last entry known to be committed.", status.commit),
    gauge("keva_raft_applied_index", "The last entry in the state machine.", status.applied),
    gauge(
      "keva_raft_follower_lag_entries",
      "On the leader: entries of its log that a member is not known to have on disk.",
      lag,
    ),
    counter("keva_raft_leader_changes_total", "Changes of the known leader.", raft.leaderChanges),
    counter(
      "keva_raft_elections_started_total",
      "Elections in which this node stood, pre-votes not counted.",
      raft.elections,
    ),
    counter(
      "keva_raft_messages_ignored_total",
      "Messages that were stale, misdirected or malformed.",
      raft.ignored,
    ),
    histogram(
      "keva_raft_append_entries",
      "Entries in each AppendEntries message that carried any.",
      raft.appendEntries,
    ),
  ];
}

function requestFamilies({ raft, writes, reads }: NodeMetrics): Family[] {
  return [
    gauge("keva_writes_pending", "Writes whose outcome is open.", writes.pending),
    counter("keva_proposals_total", "Commands put into the log as leader.", writes.proposals),
    histogram(
      "keva_forward_commands",
      "Commands in each frame that was forwarded to the leader.",
      writes.forwardCommands,
    ),
    gauge("keva_reads_pending", "Linearizable reads that wait for their turn.", reads.pending),
    histogram(
      "keva_read_batch_reads",
      "Linearizable reads that shared a read index.",
      reads.batchReads,
    ),
    counter(
      "keva_read_rounds_total",
      "Rounds in which this node, as leader, confirmed that it still leads.",
      raft.readRounds,
    ),
  ];
}

function walFamilies({ wal }: NodeMetrics): Family[] {
  return [
    histogram(
      "keva_wal_fsync_duration_seconds",
      "How long the device took to make a frame durable.",
      seconds(wal.syncMs),
    ),
    gauge(
      "keva_wal_fsync_pending_seconds",
      "How long the fsync now under way has taken, 0 when there is none.",
      wal.pendingSyncMs / 1000,
    ),
    histogram("keva_wal_frame_entries", "Log entries in each durable frame.", wal.frameEntries),
    counter("keva_wal_frames_total", "Frames made durable.", wal.frames),
    counter("keva_wal_written_bytes_total", "Bytes of frames made durable.", wal.bytes),
    gauge("keva_wal_queued_writes", "Writes that wait for the next frame.", wal.queuedWrites),
    gauge("keva_wal_segments", "Segment files of the log.", wal.segments),
    gauge("keva_wal_size_bytes", "Bytes of all segment files.", wal.sizeBytes),
  ];
}

function valueFamilies({ status, values }: NodeMetrics): Family[] {
  const { history, clusterTimeMs } = status;
  const { sinceMs, periodMs, mainAuthor } = history ?? {};
  return [
    gauge(
      "keva_value_files_bytes",
      "Size of the files with the values and the history.",
      status.valueFileBytes,
    ),
    counter("keva_value_reads_total", "Values that were read, by where they were found.", [
      { labels: { source: "cache" }, value: values.cachedReads },
      { labels: { source: "file" }, value: values.fileReads },
    ]),
    counter(
      "keva_value_files_cleaned_total",
      "Files whose live values were moved, to free the space of the others.",
      values.cleanedFiles,
    ),
    counter(
      "keva_values_repaired_total",
      "Damaged values that other nodes have supplied.",
      values.repaired,
    ),
    gauge(
      "keva_history_oldest_revision",
      "The oldest revision from which this node can continue a watch.",
      history?.oldestRevision,
    ),
    gauge(
      "keva_history_age_seconds",
      "How far back the history reaches. Absent while it has all changes of the cluster.",
      sinceMs && clusterTimeMs && Math.max(0, clusterTimeMs - sinceMs) / 1000,
    ),
    gauge(
      "keva_history_bytes",
      "The part of the value files that only the history needs.",
      values.historyFileBytes,
    ),
    gauge(
      "keva_history_changes_bytes",
      "Size of the changes in the history, with the values that they replaced.",
      history?.sizeBytes,
    ),
    gauge(
      "keva_history_limit_bytes",
      "The present limit on the size of the changes in the history.",
      history?.limitBytes,
    ),
    gauge(
      "keva_history_period_seconds",
      "How far back the history should reach: `storage.history`.",
      periodMs && periodMs / 1000,
    ),
    gauge(
      "keva_history_cut",
      "1 if the history reaches no further back because of its `size`, or of `space` on the disk.",
      ["size", "space"].map((cause) => ({
        labels: { cause },
        value: Number(cause === history?.endedBy),
      })),
    ),
    // There is at most one series, and its readers can see the name in the status too.
    gauge(
      "keva_history_caller_ratio",
      "The share of the caller that fills most of the history. Present only if it is a third or more of a history that was cut short.",
      mainAuthor && [{ labels: { caller: mainAuthor.name }, value: mainAuthor.share }],
    ),
    gauge(
      "keva_history_fetching",
      "Whether this node still gets older changes from the others.",
      Number(history?.isFetching === true),
    ),
  ];
}

function snapshotFamilies({ status, snapshots }: NodeMetrics): Family[] {
  return [
    gauge("keva_snapshot_index", "The last entry in the newest snapshot.", status.snapshotIndex),
    histogram(
      "keva_snapshot_duration_seconds",
      "How long it took to take each snapshot.",
      seconds(snapshots.durationMs),
    ),
    gauge(
      "keva_snapshot_size_bytes",
      "The last snapshot taken since the start.",
      snapshots.lastBytes,
    ),
    counter("keva_snapshots_failed_total", "Snapshots that could not be taken.", snapshots.failed),
    counter(
      "keva_snapshots_received_total",
      "Snapshots taken in from a leader.",
      snapshots.received,
    ),
    counter(
      "keva_files_damaged_total",
      "Files of the data directory that were found damaged or missing.",
      status.damage?.found ?? 0,
    ),
    gauge(
      "keva_files_unrepaired",
      "Damaged files that are not replaced yet. Do not stop the node meanwhile.",
      status.damage?.unrepaired ?? 0,
    ),
  ];
}

function backupFamilies({ status }: NodeMetrics): Family[] {
  const { backup, clusterTimeMs, wallTimeMs } = status;
  const nowMs = clusterTimeMs ?? wallTimeMs;
  const [last, lossMs] = [backup?.last, backup?.continuous?.lossMs];
  return [
    gauge(
      "keva_backup_age_seconds",
      "Age of the last valid scheduled backup of the cluster, the same on all nodes.",
      last && Math.max(0, nowMs - last.atMs) / 1000,
    ),
    gauge(
      "keva_backup_interval_seconds",
      "The time from one scheduled backup to the next, if this node has a schedule.",
      backup && backup.everyMs / 1000,
    ),
    gauge(
      "keva_backup_cleanup_failed",
      "Whether this node has made the last backup, and could not delete the old ones.",
      backup && Number(backup.pruneProblem !== undefined),
    ),
    gauge(
      "keva_backup_loss_seconds",
      "On the leader: for how long writes have not reached the continuous backup.",
      lossMs === undefined ? undefined : lossMs / 1000,
    ),
  ];
}

function linkFamilies({ links }: NodeMetrics): Family[] {
  return [
    gauge(
      "keva_peer_link_up",
      "Whether messages can be sent to a member.",
      [...links.up].map(([peer, up]) => ({ labels: { peer }, value: Number(up) })),
    ),
    counter(
      "keva_peer_messages_received_total",
      "Messages that a member has delivered.",
      [...links.received].map(([peer, value]) => ({ labels: { peer }, value })),
    ),
    counter(
      "keva_peer_messages_dropped_total",
      "Messages that found the queue of their link full.",
      links.dropped,
    ),
    counter(
      "keva_peer_links_refused_total",
      "Links ended before they had proven who they were.",
      links.refused,
    ),
    counter(
      "keva_peer_links_malformed_total",
      "Links ended because of bytes that could not be decoded.",
      links.malformed,
    ),
  ];
}

function clientPortFamilies({ status: { connections, certificate } }: NodeMetrics): Family[] {
  return [
    gauge(
      "keva_http_connections_max",
      "Connections that the node accepts; fewer than configured if it lacks files or memory.",
      connections?.max,
    ),
    gauge(
      "keva_http_certificate_self_renewed",
      "Whether the node renews its certificate for clients by itself.",
      certificate && Number(certificate.isRenewed),
    ),
  ];
}

/** The metrics of the process. Names that begin with `process_` follow Prometheus's convention. */
function processFamilies(metrics: NodeMetrics): Family[] {
  const { status, startedAtMs, loopDelayMs, memory, process } = metrics;
  return [
    histogram(
      "keva_event_loop_delay_seconds",
      "How late the process got to its work, sampled at every tick.",
      seconds(loopDelayMs),
    ),
    counter("process_cpu_seconds_total", "User and system time spent.", process.cpuSeconds),
    gauge("process_resident_memory_bytes", "Resident memory.", process.residentBytes),
    gauge(
      "keva_memory_limit_bytes",
      "The limit of the control group, or else the memory of the machine.",
      status.memoryLimitBytes,
    ),
    gauge(
      "keva_memory_bytes",
      "Memory by use. `items`: keys; `unused`: between them; `tables`: their metadata and indexes; `requests`: idempotency keys, leases and records; `views`: old items, as for a snapshot; `cache`, `unwritten`: values; `history`, `log`: their latest parts.",
      Object.entries(memory).map(([part, value]) => ({ labels: { part }, value })),
    ),
    gauge("process_heap_bytes", "Memory that JavaScript objects take.", process.heapBytes),
    gauge(
      "process_buffer_bytes",
      "Memory of all buffers: `keva_memory_bytes`, messages and garbage.",
      process.bufferBytes,
    ),
    gauge("process_open_fds", "Open files and sockets.", process.openFiles),
    gauge("process_start_time_seconds", "Start of the node since 1970.", startedAtMs / 1000),
  ];
}
