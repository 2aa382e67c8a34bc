//! Logs the startup messages. They use etcd's wording, because scripts wait for these lines.

use std::pin::pin;
use std::thread::available_parallelism;
use std::time::Duration;

use detcd_daemon::Member;
use detcd_node::config::{ClusterState, Config, Url, without_passwords};
use detcd_node::version;
use futures_util::future::select;

use crate::client_gate::ClientGate;
use crate::systemd;

/// Interval between checks whether there is a leader.
const LEADER_POLL: Duration = Duration::from_millis(10);

/// Logs the version, the machine and the most important settings.
pub(crate) fn log_settings(config: &Config, data_dir: &str, has_data: bool) {
    let arguments = std::env::args_os().map(|argument| argument.to_string_lossy().into_owned());
    tracing::info!(args = ?without_passwords(arguments), "Running: ");
    let is_new = config.initial_cluster_state == ClusterState::New;
    tracing::info!(
        "etcd-version" = version::SERVER,
        "detcd-version" = version::RELEASE,
        "git-sha" = version::commit(),
        "rust-version" = version::RUST,
        "os" = std::env::consts::OS,
        "arch" = std::env::consts::ARCH,
        "max-cpu-available" = available_parallelism().map_or(1, usize::from),
        "member-initialized" = has_data,
        "name" = config.name,
        "data-dir" = data_dir,
        "heartbeat-interval" = ?Duration::from_millis(config.heartbeat_interval_ms),
        "election-timeout" = ?config.election_timeout(),
        "snapshot-count" = config.snapshot_count,
        "snapshot-catchup-entries" = config.snapshot_catchup_entries,
        "initial-advertise-peer-urls" = ?config.initial_advertise_peer_urls,
        "listen-peer-urls" = ?config.listen_peer_urls,
        "advertise-client-urls" = ?config.advertise_client_urls,
        "listen-client-urls" = ?config.listen_client_urls,
        "listen-metrics-urls" = ?config.listen_metrics_urls,
        "initial-cluster" = config.initial_cluster,
        "initial-cluster-state" = if is_new { "new" } else { "existing" },
        "initial-cluster-token" = config.initial_cluster_token,
        "quota-backend-bytes" = config.quota(),
        "max-request-bytes" = config.max_request_bytes,
        "max-concurrent-streams" = config.max_concurrent_streams,
        "auto-compaction" = ?config.auto_compaction,
        "starting an etcd server"
    );
}

/// Logs the client addresses, and spawns a task that reports readiness to the log and systemd. A member is ready
/// once it has published its name and client URLs, and has applied everything that the cluster had committed.
pub(crate) fn announce_readiness(node: &Member, gate: ClientGate) {
    for address in node.client_addresses() {
        tracing::info!(address, "serving client traffic");
    }
    let (replica, addresses) = (node.replica().clone(), node.client_addresses().to_vec());
    tokio::spawn(async move {
        // Even after a failure: without a quorum, operators need the status and serializable reads.
        let leaderless = async {
            tokio::time::sleep(2 * replica.config().election_timeout()).await;
            while replica.leadership().present_leader().is_some() {
                tokio::time::sleep(LEADER_POLL).await;
            }
        };
        select(pin!(replica.read_barrier()), pin!(leaderless)).await;
        gate.open();
        while !replica.cluster().is_published() || replica.read_barrier().await.is_err() {
            tokio::time::sleep(LEADER_POLL).await;
        }
        tracing::info!("ready to serve client requests");
        for (url, address) in replica.config().listen_client_urls.iter().zip(addresses) {
            if Url::parse(url).is_ok_and(|url| url.is_secure()) {
                tracing::info!(address, "serving client traffic securely");
            } else {
                tracing::info!(
                    address,
                    "serving client traffic insecurely; this is strongly discouraged!"
                );
            }
        }
        systemd::notify(systemd::READY);
    });
}
