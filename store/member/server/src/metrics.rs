//! Serves `/metrics` in Prometheus's text format. The response combines the metrics that each component records
//! with values that are read at scrape time. Names, types and labels are the same as in etcd.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use axum::http::header;
use axum::response::{IntoResponse, Response};
use detcd_budget::Budget;
use detcd_config::Config;
use detcd_config::version;
use detcd_convert as convert;
use detcd_replica::{Exclusion, MemberStatus, Replica};
use detcd_runtime::{Process, Runtime};
use detcd_telemetry::meter::{gauges, histogram};
use prometheus::core::Collector;
use prometheus::proto::MetricFamily;
use prometheus::{Counter, Gauge, IntCounter, IntGauge, Opts, Registry, TextEncoder};

use super::monitor::Monitor;

/// A registry of point-in-time metrics, rebuilt for each scrape.
#[derive(Default)]
struct Page(Registry);

impl Page {
    fn add(&self, metric: Result<impl Collector + 'static, prometheus::Error>) {
        self.register(Box::new(metric.expect("names and labels are valid")));
    }

    fn register(&self, metric: Box<dyn Collector>) {
        self.0.register(metric).expect("each name is used once");
    }

    fn gauge(&self, name: &str, help: &str, value: i64) {
        self.add(IntGauge::new(name, help).inspect(|gauge| gauge.set(value)));
    }

    fn counter(&self, name: &str, help: &str, value: u64) {
        self.add(IntCounter::new(name, help).inspect(|counter| counter.inc_by(value)));
    }

    /// Adds an info metric: its value is always 1, and its label carries the information.
    fn label(&self, name: &str, help: &str, label: &str, value: String) {
        let options = Opts::new(name, help).const_label(label, value);
        self.add(IntGauge::with_opts(options).inspect(|gauge| gauge.set(1)));
    }

    fn seconds(&self, name: &str, help: &str, value: Duration) {
        self.add(Gauge::new(name, help).inspect(|gauge| gauge.set(value.as_secs_f64())));
    }
}

pub(super) fn response(mut families: Vec<MetricFamily>) -> Response {
    families.sort_by(|one, other| one.name().cmp(other.name()));
    let text = TextEncoder::new().encode_to_string(&families).expect("a string can be written");
    ([(header::CONTENT_TYPE, prometheus::TEXT_FORMAT)], text).into_response()
}

pub(super) fn all<R: Runtime>(replica: &Replica<R>, monitor: &Monitor) -> Vec<MetricFamily> {
    let page = Page::default();
    absent_parts(&page);
    monitor.calls.collectors().into_iter().for_each(|metric| page.register(metric));
    let mut families = page.0.gather();
    families.extend(of_state(replica, monitor));
    for mut commits in replica.state().storage().meter().commits.collect() {
        // Of the three phases of etcd's commit, detcd has only this one.
        commits.set_name("etcd_debugging_disk_backend_commit_write_duration_seconds".to_owned());
        families.push(commits);
    }
    families
}

/// Leaves out the metrics of each gRPC method, which are most of the page.
pub(super) fn of_state<R: Runtime>(replica: &Replica<R>, monitor: &Monitor) -> Vec<MetricFamily> {
    let (page, status) = (Page::default(), replica.status());
    always::<R>(&page, monitor.serves_clients.load(Relaxed), status.leader != 0);
    cluster(&page, replica, &status);
    peers(&page, replica);
    features(&page, &replica.config());
    database(&page, replica, &status);
    doubts(&page, replica);
    budget(&page, replica.budget());
    monitor.limits.collectors(replica.config()).into_iter().for_each(|it| page.register(it));
    page.gauge(
        "detcd_snapshot_sent_timestamp_seconds",
        "Unix time of the newest snapshot that was completely sent to a client; 0 if none since the start.",
        number(monitor.snapshot_sent.load(Relaxed)),
    );
    let mut families = page.0.gather();
    families.extend(monitor.registry.gather());
    families
}

/// The metrics of a member that has no state yet.
pub(super) fn while_starting<R: Runtime>(early: &Registry) -> Vec<MetricFamily> {
    let page = Page::default();
    always::<R>(&page, false, false);
    let mut families = page.0.gather();
    families.extend(early.gather());
    families
}

/// A starting member passes a scrape, so it must report its lack of a leader for etcd's alerts to notice it.
fn always<R: Runtime>(page: &Page, serves_clients: bool, has_leader: bool) {
    let build = Opts::new("detcd_build_info", "Release and commit of detcd.")
        .const_label("version", version::RELEASE)
        .const_label("commit", version::commit());
    page.add(IntGauge::with_opts(build).inspect(|gauge| gauge.set(1)));
    let help = "Whether the member has yet to open its client URLs.";
    page.gauge("detcd_starting", help, (!serves_clients).into());
    page.gauge("etcd_server_has_leader", "Whether the member knows a leader.", has_leader.into());
    if let Some(used) = R::process() {
        process(page, &used);
    }
    if let Some((limit, free)) = R::memory_limit().zip(R::free_memory()) {
        let help = "The lowest memory limit among the machine, the cgroups and ulimit.";
        page.gauge("detcd_memory_limit_bytes", help, number(limit));
        let help = "Memory that the process could still use under its limits.";
        page.gauge("detcd_memory_free_bytes", help, number(free));
    }
}

fn doubts<R: Runtime>(page: &Page, replica: &Replica<R>) {
    let fence = replica.fencing().fence();
    let help = "Whether the member serves no clients, because its data is disputed.";
    page.gauge("detcd_fenced", help, fence.is_some().into());
    if let Some(fence) = fence {
        let help = "Why the member is fenced; missing at other times.";
        page.label("detcd_fence_info", help, "reason", fence.reason);
    }
    let help = "Whether the member stays out of Raft for this cause: torn_log or other_history.";
    let excluded = gauges("detcd_raft_excluded", help, &["cause"]);
    for (name, cause) in
        [("torn_log", Exclusion::TornTail), ("other_history", Exclusion::OtherHistory)]
    {
        excluded.with_label_values(&[name]).set(replica.fencing().is_excluded_for(cause).into());
    }
    page.register(Box::new(excluded));
    page.gauge(
        "detcd_block_repair_waiters",
        "Reads and background steps that wait for another member's copy of a damaged block.",
        number(replica.state().storage().steps_awaiting_rows() as u64),
    );
}

fn cluster<R: Runtime>(page: &Page, replica: &Replica<R>, status: &MemberStatus) {
    let id = replica.member_id();
    page.label("etcd_server_id", "Id of this member.", "server_id", format!("{id:x}"));
    let server = version::ETCD_COMPATIBLE_VERSION.to_owned();
    page.label("etcd_server_version", "Version of this member.", "server_version", server);
    if let Some(version) = replica.versions().cluster_version() {
        let help = "Version of the cluster.";
        page.label("etcd_cluster_version", help, "cluster_version", version.to_string());
    }
    let is_leader = i64::from(status.leader == id);
    page.gauge("etcd_server_is_leader", "Whether the member is the leader.", is_leader);
    let is_learner = i64::from(status.is_learner);
    page.gauge("etcd_server_is_learner", "Whether the member is a learner.", is_learner);
    page.counter(
        "etcd_server_leader_changes_seen_total",
        "Leaders that the member has seen since its start.",
        replica.leadership().leader_changes(),
    );
    page.gauge(
        "etcd_server_proposals_committed_total",
        "Index of the last committed entry.",
        number(status.raft_index),
    );
    page.gauge(
        "etcd_server_proposals_applied_total",
        "Index of the last applied entry.",
        number(status.raft_applied_index),
    );
    let alarms =
        gauges("etcd_debugging_server_alarms", "The active alarms.", &["server_id", "alarm_type"]);
    for alarm in replica.maintenance().alarms() {
        let (member, kind) = (format!("{:x}", alarm.member), convert::kind_name(alarm.kind));
        alarms.with_label_values(&[member.as_str(), kind]).set(1);
    }
    page.register(Box::new(alarms));
}

/// Monitoring templates report an error for a missing metric, even if it measures work that detcd never does.
fn absent_parts(page: &Page) {
    let help = "Always 0, as in etcd 3.7, because there is no v2 API.";
    page.counter("etcd_debugging_store_expires_total", help, 0);
    page.counter("etcd_debugging_store_watch_requests_total", help, 0);
    page.gauge("etcd_debugging_store_watchers", help, 0);
    for step in
        ["disk_backend_commit_rebalance", "disk_backend_commit_spill", "snap_save_marshalling"]
    {
        let name = format!("etcd_debugging_{step}_duration_seconds");
        let help = "Always empty, because the database needs no such step.";
        page.register(Box::new(histogram(&name, help, 0.001, 14)));
    }
}

/// Reports whether each feature gate is enabled. Lists only the gates that are configurable in detcd.
fn features(page: &Page, config: &Config) {
    let help = "Whether a feature gate is on.";
    let enabled = gauges("etcd_server_feature_enabled", help, &["name", "stage"]);
    for (name, is_on) in [
        ("CompactHashCheck", config.compact_hash_check),
        ("InitialCorruptCheck", config.initial_corrupt_check),
    ] {
        enabled.with_label_values(&[name, "ALPHA"]).set(is_on.into());
    }
    page.register(Box::new(enabled));
}

fn peers<R: Runtime>(page: &Page, replica: &Replica<R>) {
    let labels = ["Local", "Remote"];
    let known = gauges("etcd_network_known_peers", "The members of the cluster.", &labels);
    let help = "Whether this member has a connection to the other one.";
    let active = gauges("etcd_network_active_peers", help, &labels);
    let local = replica.member_id();
    for member in replica.cluster().members() {
        let names = [format!("{local:x}"), format!("{:x}", member.id)];
        known.with_label_values(&names).set(1);
        let is_connected = replica.peers().is_connected(member.id);
        let is_active = match replica.leadership().present_leader() {
            _ if member.id == local => continue,
            Some(leader) if leader == local => {
                // The connection to a frozen member stays open.
                let time = Duration::from_secs(1) + 3 * replica.config().election_timeout();
                is_connected && !replica.peers().meters().of(member.id).is_silent::<R>(time)
            }
            // A follower connects to others only on demand, so a missing connection says nothing.
            Some(_) if !is_connected => continue,
            _ => is_connected,
        };
        active.with_label_values(&names).set(is_active.into());
    }
    page.register(Box::new(known));
    page.register(Box::new(active));
}

fn database<R: Runtime>(page: &Page, replica: &Replica<R>, status: &MemberStatus) {
    let quota = status.db_size_quota;
    page.gauge("etcd_server_quota_backend_bytes", "Maximum size of the database.", quota);
    page.gauge("etcd_mvcc_db_total_size_in_bytes", "Used and reclaimable bytes.", status.db_size);
    page.gauge(
        "etcd_mvcc_db_total_size_in_use_in_bytes",
        "Bytes that count towards the quota.",
        status.db_size_in_use,
    );
    let (file_bytes, _) = replica.state().storage().size();
    page.gauge("detcd_db_file_size_in_bytes", "Length of the database files.", number(file_bytes));
    page.gauge(
        "etcd_mvcc_db_open_read_transactions",
        "Reads in progress.",
        i64::try_from(replica.state().reader_count()).unwrap_or(i64::MAX),
    );
    page.gauge(
        "etcd_server_snapshot_apply_in_progress_total",
        "Whether a snapshot from the leader is replacing the state.",
        replica.state().is_replacing().into(),
    );
    let (revision, compacted, keys, auth) = replica.state().with_machine(|machine| {
        let auth = machine.auth().revision();
        (machine.revision(), machine.compact_revision(), machine.live_key_count(), auth)
    });
    page.gauge("etcd_debugging_mvcc_current_revision", "Current revision.", revision);
    page.gauge("etcd_debugging_mvcc_compact_revision", "Compacted revision.", compacted);
    let keys = i64::try_from(keys).unwrap_or(i64::MAX);
    page.gauge("etcd_debugging_mvcc_keys_total", "Number of keys.", keys);
    page.gauge("etcd_debugging_auth_revision", "Auth revision.", number(auth));
}

fn budget(page: &Page, budget: &Budget) {
    let limit = gauges(
        "detcd_memory_budget_bytes",
        "The memory budget, less what the other pools hold.",
        &["pool"],
    );
    let used =
        gauges("detcd_memory_used_bytes", "Bytes that clients hold of each pool.", &["pool"]);
    for usage in budget.usage() {
        limit.with_label_values(&[usage.pool]).set(number(usage.limit as u64));
        used.with_label_values(&[usage.pool]).set(number(usage.used as u64));
    }
    let help = "Waits and refusals of each client that was slowed within the last minute.";
    let slowed = gauges("detcd_slowed_clients", help, &["client", "reason"]);
    for client in budget.slowed() {
        slowed.with_label_values(&[&client.client, client.reason.name()]).set(number(client.count));
    }
    [limit, used, slowed].into_iter().for_each(|metric| page.register(Box::new(metric)));
}

fn process(page: &Page, process: &Process) {
    let cpu = Counter::new("process_cpu_seconds_total", "Used processor time in seconds.");
    page.add(cpu.inspect(|counter| counter.inc_by(process.cpu_time.as_secs_f64())));
    let help = "Start of the process in seconds since the Unix epoch.";
    page.seconds("process_start_time_seconds", help, process.started_at);
    for (names, help, value) in [
        (["process_open_fds", "os_fd_used"], "Open file descriptors.", process.open_files),
        (
            ["process_max_fds", "os_fd_limit"],
            "Limit on open file descriptors.",
            process.open_files_max,
        ),
    ] {
        names.into_iter().for_each(|name| page.gauge(name, help, number(value)));
    }
    let (resident, all) = (number(process.resident_bytes), number(process.virtual_bytes));
    page.gauge("process_resident_memory_bytes", "Resident memory.", resident);
    page.gauge("process_virtual_memory_bytes", "Virtual memory.", all);
}

fn number(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
