//! The settings of a member, and their validation.

mod auth_token;
pub mod cipher_suites;
mod client_limit;
mod cluster;
mod discovery;
mod duration;
mod integer;
mod reloadable;
mod retention;
pub mod same_urls;
mod sizes;
mod tls;
mod url;
pub mod version;

use std::time::Duration;

use detcd_runtime::{Network, Runtime};

pub use self::auth_token::{AuthToken, AuthTokenError, JwtOptions};
pub use self::client_limit::{ClientLimit, LimitSubject};
pub use self::cluster::{BootstrapMember, InitialCluster, added_member_id, cluster_id, member_id};
pub use self::discovery::{Discovery, SEVERAL_BOOTSTRAP_FLAGS, without_passwords};
pub use self::duration::parse as parse_duration;
pub use self::integer::parse as parse_integer;
pub use self::retention::Retention;
pub use self::sizes::Sizes;
pub use self::tls::{TlsOptions, TlsVersion};
pub use self::url::{Url, UrlError};

/// The fields are named after etcd's flags, and `Default` returns the defaults of these flags.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// `--name`, unique in the cluster.
    pub name: String,
    pub listen_client_urls: Vec<String>,
    /// `--listen-client-http-urls`: if set, non-gRPC requests are served here, and `listen_client_urls` serve only
    /// gRPC.
    pub listen_client_http_urls: Vec<String>,
    /// `--advertise-client-urls`: the URLs that clients are told to connect to.
    pub advertise_client_urls: Vec<String>,
    /// `--listen-metrics-urls`: extra URLs that serve only metrics and health checks.
    pub listen_metrics_urls: Vec<String>,
    pub listen_peer_urls: Vec<String>,
    /// `--initial-advertise-peer-urls`: the URLs that peers are told to connect to. The member's id is derived from
    /// these URLs.
    pub initial_advertise_peer_urls: Vec<String>,
    /// `--initial-cluster`: `name=url` pairs; empty for a cluster of only this member.
    pub initial_cluster: String,
    /// `--initial-cluster-state`: whether the member bootstraps the cluster or joins it.
    pub initial_cluster_state: ClusterState,
    /// `--initial-cluster-token`: the ids of the cluster and its members are derived from this text.
    pub initial_cluster_token: String,
    pub discovery: Discovery,
    /// `--force-new-cluster`: at startup, keep the existing data but remove all other members from the cluster.
    pub force_new_cluster: bool,
    /// `--strict-reconfig-check`: whether the leader refuses membership changes that endanger the quorum.
    pub strict_reconfig_check: bool,
    /// `--self-repair`: whether the member replaces lost or damaged data from other members, and supplies theirs.
    pub self_repair: bool,
    pub max_learners: usize,
    /// `--heartbeat-interval`, in milliseconds.
    pub heartbeat_interval_ms: u64,
    /// `--election-timeout`, in milliseconds.
    pub election_timeout_ms: u64,
    /// `--snapshot-count`: number of applied entries between two snapshots. After a snapshot, the log can be purged.
    pub snapshot_count: u64,
    /// `--snapshot-catchup-entries`: number of entries that a purge keeps in the log for slow followers.
    pub snapshot_catchup_entries: u64,
    /// `--max-txn-ops`: maximum number of operations in a transaction.
    pub max_txn_ops: usize,
    /// `--max-request-bytes`: maximum size of a request.
    pub max_request_bytes: usize,
    /// `--max-concurrent-streams`: maximum number of streams on a connection.
    pub max_concurrent_streams: u32,
    /// `--grpc-keepalive-min-time`: minimum interval between two pings of a client.
    pub grpc_keepalive_min_time: Duration,
    /// `--grpc-keepalive-interval`: idle time before the server pings a client.
    pub grpc_keepalive_interval: Duration,
    /// `--grpc-keepalive-timeout`: the server closes a connection if a ping is not answered within this time.
    pub grpc_keepalive_timeout: Duration,
    /// `--enable-grpc-gateway`: whether the member serves the JSON gateway.
    pub enable_grpc_gateway: bool,
    /// `--enable-console`: whether the member serves the web console.
    pub enable_console: bool,
    /// `--cors`: web pages from these origins may read responses; empty or `*` for all.
    pub cors: Vec<String>,
    /// `--host-whitelist`: HTTP requests must be for one of these host names; empty or `*` for all.
    pub host_whitelist: Vec<String>,
    /// `--quota-backend-bytes`: maximum size of the database. 0 means etcd's default of 2 GiB, and a negative value
    /// means no limit.
    pub quota_backend_bytes: i64,
    /// `--auto-disarm-no-space`: whether the member clears its NOSPACE alarm when a tenth of the quota is free again.
    pub auto_disarm_no_space: bool,
    /// `--snapshot-send-rate`: maximum bytes per second of a snapshot for another member. 0 means no limit.
    pub snapshot_send_rate: u64,
    /// `--memory-budget-bytes`: memory for the cache and the work of clients. 0 follows the free memory.
    pub memory_budget_bytes: usize,
    /// `--client-limits`: limits on key prefixes and users.
    pub client_limits: Vec<ClientLimit>,
    /// How much history automatic compaction keeps (`--auto-compaction-retention` and `--auto-compaction-mode`).
    pub auto_compaction: Retention,
    /// `--watch-progress-notify-interval`: interval of progress notifications to idle watchers.
    pub watch_progress_notify_interval: Duration,
    /// The certificates for connections with clients.
    pub client_tls: TlsOptions,
    /// The certificates for connections with peers.
    pub peer_tls: TlsOptions,
    /// `--tls-min-version`: the lowest TLS version for clients and peers.
    pub tls_min_version: TlsVersion,
    /// `--tls-max-version`: the highest TLS version for clients and peers.
    pub tls_max_version: TlsVersion,
    /// `--cipher-suites`: the suites for TLS 1.2, by Go's names; empty for all.
    pub cipher_suites: Vec<String>,
    /// `--metrics=extensive`: also measure how long gRPC calls take.
    pub extensive_metrics: bool,
    /// `--warning-apply-duration`: commands and reads that take longer are logged.
    pub warning_apply_duration: Duration,
    /// `--warning-unary-request-duration`: unary gRPC calls that take longer are logged.
    pub warning_unary_request_duration: Duration,
    /// `--auth-token`: the kind of tokens for users.
    pub auth_token: AuthToken,
    /// `--auth-token-ttl`: how long a simple token is valid after its last use.
    pub auth_token_ttl: Duration,
    /// `--bcrypt-cost`: the cost of hashing a password. Raising it by 1 doubles the work.
    pub bcrypt_cost: u32,
    /// The feature gate `InitialCorruptCheck`: compare the data with other members before serving.
    pub initial_corrupt_check: bool,
    /// `--corrupt-check-time`: interval at which the leader compares the data of all members; zero for never.
    pub corrupt_check_time: Duration,
    /// The feature gate `CompactHashCheck`: the leader compares the hashes of compactions.
    pub compact_hash_check: bool,
    /// `--compact-hash-check-time`: interval at which the leader compares the hashes of compactions.
    pub compact_hash_check_time: Duration,
    /// Defragment at startup if at least this many MiB of the database are unused; 0 disables this.
    pub bootstrap_defrag_threshold_megabytes: u64,
    /// Maximum size of a log segment in bytes; not a flag.
    pub wal_segment_bytes: u64,
    /// Maximum time until an applied change is committed to the database; not a flag.
    pub flush_interval: Duration,
    /// Interval at which the leader checkpoints the remaining TTL of leases; not a flag. Leases that expire within one
    /// interval are not checkpointed.
    pub lease_checkpoint_interval: Duration,
    /// Sizes of batches and caches.
    pub sizes: Sizes,
}

/// Upper bound for `--max-request-bytes`. A batch of requests of this size must fit into one peer message.
const REQUEST_BYTES_LIMIT: usize = 64 << 20;
const MEMORY_BUDGET_MIN: usize = 4 << 20;
/// The assumed memory if the runtime cannot tell.
const MEMORY_BYTES: u64 = 4 << 30;

fn memory_limit<R: Runtime>() -> usize {
    usize::try_from(R::memory_limit().unwrap_or(MEMORY_BYTES)).unwrap_or(usize::MAX)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ClusterState {
    /// The members in `--initial-cluster` bootstrap a new cluster.
    #[default]
    New,
    /// The member joins an existing cluster.
    Existing,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            name: "default".to_owned(),
            listen_client_urls: vec!["http://localhost:2379".to_owned()],
            advertise_client_urls: vec!["http://localhost:2379".to_owned()],
            listen_client_http_urls: Vec::new(),
            listen_metrics_urls: Vec::new(),
            listen_peer_urls: vec!["http://localhost:2380".to_owned()],
            initial_advertise_peer_urls: vec!["http://localhost:2380".to_owned()],
            initial_cluster: String::new(),
            initial_cluster_state: ClusterState::New,
            initial_cluster_token: "etcd-cluster".to_owned(),
            discovery: Discovery::default(),
            force_new_cluster: false,
            strict_reconfig_check: true,
            self_repair: true,
            max_learners: 1,
            heartbeat_interval_ms: 100,
            election_timeout_ms: 1000,
            snapshot_count: 10_000,
            snapshot_catchup_entries: 5_000,
            max_txn_ops: 128,
            max_request_bytes: 1_572_864,
            max_concurrent_streams: u32::MAX,
            grpc_keepalive_min_time: Duration::from_secs(5),
            grpc_keepalive_interval: Duration::from_secs(2 * 60 * 60),
            grpc_keepalive_timeout: Duration::from_secs(20),
            enable_grpc_gateway: true,
            enable_console: false,
            cors: vec!["*".to_owned()],
            host_whitelist: vec!["*".to_owned()],
            quota_backend_bytes: 0,
            auto_disarm_no_space: true,
            snapshot_send_rate: 512 << 20,
            memory_budget_bytes: 0,
            client_limits: Vec::new(),
            auto_compaction: Retention::Everything,
            watch_progress_notify_interval: Duration::from_secs(10 * 60),
            client_tls: TlsOptions::default(),
            peer_tls: TlsOptions::default(),
            tls_min_version: TlsVersion::V1_2,
            tls_max_version: TlsVersion::V1_3,
            cipher_suites: Vec::new(),
            extensive_metrics: false,
            warning_apply_duration: Duration::from_millis(100),
            warning_unary_request_duration: Duration::from_millis(300),
            auth_token: AuthToken::Simple,
            auth_token_ttl: Duration::from_secs(300),
            bcrypt_cost: 10,
            initial_corrupt_check: false,
            corrupt_check_time: Duration::ZERO,
            compact_hash_check: false,
            compact_hash_check_time: Duration::from_secs(60),
            bootstrap_defrag_threshold_megabytes: 0,
            wal_segment_bytes: 64 << 20,
            flush_interval: Duration::from_secs(1),
            lease_checkpoint_interval: Duration::from_secs(5 * 60),
            sizes: Sizes::default(),
        }
    }
}

impl Config {
    /// Timeout of a client request: 5 s plus two election timeouts, as in etcd.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election_timeout()
    }

    /// Maximum size of a client's gRPC message: `--max-request-bytes` plus the 512 KiB that etcd allows for overhead.
    pub fn message_bytes_max(&self) -> usize {
        self.max_request_bytes.saturating_add(512 << 10)
    }

    /// Maximum size of the database in bytes. A negative value means no limit.
    pub fn quota(&self) -> i64 {
        if self.quota_backend_bytes == 0 { 2 << 30 } else { self.quota_backend_bytes }
    }

    /// The most memory for the work of clients. The cache counts for at most half of a budget that the operator sets.
    pub fn client_memory_bytes<R: Runtime>(&self) -> usize {
        match self.memory_budget_bytes {
            0 => memory_limit::<R>() / 2,
            budget => budget - self.fitted_sizes::<R>().row_cache_bytes.min(budget / 2),
        }
    }

    /// Shrinks the default caches, queues and segments to fit the memory limit and the memory budget.
    pub fn fitted_sizes<R: Runtime>(&self) -> Sizes {
        let fit = |size: fn(&Sizes) -> usize, bytes_max: usize| match size(&self.sizes) {
            bytes if bytes == size(&Sizes::default()) => bytes.min(bytes_max),
            chosen => chosen,
        };
        let limit = memory_limit::<R>();
        let budget = if self.memory_budget_bytes == 0 { limit } else { self.memory_budget_bytes };
        Sizes {
            row_cache_bytes: fit(|it| it.row_cache_bytes, (limit / 8).min(budget / 2)),
            pending_bytes: fit(|it| it.pending_bytes, limit / 8),
            log_cache_bytes: fit(|it| it.log_cache_bytes, limit / 32),
            // A segment has eight times this size, and its keys are sorted in memory.
            unsynced_bytes: fit(|it| it.unsynced_bytes, limit / 256),
            ..self.sizes
        }
    }

    pub fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.election_timeout_ms)
    }

    /// Minimum TTL of a lease in seconds: one and a half election timeouts. Like etcd, this rounds down to whole
    /// heartbeats, then up to whole seconds.
    pub fn lease_ttl_min(&self) -> i64 {
        let heartbeat = self.heartbeat_interval_ms.max(1);
        let ticks = 3 * (self.election_timeout_ms / heartbeat) / 2;
        i64::try_from((ticks * heartbeat).div_ceil(1000)).unwrap_or(i64::MAX)
    }

    /// Parses `--initial-cluster`, which must include this member. It looks up no names: a founder must also pass
    /// [`Self::check_advertised_peer_urls`].
    pub fn cluster(&self) -> Result<InitialCluster, String> {
        InitialCluster::new(self)
    }

    /// Checks that a founder's `--initial-advertise-peer-urls` are its URLs in `--initial-cluster`. One flag may have a
    /// name where the other has the address. As in etcd, a name may take 30 s to resolve.
    pub async fn check_advertised_peer_urls<R: Runtime>(
        &self,
        network: &dyn Network,
    ) -> Result<(), String> {
        cluster::check_advertised::<R>(self, network).await
    }

    /// The peer URLs of the other members in `--initial-cluster`, one list per member; empty if the flag is invalid.
    /// Unlike [`Self::cluster`], works even if the flag omits this member.
    pub fn others(&self) -> Vec<Vec<String>> {
        cluster::others(self)
    }

    /// Returns one error message per invalid setting, in etcd's wording where etcd has the same check. Skips
    /// `--initial-cluster`, because only a member without data needs it to be valid.
    pub fn validate(&self) -> Result<(), Vec<String>> {
        let mut problems = Vec::new();
        let (heartbeat, election) = (self.heartbeat_interval_ms, self.election_timeout_ms);
        if heartbeat == 0 {
            problems.push(format!("--heartbeat-interval must be >0 (set to {heartbeat}ms)"));
        }
        if election < heartbeat.saturating_mul(5) {
            problems.push(format!(
                "--election-timeout[{election}ms] should be at least as 5 times as \
                 --heartbeat-interval[{heartbeat}ms]"
            ));
        }
        if election > 50_000 {
            problems.push(format!(
                "--election-timeout[{election}ms] is too long, and should be set less than 50000ms"
            ));
        }
        if self.max_request_bytes > REQUEST_BYTES_LIMIT {
            problems.push(format!("--max-request-bytes must be at most {REQUEST_BYTES_LIMIT}"));
        }
        if self.snapshot_count == 0 {
            problems.push("--snapshot-count must be >0".to_owned());
        }
        if self.enable_console && !self.enable_grpc_gateway {
            problems.push("--enable-console needs --enable-grpc-gateway=true".to_owned());
        }
        if (1..MEMORY_BUDGET_MIN).contains(&self.memory_budget_bytes) {
            problems
                .push(format!("--memory-budget-bytes must be 0 or at least {MEMORY_BUDGET_MIN}"));
        }
        problems.extend(client_limit::problem(&self.client_limits));
        problems.extend(self.sizes.problems());
        for (flag, urls) in [
            ("--listen-client-urls", &self.listen_client_urls),
            ("--advertise-client-urls", &self.advertise_client_urls),
            ("--listen-client-http-urls", &self.listen_client_http_urls),
            ("--listen-metrics-urls", &self.listen_metrics_urls),
            ("--listen-peer-urls", &self.listen_peer_urls),
            ("--initial-advertise-peer-urls", &self.initial_advertise_peer_urls),
        ] {
            if urls.is_empty()
                && !matches!(flag, "--listen-metrics-urls" | "--listen-client-http-urls")
            {
                problems.push(format!("{flag} must name at least one URL"));
            }
            problems.extend(
                urls.iter().filter_map(|url| {
                    Url::parse(url).err().map(|error| format!("{flag}: {error}"))
                }),
            );
        }
        let for_calls: Vec<Url> =
            self.listen_client_urls.iter().flat_map(|url| Url::parse(url)).collect();
        let shared = self.listen_client_http_urls.iter().flat_map(|url| Url::parse(url));
        let is_shared =
            |url: &Url| for_calls.iter().any(|other| url == other || url.shares_socket(other));
        problems.extend(shared.filter(is_shared).map(|url| {
            format!("cannot bind both --listen-client-urls and --listen-client-http-urls on {url}")
        }));
        problems.extend(discovery::problems(self));
        problems.extend(tls::problems(self));
        if problems.is_empty() { Ok(()) } else { Err(problems) }
    }
}
