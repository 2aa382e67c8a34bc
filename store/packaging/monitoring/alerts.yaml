# Alert rules for Prometheus. Each cluster needs its own job, whose name contains "etcd" or "detcd".
groups:
- name: detcd
  rules:
  - alert: DetcdMemberDown
    expr: up{job=~".*etcd.*"} == 0
    for: 3m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} does not answer."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdmemberdown
  - alert: DetcdQuorumLost
    expr: count by (job) (up{job=~".*etcd.*"}) unless on (job) etcd_server_has_leader == 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "No member of {{ $labels.job }} has a leader."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdquorumlost
  - alert: DetcdNoLeader
    expr: etcd_server_has_leader == 0 unless on (job, instance) detcd_repair_stage == 1
    for: 3m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} has no leader."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdnoleader
  - alert: DetcdLeaderChanges
    expr: max by (job) (increase(etcd_server_leader_changes_seen_total[15m])) >= 4
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The leader of {{ $labels.job }} changes often."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdleaderchanges
  - alert: DetcdSlowDisk
    expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.5
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "Syncs of the log of {{ $labels.instance }} take over half a second."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdslowdisk
  - alert: DetcdMemberFenced
    expr: detcd_fenced == 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.instance }} serves no keys, because its data is disputed."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdmemberfenced
  - alert: DetcdRepairStuck
    # A long copy is fine while bytes arrive.
    expr: >-
      (max without (stage) (detcd_repair_stage) == 1 unless delta(detcd_repair_received_bytes[2m]) > 0)
      or max without (cause) (detcd_raft_excluded{cause="torn_log"}) == 1
      or detcd_block_repair_waiters > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "The repair of {{ $labels.instance }} makes no progress."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdrepairstuck
  - alert: DetcdDataRepaired
    expr: increase(detcd_repaired_blocks_total[1h]) > 0 or time() - (detcd_repair_copied_timestamp_seconds > 0) < 3600
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} has replaced lost or damaged data within the last hour."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcddatarepaired
  - alert: DetcdWritesRefused
    expr: max by (job, alarm_type) (etcd_debugging_server_alarms) == 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.job }} has the alarm {{ $labels.alarm_type }}."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdwritesrefused
  - alert: DetcdQuotaNearlyFull
    expr: etcd_mvcc_db_total_size_in_use_in_bytes / (etcd_server_quota_backend_bytes > 0) > 0.9
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} uses over 90% of its quota."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdquotanearlyfull
  - alert: DetcdMemoryLow
    expr: detcd_memory_free_bytes / detcd_memory_limit_bytes < 0.1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} has less than 10% of its memory free."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdmemorylow
  - alert: DetcdClientsSlowed
    # A client without a user has another address after each reconnection.
    expr: count without (client) (detcd_slowed_clients{reason!="limit"})
    for: 15m
    labels: {severity: info}
    annotations:
      summary: "{{ $labels.instance }} keeps slowing clients for their {{ $labels.reason }}."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdclientsslowed
  - alert: DetcdClientLimitReached
    expr: sum by (job, subject) (rate(detcd_client_limit_refusals_total[5m])) > 0
    for: 15m
    labels: {severity: info}
    annotations:
      summary: "{{ $labels.job }} keeps refusing requests for {{ $labels.subject }}."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdclientlimitreached
  - alert: DetcdBackupTooOld
    # A restart resets the gauge, so the rule looks back.
    expr: time() - max by (job) (max_over_time(detcd_snapshot_sent_timestamp_seconds[26h])) > 25 * 3600
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "Nobody has saved a snapshot of {{ $labels.job }} for over a day, or ever."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdbackuptooold
  - alert: DetcdBackupUnusable
    # These metrics come from `detcd backup verify --metrics-file`.
    expr: detcd_backup_verify_success == 0 or time() - detcd_backup_restorable_timestamp_seconds > 26 * 3600
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.location }} has no recent verified backup."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdbackupunusable
  - alert: DetcdMixedVersions
    expr: count by (job) (count by (job, version, commit) (detcd_build_info)) > 1
    for: 6h
    labels: {severity: info}
    annotations:
      summary: "The members of {{ $labels.job }} run different builds."
      runbook_url: file:///usr/share/doc/detcd/operate/alerts.md#detcdmixedversions
