//! Metrics for applied commands and reads of the local state.

use std::sync::Arc;
use std::time::Duration;

use detcd_machine::{
    Applied, AuthCommand, Change, ClusterCommand, Command, Event, EventKind, LeaseCommand,
    LeaseOutcome, Outcome,
};
use detcd_runtime::Runtime;
use detcd_telemetry::meter::{Few, Meter, counter, gauge, histogram, histograms, meter};
use openraft_rt::Instant;
use prometheus::core::Collector;
use prometheus::{Histogram, HistogramVec, IntCounter, IntGauge};

meter! {
    struct Instruments {
        applies: HistogramVec = histograms(
            "etcd_server_apply_duration_seconds",
            "Durations of applying a command.",
            &["version", "op", "success"],
            (0.0001, 20),
        ),
        ranges: HistogramVec = histograms(
            "etcd_server_range_duration_seconds",
            "Durations of reading a range from the local state.",
            &["success"],
            (0.0001, 20),
        ),
        slow: IntCounter = counter(
            "etcd_server_slow_apply_total",
            "Commands and reads that took longer than --warning-apply-duration.",
        ),
        range_count: IntCounter = counter("etcd_mvcc_range_total", "Ranges read."),
        put_count: IntCounter = counter("etcd_mvcc_put_total", "Puts applied."),
        put_bytes: IntGauge = gauge(
            "etcd_debugging_mvcc_total_put_size_in_bytes",
            "Bytes of the keys and values of all puts.",
        ),
        delete_count: IntCounter = counter("etcd_mvcc_delete_total", "Deletions applied."),
        txn_count: IntCounter = counter(
            "etcd_mvcc_txn_total",
            "Transactions with more than one operation.",
        ),
        granted_leases: IntCounter = counter(
            "etcd_debugging_lease_granted_total",
            "Leases granted.",
        ),
        revoked_leases: IntCounter = counter(
            "etcd_debugging_lease_revoked_total",
            "Leases revoked.",
        ),
        renewed_leases: IntCounter = counter(
            "etcd_debugging_lease_renewed_total",
            "Renewals of leases on this member as leader.",
        ),
        expired_leases: IntCounter = counter(
            "etcd_debugging_server_lease_expired_total",
            "Leases that this member has revoked as leader because they expired.",
        ),
        hashes: Histogram = histogram(
            "etcd_mvcc_hash_rev_duration_seconds",
            "Durations of hashing the key space at a revision.",
            0.01,
            15,
        ),
        whole_hashes: Histogram = histogram(
            "etcd_mvcc_hash_duration_seconds",
            "Durations of hashing the whole state.",
            0.01,
            15,
        ),
        requests: HistogramVec = histograms(
            "etcd_server_request_duration_seconds",
            "Durations of reads and proposals, including the wait for a quorum.",
            &["type", "success"],
            (0.001, 14),
        ),
        compactions: Histogram = histogram(
            "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
            "Durations of compactions.",
            100.0,
            14,
        ),
        index_pauses: Histogram = histogram(
            "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
            "Times for which a step of a compaction blocked the key index.",
            0.5,
            14,
        ),
        removal_pauses: Histogram = histogram(
            "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
            "Times for which a step of a compaction blocked writes while it removed rows.",
            1.0,
            13,
        ),
        snapshots: Histogram = histogram(
            "etcd_disk_backend_snapshot_duration_seconds",
            "Durations of sending the database to a client.",
            0.01,
            17,
        ),
        compacted_at: IntGauge = gauge(
            "etcd_debugging_mvcc_db_compaction_last",
            "Time of the last compaction in seconds since the Unix epoch.",
        ),
        compacted_rows: IntCounter = counter(
            "etcd_debugging_mvcc_db_compaction_keys_total",
            "Rows that compactions have removed.",
        ),
        lease_ttls: Histogram = histogram(
            "etcd_debugging_lease_ttl_total",
            "TTLs of the granted leases in seconds.",
            1.0,
            24,
        ),
    }
}

/// Metrics about applied commands and local reads. Clones share the metrics.
#[derive(Debug, Clone, Default)]
pub struct StateMeter {
    instruments: Instruments,
    /// Histograms of apply durations, keyed by operation name and success.
    operations: Arc<Few<(&'static str, bool), Histogram>>,
    /// Histograms of read durations, keyed by success.
    reads: Arc<Few<bool, Histogram>>,
    /// Histograms of request durations, keyed by type and success.
    requests: Arc<Few<(&'static str, bool), Histogram>>,
}

/// Measures a request. Dropping it without a call of [`succeeded`](Self::succeeded) counts the request as failed.
pub struct Timed<'a, R: Runtime> {
    meter: &'a StateMeter,
    kind: &'static str,
    begin: R::Instant,
    is_success: bool,
}

impl<R: Runtime> Timed<'_, R> {
    pub fn succeeded(mut self) {
        self.is_success = true;
    }
}

impl<R: Runtime> Drop for Timed<'_, R> {
    fn drop(&mut self) {
        let Self { meter, kind, begin, is_success } = *self;
        let histogram = meter.requests.get(&(kind, is_success), || {
            meter.instruments.requests.with_label_values(&[kind, &is_success.to_string()])
        });
        if let Some(histogram) = histogram {
            histogram.observe(begin.elapsed().as_secs_f64());
        }
    }
}

impl StateMeter {
    pub fn applied(&self, command: &Command, applied: &Applied, duration: Duration) {
        let (operation, is_success) = (operation(command), applied.outcome.is_ok());
        let histogram = self.operations.get(&(operation, is_success), || {
            let labels = ["v3", operation, &is_success.to_string()];
            self.instruments.applies.with_label_values(&labels)
        });
        if let Some(histogram) = histogram {
            histogram.observe(duration.as_secs_f64());
        }
        if let Ok(outcome) = &applied.outcome {
            self.count(outcome, &applied.events);
        }
    }

    /// `kind` is etcd's name for the request.
    pub fn time<R: Runtime>(&self, kind: &'static str) -> Timed<'_, R> {
        Timed { meter: self, kind, begin: R::Instant::now(), is_success: false }
    }

    pub fn time_proposal<R: Runtime>(&self, command: &Command) -> Timed<'_, R> {
        self.time(operation(command))
    }

    pub(super) fn hashed_whole(&self, duration: Duration) {
        self.instruments.whole_hashes.observe(duration.as_secs_f64());
    }

    pub(super) fn compaction_ended(&self, duration: Duration) {
        self.instruments.compactions.observe(duration.as_secs_f64() * 1e3);
    }

    pub(super) fn index_paused(&self, duration: Duration) {
        self.instruments.index_pauses.observe(duration.as_secs_f64() * 1e3);
    }

    pub(super) fn removal_paused(&self, duration: Duration) {
        self.instruments.removal_pauses.observe(duration.as_secs_f64() * 1e3);
    }

    pub fn lease_renewed(&self) {
        self.instruments.renewed_leases.inc();
    }

    pub fn lease_expired(&self) {
        self.instruments.expired_leases.inc();
    }

    pub(super) fn hashed(&self, duration: Duration) {
        self.instruments.hashes.observe(duration.as_secs_f64());
    }

    pub fn sent_snapshot(&self, duration: Duration) {
        self.instruments.snapshots.observe(duration.as_secs_f64());
    }

    /// Records a step of a compaction. `now` is the time since the Unix epoch.
    pub(super) fn compacted(&self, changes: &[Change], now: Duration) {
        let rows = changes.iter().filter(|change| matches!(change, Change::Remove { .. })).count();
        self.instruments.compacted_rows.inc_by(rows as u64);
        self.instruments.compacted_at.set(i64::try_from(now.as_secs()).unwrap_or(i64::MAX));
    }

    pub fn slow(&self) {
        self.instruments.slow.inc();
    }

    /// Counts a range that was read outside a transaction.
    pub(super) fn read(&self, is_success: bool, duration: Duration) {
        self.instruments.range_count.inc();
        let histogram = self.reads.get(&is_success, || {
            self.instruments.ranges.with_label_values(&[is_success.to_string()])
        });
        if let Some(histogram) = histogram {
            histogram.observe(duration.as_secs_f64());
        }
    }

    /// Counts the operations of a command or a read-only transaction.
    pub(super) fn count(&self, outcome: &Outcome, events: &[Event]) {
        let all = &self.instruments;
        if let Outcome::Lease(outcome) = outcome {
            match outcome {
                LeaseOutcome::Granted(lease) => {
                    all.granted_leases.inc();
                    all.lease_ttls
                        .observe(Duration::from_secs(lease.ttl.unsigned_abs()).as_secs_f64());
                }
                LeaseOutcome::Revoked { .. } => all.revoked_leases.inc(),
                LeaseOutcome::Checkpointed => {}
            }
            return;
        }
        let mut counts = Counts::default();
        counts.add(outcome);
        let Counts { ranges, puts, deletes } = counts;
        all.range_count.inc_by(ranges);
        all.put_count.inc_by(puts);
        all.delete_count.inc_by(deletes);
        if ranges + puts + deletes > 1 {
            all.txn_count.inc();
        }
        let bytes = |event: &Event| event.kv.key.len() + event.kv.value.len();
        let puts = events.iter().filter(|event| event.kind == EventKind::Put);
        let bytes: usize = puts.map(bytes).sum();
        all.put_bytes.add(i64::try_from(bytes).unwrap_or(i64::MAX));
    }
}

impl Meter for StateMeter {
    fn collectors(&self) -> Vec<Box<dyn Collector>> {
        self.instruments.collectors()
    }
}

#[derive(Debug, Default)]
struct Counts {
    ranges: u64,
    puts: u64,
    deletes: u64,
}

impl Counts {
    fn add(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Range(_) => self.ranges += 1,
            Outcome::Put(_) => self.puts += 1,
            Outcome::DeleteRange(_) => self.deletes += 1,
            Outcome::Txn(txn) => txn.responses.iter().for_each(|outcome| self.add(outcome)),
            _ => {}
        }
    }
}

/// etcd's name for the operation.
fn operation(command: &Command) -> &'static str {
    match command {
        Command::Put(_) => "Put",
        Command::DeleteRange(_) => "DeleteRange",
        Command::Txn(_) => "Txn",
        Command::Compact(_) => "Compaction",
        Command::SetMember(_) => "ClusterMemberAttrSet",
        Command::Alarm(_) => "Alarm",
        Command::Lease(LeaseCommand::Grant(_)) => "LeaseGrant",
        Command::Lease(LeaseCommand::Revoke { .. }) => "LeaseRevoke",
        Command::Lease(LeaseCommand::Checkpoint(_)) => "LeaseCheckpoint",
        Command::Cluster(ClusterCommand::SetVersion(_)) => "ClusterVersionSet",
        Command::Cluster(ClusterCommand::EnableDowngrade(_) | ClusterCommand::CancelDowngrade) => {
            "DowngradeInfoSet"
        }
        Command::Auth(command) => match command {
            AuthCommand::Enable => "AuthEnable",
            AuthCommand::Disable => "AuthDisable",
            AuthCommand::Authenticate { .. } => "Authenticate",
            AuthCommand::UserAdd { .. } => "AuthUserAdd",
            AuthCommand::UserDelete { .. } => "AuthUserDelete",
            AuthCommand::UserChangePassword { .. } => "AuthUserChangePassword",
            AuthCommand::UserGrantRole { .. } => "AuthUserGrantRole",
            AuthCommand::UserRevokeRole { .. } => "AuthUserRevokeRole",
            AuthCommand::RoleAdd { .. } => "AuthRoleAdd",
            AuthCommand::RoleDelete { .. } => "AuthRoleDelete",
            AuthCommand::RoleGrantPermission { .. } => "AuthRoleGrantPermission",
            AuthCommand::RoleRevokePermission { .. } => "AuthRoleRevokePermission",
        },
    }
}
