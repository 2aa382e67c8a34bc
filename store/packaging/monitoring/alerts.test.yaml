# For `promtool test rules`. Each check lists all alerts that fire, so it also shows that the others are quiet.
rule_files: [alerts.yaml]
tests:
- name: a restart is quiet, and a longer outage is not
  interval: 1m
  input_series:
  - {series: 'up{job="detcd", instance="m1"}', values: 1 0 0 1 0x10}
  - {series: 'up{job="detcd", instance="m2"}', values: 1x14}
  - {series: 'etcd_server_has_leader{job="detcd", instance="m2"}', values: 1x14}
  - {series: 'up{job="web", instance="web"}', values: 0x14}
  promql_expr_test:
  - eval_time: 2m
    expr: &firing count by (alertname, job, instance) (ALERTS{alertstate="firing"})
    exp_samples: []
  - eval_time: 6m
    expr: *firing
    exp_samples: []
  - eval_time: 7m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdMemberDown", job="detcd", instance="m1"}', value: 1}

- name: one member, and then all members, lack a leader
  interval: 1m
  input_series:
  - {series: 'up{job="detcd", instance="m1"}', values: 1x10}
  - {series: 'up{job="detcd", instance="m2"}', values: 1x10}
  - {series: 'etcd_server_has_leader{job="detcd", instance="m1"}', values: 0x10}
  - {series: 'etcd_server_has_leader{job="detcd", instance="m2"}', values: 1x4 0x5}
  promql_expr_test:
  - eval_time: 4m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdNoLeader", job="detcd", instance="m1"}', value: 1}
  - eval_time: 6m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdNoLeader", job="detcd", instance="m1"}', value: 1}
    - {labels: '{alertname="DetcdQuorumLost", job="detcd"}', value: 1}

- name: all members are down
  interval: 1m
  input_series:
  - {series: 'up{job="detcd", instance="m1"}', values: 0x5}
  promql_expr_test:
  - eval_time: 1m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdQuorumLost", job="detcd"}', value: 1}

- name: one election is quiet
  interval: 1m
  input_series:
  - {series: 'etcd_server_leader_changes_seen_total{job="detcd", instance="m1"}', values: 1 2x9 3+1x20}
  promql_expr_test:
  - eval_time: 10m
    expr: *firing
    exp_samples: []
  - eval_time: 25m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdLeaderChanges", job="detcd"}', value: 1}

- name: only the slow disk is reported
  interval: 1m
  input_series:
  - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="detcd", instance="m1", le="0.256"}', values: 0+50x20}
  - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="detcd", instance="m1", le="1.024"}', values: 0+100x20}
  - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="detcd", instance="m1", le="+Inf"}', values: 0+100x20}
  - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="detcd", instance="m2", le="0.256"}', values: 0+100x20}
  - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="detcd", instance="m2", le="+Inf"}', values: 0+100x20}
  promql_expr_test:
  - eval_time: 15m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdSlowDisk", job="detcd", instance="m1"}', value: 1}

- name: a fence that a repair ends at once is quiet
  interval: 1m
  input_series:
  - {series: 'detcd_fenced{job="detcd", instance="m1"}', values: 1 0 1x5}
  - {series: 'etcd_debugging_server_alarms{job="detcd", instance="m1", alarm_type="CORRUPT"}', values: 1 stale 1x5}
  promql_expr_test:
  - eval_time: 1m
    expr: *firing
    exp_samples: []
  - eval_time: 3m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdMemberFenced", job="detcd", instance="m1"}', value: 1}
    - {labels: '{alertname="DetcdWritesRefused", job="detcd"}', value: 1}

- name: a long copy is quiet until it stalls
  interval: 1m
  input_series:
  - {series: 'etcd_server_has_leader{job="detcd", instance="m1"}', values: 0x50}
  - {series: 'detcd_repair_stage{job="detcd", instance="m1", stage="waiting"}', values: 1x2 0x47}
  - {series: 'detcd_repair_stage{job="detcd", instance="m1", stage="copying"}', values: 0x2 1x47}
  - {series: 'detcd_repair_received_bytes{job="detcd", instance="m1"}', values: 0x2 100+100x27 2800x19}
  promql_expr_test:
  - eval_time: 30m
    expr: *firing
    exp_samples: []
  - eval_time: 45m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdRepairStuck", job="detcd", instance="m1"}', value: 1}

- name: a repair that keeps starting over is stuck
  interval: 1m
  input_series:
  - {series: 'detcd_repair_stage{job="detcd", instance="m1", stage="waiting"}', values: 1x5 0 1x5}
  - {series: 'detcd_repair_stage{job="detcd", instance="m1", stage="copying"}', values: 0x5 1 0x5}
  - {series: 'detcd_repair_received_bytes{job="detcd", instance="m1"}', values: 0x12}
  promql_expr_test:
  - eval_time: 9m
    expr: *firing
    exp_samples: []
  - eval_time: 11m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdRepairStuck", job="detcd", instance="m1"}', value: 1}

- name: a torn log and a damaged block wait
  interval: 1m
  input_series:
  - {series: 'detcd_raft_excluded{job="detcd", instance="m1", cause="torn_log"}', values: 1x10}
  - {series: 'detcd_block_repair_waiters{job="detcd", instance="m2"}', values: 2x10}
  - {series: 'detcd_block_repair_waiters{job="detcd", instance="m3"}', values: 0x10}
  promql_expr_test:
  - eval_time: 10m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdRepairStuck", job="detcd", instance="m1"}', value: 1}
    - {labels: '{alertname="DetcdRepairStuck", job="detcd", instance="m2"}', value: 1}

- name: a repair is reported for an hour
  interval: 1m
  input_series:
  - {series: 'detcd_repaired_blocks_total{job="detcd", instance="m1"}', values: 0x4 1x70}
  - {series: 'detcd_repair_copied_timestamp_seconds{job="detcd", instance="m2"}', values: 0x4 300x70}
  promql_expr_test:
  - eval_time: 4m
    expr: *firing
    exp_samples: []
  - eval_time: 60m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdDataRepaired", job="detcd", instance="m1"}', value: 1}
    - {labels: '{alertname="DetcdDataRepaired", job="detcd", instance="m2"}', value: 1}
  - eval_time: 70m
    expr: *firing
    exp_samples: []

- name: the quota and the memory fill up
  interval: 1m
  input_series:
  - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="detcd", instance="m1"}', values: 89x9 91x9}
  - {series: 'etcd_server_quota_backend_bytes{job="detcd", instance="m1"}', values: 100x19}
  - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="detcd", instance="unlimited"}', values: 91x19}
  - {series: 'etcd_server_quota_backend_bytes{job="detcd", instance="unlimited"}', values: -1x19}
  - {series: 'detcd_memory_free_bytes{job="detcd", instance="m1"}', values: 11x9 9x9}
  - {series: 'detcd_memory_limit_bytes{job="detcd", instance="m1"}', values: 100x19}
  promql_expr_test:
  - eval_time: 9m
    expr: *firing
    exp_samples: []
  - eval_time: 15m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdQuotaNearlyFull", job="detcd", instance="m1"}', value: 1}
    - {labels: '{alertname="DetcdMemoryLow", job="detcd", instance="m1"}', value: 1}

- name: a slowed client reconnects, and another meets its limit
  interval: 1m
  input_series:
  - {series: 'detcd_slowed_clients{job="detcd", instance="m1", client="10.0.0.1:1", reason="writes"}', values: 5x9 stale}
  - {series: 'detcd_slowed_clients{job="detcd", instance="m1", client="10.0.0.1:2", reason="writes"}', values: _x10 5x10}
  - {series: 'detcd_slowed_clients{job="detcd", instance="m2", client="user ann", reason="limit"}', values: 5x20}
  - {series: 'detcd_client_limit_refusals_total{job="detcd", instance="m2", subject="user=ann"}', values: 0+5x20}
  - {series: 'detcd_client_limit_refusals_total{job="detcd", instance="m2", subject="user=bob"}', values: 7x20}
  promql_expr_test:
  - eval_time: 14m
    expr: *firing
    exp_samples: []
  - eval_time: 20m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdClientsSlowed", job="detcd", instance="m1"}', value: 1}
    - {labels: '{alertname="DetcdClientLimitReached", job="detcd"}', value: 1}

- name: a backup outlasts the restart of its member, and then ages
  interval: 5m
  input_series:
  - {series: 'detcd_snapshot_sent_timestamp_seconds{job="detcd", instance="m1"}', values: 0x23 7200x23 0x320}
  - {series: 'detcd_snapshot_sent_timestamp_seconds{job="detcd", instance="m2"}', values: 0x368}
  promql_expr_test:
  - eval_time: 27h
    expr: *firing
    exp_samples: []
  - eval_time: 28h30m
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdBackupTooOld", job="detcd"}', value: 1}

- name: a verification fails, or no longer runs
  interval: 5m
  input_series:
  - {series: 'detcd_backup_verify_success{job="node", instance="a"}', values: 1x11 0x320}
  - {series: 'detcd_backup_restorable_timestamp_seconds{job="node", instance="b"}', values: 600x332}
  promql_expr_test:
  - eval_time: 55m
    expr: *firing
    exp_samples: []
  - eval_time: 26h
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdBackupUnusable", job="node", instance="a"}', value: 1}
  - eval_time: 27h
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdBackupUnusable", job="node", instance="a"}', value: 1}
    - {labels: '{alertname="DetcdBackupUnusable", job="node", instance="b"}', value: 1}

- name: an upgrade stays unfinished
  interval: 5m
  input_series:
  - {series: 'detcd_build_info{job="detcd", instance="m1", version="0.4.0", commit="a"}', values: 1x80}
  - {series: 'detcd_build_info{job="detcd", instance="m2", version="0.4.0", commit="b"}', values: 1x80}
  - {series: 'detcd_build_info{job="other-detcd", instance="m1", version="0.4.0", commit="a"}', values: 1x80}
  - {series: 'detcd_build_info{job="other-detcd", instance="m2", version="0.4.0", commit="a"}', values: 1x80}
  promql_expr_test:
  - eval_time: 5h
    expr: *firing
    exp_samples: []
  - eval_time: 6h
    expr: *firing
    exp_samples:
    - {labels: '{alertname="DetcdMixedVersions", job="detcd"}', value: 1}
