# The conditions of etcd's official alerts (A1 to A15), without the minutes that an alert waits.
groups:
- name: etcd
  rules:
  - alert: etcdMembersDown
    labels: {severity: warning}
    expr: >-
      up{job=~".*etcd.*"} == 0
      or count without (To) (rate(etcd_network_peer_sent_failures_total{job=~".*etcd.*"}[120s]) > 0.01)
  - alert: etcdInsufficientMembers
    labels: {severity: critical}
    expr: >-
      sum by (job) (up{job=~".*etcd.*"}) < (count by (job) (up{job=~".*etcd.*"}) + 1) / 2
  - alert: etcdNoLeader
    labels: {severity: critical}
    expr: >-
      etcd_server_has_leader{job=~".*etcd.*"} == 0
  - alert: etcdHighNumberOfLeaderChanges
    labels: {severity: warning}
    expr: >-
      increase(max by (job) (etcd_server_leader_changes_seen_total{job=~".*etcd.*"})[15m:1m]) >= 4
  - alert: etcdHighNumberOfFailedGRPCRequests
    labels: {severity: warning}
    expr: >-
      sum without (grpc_type, grpc_code) (rate(grpc_server_handled_total{job=~".*etcd.*",
      grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
      / sum without (grpc_type, grpc_code) (rate(grpc_server_handled_total{job=~".*etcd.*"}[5m])) > 0.01
  - alert: etcdHighNumberOfFailedGRPCRequests
    labels: {severity: critical}
    expr: >-
      sum without (grpc_type, grpc_code) (rate(grpc_server_handled_total{job=~".*etcd.*",
      grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
      / sum without (grpc_type, grpc_code) (rate(grpc_server_handled_total{job=~".*etcd.*"}[5m])) > 0.05
  - alert: etcdGRPCRequestsSlow
    labels: {severity: critical}
    expr: >-
      histogram_quantile(0.99, rate(grpc_server_handling_seconds_bucket{job=~".*etcd.*",
      grpc_type="unary", grpc_method!="Defragment"}[5m])) > 0.15
  - alert: etcdMemberCommunicationSlow
    labels: {severity: warning}
    expr: >-
      histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*etcd.*"}[5m])) > 0.15
  - alert: etcdHighNumberOfFailedProposals
    labels: {severity: warning}
    expr: >-
      rate(etcd_server_proposals_failed_total{job=~".*etcd.*"}[15m]) > 5
  - alert: etcdHighFsyncDurations
    labels: {severity: warning}
    expr: >-
      histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*etcd.*"}[5m])) > 0.5
  - alert: etcdHighFsyncDurations
    labels: {severity: critical}
    expr: >-
      histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*etcd.*"}[5m])) > 1
  - alert: etcdHighCommitDurations
    labels: {severity: warning}
    expr: >-
      histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~".*etcd.*"}[5m])) > 0.25
  - alert: etcdDatabaseQuotaLowSpace
    labels: {severity: critical}
    expr: >-
      etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"} / etcd_server_quota_backend_bytes{job=~".*etcd.*"} > 0.95
  - alert: etcdExcessiveDatabaseGrowth
    labels: {severity: warning}
    expr: >-
      predict_linear(etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"}[4h], 4 * 3600)
      > etcd_server_quota_backend_bytes{job=~".*etcd.*"}
  - alert: etcdDatabaseHighFragmentationRatio
    labels: {severity: warning}
    expr: >-
      etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*etcd.*"} > 104857600
      < 0.5 * etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"}
