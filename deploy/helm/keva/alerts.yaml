# Do not edit: `deno task docs` copies this file from deploy/monitoring.

# Alerts for Keva; see "Monitoring" in docs/operations.md. They need the labels `job="keva"` and
# `cluster`, as prometheus.yaml sets them.
#
# critical: clients fail, or soon will. warning: the cluster works, but needs somebody.
# `runbook` is a section of the manual, which the Debian package puts into /usr/share/doc/keva.

groups:
  - name: keva
    rules:
      # Nodes that are drained, joining or leaving. One that was stopped in this state counts for
      # another hour, so that maintenance is quiet, but a forgotten node is not.
      - record: instance:keva_maintenance
        expr: last_over_time(keva_outage_planned{job="keva"}[1h]) == 1

      # How many more voters may fail, as the node with the most links sees it. `up` would not do:
      # it includes spares, and misses broken links and members that are no targets.
      - record: cluster:keva_failures_tolerated
        expr: |
          max by (cluster) (keva_voters_reachable{job="keva"})
          - floor(max by (cluster) (keva_members{job="keva", role="voter"}) / 2) - 1

      # A pod without an address is no target, so `up` vanishes instead of becoming 0. A cluster is
      # missed for a day.
      - alert: KevaClusterDown
        expr: |
          group by (cluster) (last_over_time(up{job="keva"}[1d]))
          unless on (cluster) up{job="keva"} == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No node of {{ $labels.cluster }} answers Prometheus.
          action: Run "keva status". If the nodes are up, check the token and the authority that Prometheus has. If the cluster was removed, silence this for a day.
          runbook: docs/operations.md#monitoring

      - alert: KevaNodeDown
        expr: |
          up{job="keva"} == 0
          and on (cluster) up{job="keva"} == 1
          unless on (cluster, instance) instance:keva_maintenance
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.cluster }} does not answer Prometheus."
          action: Read the end of its log, and start it. If it was removed, remove it from the targets too.
          runbook: docs/runbooks.md#a-node-is-down

      # Such a node serves no client, and no other node may be drained meanwhile.
      - alert: KevaNodeLeftInMaintenance
        expr: keva_outage_planned{job="keva"} == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.cluster }} has been drained, joining or leaving for an hour."
          action: Run "keva status". End a forgotten drain with "keva drain NODE --undo".
          runbook: docs/operations.md#stopping-nodes

      # More voters are missing than targets are down. KevaQuorumAtRisk takes over when no further
      # one may fail.
      - alert: KevaVoterMissing
        expr: |
          max by (cluster) (keva_members{job="keva", role="voter"})
          - max by (cluster) (keva_voters_reachable{job="keva"})
          > sum by (cluster) (1 - up{job="keva"})
          and on (cluster) cluster:keva_failures_tolerated > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.cluster }} misses {{ $value }} of its voters."
          action: Bring the missing nodes back. "keva doctor" names them. On Kubernetes, look for pending pods.
          runbook: docs/runbooks.md#a-node-is-down

      - alert: KevaNoQuorum
        expr: cluster:keva_failures_tolerated < 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No majority of the voters of {{ $labels.cluster }} is connected, so writes fail.
          action: Start the missing nodes, or repair the network. "keva doctor" names them.
          runbook: docs/runbooks.md#no-node-leads

      - alert: KevaNoLeader
        expr: |
          max by (cluster) (keva_raft_has_leader{job="keva"}) == 0
          unless on (cluster) cluster:keva_failures_tolerated < 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.cluster }} has no leader, so writes fail."
          action: Run "keva doctor", and read the logs of the nodes.
          runbook: docs/runbooks.md#no-node-leads

      # Clusters of one or two voters never tolerate a failure, so they are left out. So are those
      # in which all missing voters are in maintenance.
      - alert: KevaQuorumAtRisk
        expr: |
          cluster:keva_failures_tolerated == 0
          and on (cluster) keva_members{job="keva", role="voter"} > 2
          unless on (cluster)
            count by (cluster) (instance:keva_maintenance and on (cluster, instance) up{job="keva"} == 0)
            >= max by (cluster) (keva_members{job="keva", role="voter"})
              - max by (cluster) (keva_voters_reachable{job="keva"})
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: Writes to {{ $labels.cluster }} stop if one more voter fails.
          action: Bring the missing nodes back, and stop no other. "keva doctor" names them.
          runbook: docs/runbooks.md#a-node-is-down

      - alert: KevaNodeCutOff
        expr: |
          keva_raft_has_leader{job="keva"} == 0
          and on (cluster) keva_raft_has_leader{job="keva"} == 1
          unless on (cluster, instance) instance:keva_maintenance
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.cluster }} runs, but does not hear the leader."
          action: Run "keva doctor", and check the network between the nodes in both directions.
          runbook: docs/runbooks.md#a-node-is-cut-off-or-its-disk-hangs

      # Each node that restarts or is drained may hand over once. One that keeps crashing counts.
      - alert: KevaFrequentElections
        expr: |
          max by (cluster) (keva_raft_term{job="keva"})
          - max by (cluster) (min_over_time(keva_raft_term{job="keva"}[15m]))
          - sum by (cluster) (
            changes(process_start_time_seconds{job="keva"}[15m])
            + max_over_time(keva_outage_planned{job="keva"}[15m]) > bool 0
          ) > 3
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.cluster }} had {{ $value }} unplanned elections in 15 minutes."
          action: Run "keva doctor". Look for slow disks, lost packets and too little CPU time, before you raise wait_time.
          runbook: docs/settings.md#node

      - alert: KevaFollowerLagging
        expr: |
          max by (cluster, peer) (
            keva_raft_follower_lag_entries{job="keva"}
            and on (cluster, instance, peer) keva_peer_link_up{job="keva"} == 1
          ) >= 50000
          unless on (cluster, peer) label_replace(
            keva_node_info{job="keva"} and on (cluster, instance) instance:keva_maintenance,
            "peer", "$1", "node", "(.*)"
          )
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} of {{ $labels.cluster }} is {{ $value | humanize }} entries behind the leader."
          action: Run "keva doctor", and check the disk and the network of that node.
          runbook: docs/runbooks.md#a-node-is-cut-off-or-its-disk-hangs

      # A drained node refuses requests, and health checks fail on purpose. 501 and 505 are mistakes
      # of clients.
      - alert: KevaRequestsFailing
        expr: |
          sum by (cluster) (
            rate(keva_http_requests_total{job="keva", route!~"/metrics|/livez|/readyz|/health|/grpc.health.*", status=~"500|503|504|507"}[5m])
            unless on (cluster, instance) max_over_time(keva_outage_planned{job="keva"}[5m]) == 1
          ) / sum by (cluster) (
            rate(keva_http_requests_total{job="keva", route!~"/metrics|/livez|/readyz|/health|/grpc.health.*"}[5m])
            unless on (cluster, instance) max_over_time(keva_outage_planned{job="keva"}[5m]) == 1
          ) > 0.05
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.cluster }} fail."
          action: Run "keva doctor". The dashboard shows the statuses, and the errors that clients get name the reason.
          runbook: docs/retries.md#reasons

      - alert: KevaDataDiverged
        expr: |
          increase(keva_data_wrong_total{job="keva"}[1h]) > 0
          or keva_data_disputed{job="keva"} == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.cluster }} has had other data than other nodes."
          action: Run "keva status", keep the logs, and test the memory of the machine.
          runbook: docs/runbooks.md#a-node-has-wrong-data

      - alert: KevaFileDamaged
        expr: |
          increase(keva_files_damaged_total{job="keva"}[1h]) > 0
          or keva_files_unrepaired{job="keva"} > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.cluster }} has found a damaged file."
          action: Keep the node running until "keva doctor" says that it is repaired, and check the device.
          runbook: docs/runbooks.md#a-running-node-finds-a-damaged-file

      # An idle node notices it with the next write, or the next request for /readyz.
      - alert: KevaDiskHanging
        expr: keva_wal_fsync_pending_seconds{job="keva"} > 2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} of {{ $labels.cluster }} has not answered for {{ $value | humanizeDuration }}.
          action: Check the device and the log of the kernel.
          runbook: docs/runbooks.md#a-node-is-cut-off-or-its-disk-hangs

      # The median, because a few slow syncs are normal on a busy machine.
      - alert: KevaDiskSlow
        expr: histogram_quantile(0.5, rate(keva_wal_fsync_duration_seconds_bucket{job="keva"}[5m])) >= 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} of {{ $labels.cluster }} takes about {{ $value | humanizeDuration }} for a sync.
          action: Move other programs off that disk, or use a faster one. "iostat -x 1 5" shows how busy it is.

      - alert: KevaDiskFull
        expr: keva_disk_full{job="keva"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} of {{ $labels.cluster }} is full.
          action: Free or add space, but delete nothing in the data directory.
          runbook: docs/runbooks.md#the-disk-is-full

      # Little is left, a snapshot may not fit, or the trend ends within four hours. A trend needs an
      # hour of measurements.
      - alert: KevaDiskFilling
        expr: |
          (
            keva_disk_free_bytes{job="keva"} < clamp_max(0.1 * keva_disk_size_bytes{job="keva"}, 10 * 2 ^ 30)
            or keva_disk_free_bytes{job="keva"} < (
              keva_data_bytes{job="keva"} - keva_history_bytes{job="keva"} or keva_data_bytes{job="keva"}
            )
            or (
              keva_disk_free_bytes{job="keva"}
              and predict_linear(keva_disk_free_bytes{job="keva"}[6h], 4 * 3600) < 0
              and keva_disk_free_bytes{job="keva"} offset 1h
            )
          ) unless keva_disk_full{job="keva"} == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} of {{ $labels.cluster }} will soon be full; {{ $value | humanize1024 }}B are left.
          action: Free or add space, but delete nothing in the data directory.
          runbook: docs/runbooks.md#the-disk-is-full

      - alert: KevaMemoryLow
        expr: process_resident_memory_bytes{job="keva"} / keva_memory_limit_bytes{job="keva"} >= 0.85
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.cluster }} uses {{ $value | humanizePercentage }} of the memory that it may use."
          action: Give all nodes more memory, or delete items. Every node keeps all keys in memory.
          runbook: docs/production.md#memory

      - alert: KevaQuotaNear
        expr: max by (cluster) (keva_quota_used_bytes{job="keva"} / keva_quota_bytes{job="keva"}) >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The data of {{ $labels.cluster }} takes {{ $value | humanizePercentage }} of its quota."
          action: Delete items, or raise the quota; "keva doctor" says how. At the quota, writes that add data are refused.
          runbook: docs/operations.md#the-quota

      - alert: KevaKeyQuotaNear
        expr: max by (cluster) (keva_key_quota_used_bytes{job="keva"} / keva_key_quota_bytes{job="keva"}) >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The keys of {{ $labels.cluster }} take {{ $value | humanizePercentage }} of their quota."
          action: Delete items, or give the smallest nodes more memory. At the quota, writes that add keys are refused.
          runbook: docs/operations.md#the-quota

      # A node lowers its limit of connections to fit its open files and memory, so this covers all.
      - alert: KevaConnectionLimitNear
        expr: keva_http_connections{job="keva"} / keva_http_connections_max{job="keva"} >= 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.cluster }} has {{ $value | humanizePercentage }} of the connections that it accepts."
          action: '"keva doctor" says whether to raise the memory, the limit of open files or limits.connections_max. Look for clients that leave connections open.'
          runbook: docs/limits.md#limits

      # A full pool of remembered requests refuses nothing: busy callers only keep theirs less long.
      # The window is shorter than the wait, so that a single burst is quiet.
      - alert: KevaPoolRefusing
        expr: increase(keva_pool_refusals_total{job="keva", pool!~"idempotency_.*"}[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The pool {{ $labels.pool }} on {{ $labels.instance }} of {{ $labels.cluster }} is short, and keeps refusing its largest user.
          action: '"keva usage" shows who uses it. Make that client use less, or revoke its credentials.'
          runbook: docs/sharing.md#who-uses-what

      # The caller is no label of the alert, because each change of it would restart the wait.
      - alert: KevaHistoryShort
        expr: |
          min by (cluster) (
            keva_history_age_seconds{job="keva"} < 0.25 * keva_history_period_seconds{job="keva"}
            and on (cluster, instance) keva_history_cut{job="keva"} == 1
            unless on (cluster, instance) keva_history_fetching{job="keva"} == 1
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The history of {{ $labels.cluster }} reaches back only {{ $value | humanizeDuration }}."
          action: >-
            Make {{ with printf "topk(1, keva_history_caller_ratio{job='keva', cluster=%q})" $labels.cluster | query }}{{ . | first | label "caller" }}{{ else }}the clients{{ end }}
            overwrite and delete less, or give the history more room; "keva doctor" says how.
          runbook: docs/runbooks.md#the-history-is-short

      - alert: KevaClockOff
        expr: abs(keva_clock_ahead_seconds{job="keva"}) >= 2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The clock of {{ $labels.instance }} of {{ $labels.cluster }} differs from cluster time by {{ $value | humanizeDuration }}.
          action: Check the time service of the machine ("timedatectl"). If all nodes differ alike, cluster time is off.
          runbook: docs/data.md#clocks

      - alert: KevaCertificateExpiring
        expr: |
          keva_http_certificate_end_seconds{job="keva"} - time() < 14 * 86400
          unless keva_http_certificate_self_renewed{job="keva"} == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} of {{ $labels.cluster }} ends in {{ $value | humanizeDuration }}.
          action: Replace the files of the certificate and its key, and run "systemctl reload keva".
          runbook: docs/manual_security.md#renew-the-servers-certificate

      # One that has ended counts for two more weeks, unless it is revoked or replaced.
      - alert: KevaCredentialExpiring
        expr: min by (cluster, kind) (keva_credential_end_seconds{job="keva"} > 0) - time() < 7 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A client's {{ $labels.kind }} for {{ $labels.cluster }} ends within a week, or has ended.
          action: '"keva doctor" names it. Give its client a new one, and revoke the old one.'
          runbook: docs/security.md#create-use-and-revoke-tokens

      # Before the first backup, the time counts from the start of the node that has run longest.
      - alert: KevaBackupOverdue
        expr: |
          (
            min by (cluster) (keva_backup_age_seconds{job="keva"})
            or time() - min by (cluster) (process_start_time_seconds{job="keva"})
          ) > 1.5 * max by (cluster) (keva_backup_interval_seconds{job="keva"})
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.cluster }} has had no backup for {{ $value | humanizeDuration }}."
          action: '"keva status" says why the last attempt failed.'
          runbook: docs/backup.md#scheduled-backups

      - alert: KevaBackupBehind
        expr: max by (cluster) (keva_backup_loss_seconds{job="keva"}) > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.cluster }} has saved no write for {{ $value | humanizeDuration }}."
          action: '"keva status" says why the continuous backup is behind.'
          runbook: docs/backup.md#continuous-backup

      - alert: KevaBackupsNotDeleted
        expr: max by (cluster) (keva_backup_cleanup_failed{job="keva"}) == 1
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.cluster }} cannot delete its old backups, so their location keeps growing."
          action: '"keva doctor" says why.'
          runbook: docs/backup.md#scheduled-backups

      - alert: KevaBackupNotOnAllNodes
        expr: |
          keva_node_info{job="keva"} unless on (cluster, instance) keva_backup_interval_seconds{job="keva"}
          and on (cluster) keva_backup_interval_seconds{job="keva"}
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: No backups are made while {{ $labels.instance }} leads {{ $labels.cluster }}.
          action: Give it the section [backup] of the other nodes, and restart it.
          runbook: docs/backup.md#scheduled-backups

      # The wait leaves time to try a new version while the way back is open.
      - alert: KevaUpgradeUnfinished
        expr: |
          max by (cluster) (keva_level_max{job="keva"}) > max by (cluster) (keva_level{job="keva"})
          or count by (cluster) (count by (cluster, version) (keva_node_info{job="keva"})) > 1
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: An upgrade of {{ $labels.cluster }} has been unfinished for a day.
          action: '"keva upgrade" says what is left to do.'
          runbook: docs/upgrades.md#upgrade-to-a-new-version
