//! All flags of etcd, with their effect on detcd.

use std::time::Duration;

use detcd_node::config::Config;

use super::flag::{Effect, Field, Flag};
use super::gates;
use super::value::{self, Value};

/// The effect of a flag that sets a field of [`Config`].
macro_rules! field {
    ($($name:ident).+) => {
        Effect::Config(Field {
            get: |config| config.$($name).+.to_text(),
            set: |config, text| Value::parse(text).map(|value| config.$($name).+ = value),
        })
    };
}

/// Like `field`, for settings where 0 means the default.
macro_rules! nonzero_field {
    ($($name:ident).+) => {
        Effect::Config(Field {
            get: |config| config.$($name).+.to_text(),
            set: |config, text| {
                let is_zero = value::is_same(text, "0");
                let default = Config::default().$($name).+;
                config.$($name).+ = if is_zero { default } else { Value::parse(text)? };
                Ok(())
            },
        })
    };
}

/// Like `field`, for settings where an empty text means the default.
macro_rules! nonempty_field {
    ($name:ident) => {
        Effect::Config(Field {
            get: |config| config.$name.to_text(),
            set: |config, text| {
                let default = Config::default().$name;
                config.$name = if text.is_empty() { default } else { Value::parse(text)? };
                Ok(())
            },
        })
    };
}

/// `--metrics`. As in etcd, any value other than `extensive` means `basic`.
const METRICS: Effect = Effect::Config(Field {
    get: |config| if config.extensive_metrics { "extensive" } else { "basic" }.to_owned(),
    set: |config, text| {
        config.extensive_metrics = text == "extensive";
        Ok(())
    },
});

/// `--auth-token-ttl` is a plain number of seconds. 0 selects the default.
const AUTH_TOKEN_TTL: Effect = Effect::Config(Field {
    get: |config| config.auth_token_ttl.as_secs().to_string(),
    set: |config, text| {
        let seconds = u32::parse(text)?;
        config.auth_token_ttl = match seconds {
            0 => Config::default().auth_token_ttl,
            _ => Duration::from_secs(seconds.into()),
        };
        Ok(())
    },
});

const fn process(default: &'static str) -> Effect {
    Effect::Process { default }
}

const fn ignored(default: &'static str) -> Effect {
    Effect::Ignored { default }
}

const fn fixed(default: &'static str, reason: &'static str) -> Effect {
    Effect::Fixed { default, reason }
}

const fn former(name: &'static str, current: &'static str) -> Flag {
    Flag(name, Effect::SameAs(current), "")
}

const CHECKPOINTS: &str = "the remaining times of leases are always stored";
const NO_FEATURE: &str = "detcd has no such feature";

pub(super) static FLAGS: &[Flag] = &[
    // Member.
    Flag("name", field!(name), "Name of this member, unique in the cluster."),
    Flag("data-dir", process(""), "Data directory of the member (default ${name}.etcd)."),
    Flag("wal-dir", process(""), "Separate directory for the write-ahead log."),
    Flag(
        "snapshot-count",
        nonzero_field!(snapshot_count),
        "Applied entries between two snapshots.",
    ),
    Flag(
        "snapshot-catchup-entries",
        nonzero_field!(snapshot_catchup_entries),
        "Entries kept in the log for slow followers; fewer if they average more than 50 KiB.",
    ),
    Flag(
        "heartbeat-interval",
        field!(heartbeat_interval_ms),
        "Time between two heartbeats, in milliseconds.",
    ),
    Flag(
        "election-timeout",
        field!(election_timeout_ms),
        "Time without a heartbeat before an election, in milliseconds.",
    ),
    Flag("initial-election-tick-advance", ignored("true"), ""),
    Flag("listen-peer-urls", field!(listen_peer_urls), "URLs on which the member serves peers."),
    Flag(
        "listen-client-urls",
        field!(listen_client_urls),
        "URLs on which the member serves clients.",
    ),
    Flag(
        "listen-client-http-urls",
        field!(listen_client_http_urls),
        "URLs for HTTP requests. The client URLs then serve only gRPC.",
    ),
    Flag("max-snapshots", ignored("5"), ""),
    Flag("max-wals", ignored("5"), ""),
    Flag("memory-mlock", fixed("false", "memory is never locked"), ""),
    Flag(
        "quota-backend-bytes",
        field!(quota_backend_bytes),
        "Maximum size of the database in bytes; 0 for 2 GiB, negative for no limit.",
    ),
    Flag(
        "auto-disarm-no-space",
        field!(auto_disarm_no_space),
        "Clear the NOSPACE alarm when a tenth of the quota is free again. Not a flag of etcd.",
    ),
    Flag(
        "cache-bytes",
        field!(sizes.row_cache_bytes),
        "Size of the cache for recently read values in bytes. Not a flag of etcd.",
    ),
    Flag(
        "memory-budget-bytes",
        field!(memory_budget_bytes),
        "Memory for the cache and the work of clients; 0 for half of the free memory. Not a flag of etcd.",
    ),
    Flag(
        "client-limits",
        field!(client_limits),
        "Limits such as 'prefix=/a/ bytes=1000000 keys=500 rate=100,user=ann rate=20'. Not a flag of etcd.",
    ),
    Flag(
        "snapshot-send-rate",
        field!(snapshot_send_rate),
        "Maximum bytes per second of a snapshot for another member; 0 for no limit. Not a flag of etcd.",
    ),
    Flag("backend-bbolt-freelist-type", ignored("map"), ""),
    Flag("backend-batch-interval", ignored("0"), ""),
    Flag("backend-batch-limit", ignored("0"), ""),
    Flag("max-txn-ops", field!(max_txn_ops), "Maximum number of operations in a transaction."),
    Flag("max-request-bytes", field!(max_request_bytes), "Maximum size of a request in bytes."),
    Flag(
        "max-concurrent-streams",
        nonzero_field!(max_concurrent_streams),
        "Maximum number of streams on a client connection.",
    ),
    Flag(
        "grpc-keepalive-min-time",
        field!(grpc_keepalive_min_time),
        "Minimum interval between pings of a client; 0 for five minutes, gRPC's default.",
    ),
    Flag(
        "grpc-keepalive-interval",
        field!(grpc_keepalive_interval),
        "Idle time before the server pings a client; 0 for never.",
    ),
    Flag(
        "grpc-keepalive-timeout",
        field!(grpc_keepalive_timeout),
        "Time without an answer to a ping after which the connection is closed.",
    ),
    Flag("socket-reuse-port", process("false"), "Let other processes listen on the same ports."),
    Flag("socket-reuse-address", ignored("false"), ""),
    Flag(
        "enable-grpc-gateway",
        field!(enable_grpc_gateway),
        "Whether the member serves the JSON gateway.",
    ),
    Flag(
        "enable-console",
        field!(enable_console),
        "Whether the member serves the web console at /console/ on its client URLs.",
    ),
    Flag("raft-read-timeout", ignored("5s"), ""),
    Flag("raft-write-timeout", ignored("5s"), ""),
    Flag(
        "feature-gates",
        gates::FEATURE_GATES,
        "Optional features, such as InitialCorruptCheck=true,CompactHashCheck=true.",
    ),
    // Cluster.
    Flag(
        "initial-advertise-peer-urls",
        field!(initial_advertise_peer_urls),
        "Peer URLs that the member advertises.",
    ),
    Flag(
        "initial-cluster",
        field!(initial_cluster),
        "Initial members as name=url,name=url (default: this member alone).",
    ),
    Flag(
        "initial-cluster-state",
        field!(initial_cluster_state),
        "Whether to found a new cluster or join an existing one: new or existing.",
    ),
    Flag(
        "initial-cluster-token",
        field!(initial_cluster_token),
        "Token of the cluster, from which all ids are derived.",
    ),
    Flag(
        "advertise-client-urls",
        field!(advertise_client_urls),
        "Client URLs that the member advertises.",
    ),
    Flag(
        "discovery-token",
        field!(discovery.token),
        "Token of the new cluster in the discovery service.",
    ),
    Flag(
        "discovery-endpoints",
        field!(discovery.endpoints),
        "Endpoints of the cluster through which the founding members find each other.",
    ),
    Flag(
        "discovery-dial-timeout",
        nonzero_field!(discovery.dial_timeout),
        "Time limit for a connection to the discovery service.",
    ),
    Flag(
        "discovery-request-timeout",
        nonzero_field!(discovery.request_timeout),
        "Time limit for a request to the discovery service.",
    ),
    Flag(
        "discovery-keepalive-time",
        nonzero_field!(discovery.keepalive_time),
        "Silence of the discovery service before a ping.",
    ),
    Flag(
        "discovery-keepalive-timeout",
        nonzero_field!(discovery.keepalive_timeout),
        "Time limit for the answer to that ping.",
    ),
    Flag(
        "discovery-insecure-transport",
        field!(discovery.insecure_transport),
        "Use no TLS for discovery endpoints without a scheme.",
    ),
    Flag(
        "discovery-insecure-skip-tls-verify",
        field!(discovery.insecure_skip_tls_verify),
        "Accept any certificate of the discovery service.",
    ),
    Flag(
        "discovery-cert",
        field!(discovery.cert),
        "Client certificate for the discovery service, in PEM.",
    ),
    Flag("discovery-key", field!(discovery.key), "Private key of that certificate, in PEM."),
    Flag(
        "discovery-cacert",
        field!(discovery.cacert),
        "CA certificates for the discovery service, in PEM.",
    ),
    Flag(
        "discovery-user",
        field!(discovery.user),
        "User of the discovery service, as name or name:password.",
    ),
    Flag("discovery-password", field!(discovery.password), "Password of that user."),
    Flag(
        "discovery",
        Effect::Unsupported { default: "", advice: "use --discovery-endpoints or --discovery-srv" },
        "",
    ),
    Flag("discovery-proxy", ignored(""), ""),
    Flag("discovery-fallback", ignored("exit"), ""),
    Flag("discovery-srv", process(""), "Domain whose SRV records name the founding members."),
    Flag("discovery-srv-name", process(""), "Suffix of the service name in the SRV records."),
    Flag(
        "strict-reconfig-check",
        field!(strict_reconfig_check),
        "Refuse membership changes that endanger the quorum.",
    ),
    Flag("self-repair", field!(self_repair), "Replace lost or damaged data from other members."),
    Flag("pre-vote", fixed("true", "every election begins with a pre-vote"), ""),
    Flag(
        "auto-compaction-retention",
        process("0"),
        "History that is kept by automatic compaction, such as 1h or 1000; 0 for everything.",
    ),
    Flag(
        "auto-compaction-mode",
        process("periodic"),
        "Unit of that history: periodic (a time, by default in hours) or revision (a number).",
    ),
    Flag("enable-v2", fixed("false", "only the v3 API is served"), ""),
    Flag("v2-deprecation", ignored("write-only"), ""),
    // Security.
    Flag(
        "cert-file",
        field!(client_tls.cert_file),
        "Certificate for `https` URLs that clients use, in PEM.",
    ),
    Flag("key-file", field!(client_tls.key_file), "Private key of that certificate, in PEM."),
    Flag("client-cert-file", ignored(""), ""),
    Flag("client-key-file", ignored(""), ""),
    Flag(
        "client-cert-auth",
        field!(client_tls.client_cert_auth),
        "Require a certificate from clients; its common name is their user.",
    ),
    Flag("client-crl-file", field!(client_tls.crl_file), "List of revoked client certificates."),
    Flag(
        "client-cert-allowed-cn",
        field!(client_tls.allowed_cn),
        "Common names that clients may have. In etcd, only the configuration file can set this.",
    ),
    Flag(
        "client-cert-allowed-hostname",
        field!(client_tls.allowed_hostname),
        "Host names; a client certificate must contain one of them.",
    ),
    Flag(
        "trusted-ca-file",
        field!(client_tls.trusted_ca_file),
        "CA certificates for client certificates, in PEM.",
    ),
    Flag("auto-tls", field!(client_tls.auto_tls), "Create a certificate for client connections."),
    Flag(
        "peer-cert-file",
        field!(peer_tls.cert_file),
        "Certificate for connections between members, in PEM.",
    ),
    Flag("peer-key-file", field!(peer_tls.key_file), "Private key of that certificate, in PEM."),
    Flag(
        "peer-client-cert-file",
        field!(peer_tls.client_cert_file),
        "Certificate for connections to other members (default: that of --peer-cert-file).",
    ),
    Flag(
        "peer-client-key-file",
        field!(peer_tls.client_key_file),
        "Private key of that certificate, in PEM.",
    ),
    Flag(
        "peer-client-cert-auth",
        field!(peer_tls.client_cert_auth),
        "Require a certificate from other members.",
    ),
    Flag(
        "peer-trusted-ca-file",
        field!(peer_tls.trusted_ca_file),
        "CA certificates for the other members, in PEM.",
    ),
    Flag(
        "peer-cert-allowed-cn",
        field!(peer_tls.allowed_cn),
        "Common names that the other members may have.",
    ),
    Flag(
        "peer-cert-allowed-hostname",
        field!(peer_tls.allowed_hostname),
        "Host names; a member's certificate must contain one of them.",
    ),
    Flag(
        "peer-auto-tls",
        field!(peer_tls.auto_tls),
        "Create a certificate for connections between members.",
    ),
    Flag("peer-crl-file", field!(peer_tls.crl_file), "List of revoked certificates of members."),
    Flag(
        "peer-skip-client-san-verification",
        field!(peer_tls.skip_client_san_verification),
        "Accept members whose certificate does not contain their address.",
    ),
    Flag("self-signed-cert-validity", process("1"), "Validity of created certificates, in years."),
    Flag("cipher-suites", field!(cipher_suites), "Cipher suites for TLS 1.2 (default: all)."),
    Flag(
        "tls-min-version",
        nonempty_field!(tls_min_version),
        "Lowest TLS version: TLS1.2 or TLS1.3.",
    ),
    Flag(
        "tls-max-version",
        nonempty_field!(tls_max_version),
        "Highest TLS version: TLS1.2 or TLS1.3.",
    ),
    Flag(
        "cors",
        field!(cors),
        "Origins whose web pages may read HTTP responses, such as https://a.example; * for all.",
    ),
    Flag(
        "host-whitelist",
        field!(host_whitelist),
        "Host names for which HTTP requests are answered; * for all.",
    ),
    // Authentication.
    Flag(
        "auth-token",
        process("simple"),
        "Kind of tokens for users: simple, or jwt with its options.",
    ),
    Flag("bcrypt-cost", field!(bcrypt_cost), "Cost of hashing a password, as a power of two."),
    Flag(
        "auth-token-ttl",
        AUTH_TOKEN_TTL,
        "Validity of a simple token after its last use, in seconds.",
    ),
    // Monitoring.
    Flag(
        "enable-pprof",
        process("false"),
        "Serve CPU profiles at /debug/pprof/ on the client URLs.",
    ),
    Flag(
        "metrics",
        METRICS,
        "Metrics to serve: basic, or extensive to add the durations of requests.",
    ),
    Flag(
        "listen-metrics-urls",
        field!(listen_metrics_urls),
        "Further URLs that serve only metrics and health checks.",
    ),
    Flag("logger", process("zap"), "Accepted for compatibility: zap."),
    Flag(
        "log-outputs",
        process("default"),
        "Destinations of the log: stderr (the default), stdout, or paths of files.",
    ),
    Flag(
        "log-level",
        process("info"),
        "Minimum level of log messages: debug, info, warn, error, panic or fatal.",
    ),
    Flag("log-format", process("json"), "Format of log messages: json or console."),
    Flag("enable-log-rotation", process("false"), "Rotate the files in --log-outputs."),
    Flag(
        "log-rotation-config-json",
        process("{}"),
        "Rotation as JSON: maxsize (MiB, 100 if missing), maxage (days), maxbackups, compress.",
    ),
    Flag("audit-log-path", process(""), "File that records which user changed which keys."),
    Flag("audit-log-users", process(""), "Audit only these users, separated by commas."),
    Flag("audit-log-exclude-users", process(""), "Do not audit these users."),
    Flag("audit-log-prefixes", process(""), "Audit only these key prefixes, separated by commas."),
    Flag("audit-log-exclude-prefixes", process(""), "Do not audit these key prefixes."),
    Flag(
        "audit-log-rotation-config-json",
        process(""),
        "Rotate the audit log; same format as --log-rotation-config-json.",
    ),
    Flag(
        "warning-apply-duration",
        field!(warning_apply_duration),
        "Time after which the log warns of a slow command or read.",
    ),
    Flag(
        "warning-unary-request-duration",
        field!(warning_unary_request_duration),
        "Time after which the log warns of a slow request.",
    ),
    Flag(
        "enable-distributed-tracing",
        process("false"),
        "Send traces of gRPC calls to an OpenTelemetry collector.",
    ),
    Flag("distributed-tracing-address", process("localhost:4317"), "Address of that collector."),
    Flag("distributed-tracing-service-name", process("etcd"), "Service name in traces."),
    Flag("distributed-tracing-instance-id", process(""), "Name of this member in traces."),
    Flag(
        "distributed-tracing-sampling-rate",
        process("0"),
        "Traced calls per million, besides the calls that clients trace.",
    ),
    // Maintenance.
    Flag(
        "corrupt-check-time",
        field!(corrupt_check_time),
        "Interval at which the leader compares the data of all members; 0 for never.",
    ),
    Flag(
        "compact-hash-check-time",
        nonzero_field!(compact_hash_check_time),
        "Interval at which the leader compares compacted data, with the feature CompactHashCheck.",
    ),
    Flag(
        "compaction-batch-limit",
        field!(sizes.compaction_rows),
        "Maximum number of revisions in one step of a compaction; 0 for 5000.",
    ),
    Flag(
        "compaction-sleep-interval",
        nonzero_field!(sizes.compaction_pause),
        "Pause between two steps that remove compacted revisions from the database.",
    ),
    Flag(
        "watch-progress-notify-interval",
        nonzero_field!(watch_progress_notify_interval),
        "Interval of progress notifications for idle watches.",
    ),
    Flag(
        "bootstrap-defrag-threshold-megabytes",
        field!(bootstrap_defrag_threshold_megabytes),
        "Defragment at startup if this much of the database is unused; 0 for never.",
    ),
    Flag("max-learners", field!(max_learners), "Maximum number of learners in the cluster."),
    Flag("downgrade-check-time", ignored("5s"), ""),
    // Others.
    Flag(
        "force-new-cluster",
        field!(force_new_cluster),
        "Keep the data, but remove all other members from the cluster.",
    ),
    Flag(
        "unsafe-no-fsync",
        process("false"),
        "Never sync files. A power loss can destroy the data.",
    ),
    Flag(
        "config-file",
        process(""),
        "Configuration file in YAML. It replaces all other flags and all variables.",
    ),
    Flag("version", process("false"), "Print the version and exit."),
    // Former names.
    Flag(
        "experimental-initial-corrupt-check",
        field!(initial_corrupt_check),
        "Former name of the feature InitialCorruptCheck.",
    ),
    Flag(
        "experimental-compact-hash-check-enabled",
        field!(compact_hash_check),
        "Former name of the feature CompactHashCheck.",
    ),
    Flag("experimental-enable-lease-checkpoint", fixed("true", CHECKPOINTS), ""),
    Flag("experimental-enable-lease-checkpoint-persist", fixed("true", CHECKPOINTS), ""),
    Flag("experimental-txn-mode-write-with-shared-buffer", ignored("true"), ""),
    Flag("experimental-stop-grpc-service-on-defrag", fixed("false", NO_FEATURE), ""),
    former("experimental-watch-progress-notify-interval", "watch-progress-notify-interval"),
    former("experimental-corrupt-check-time", "corrupt-check-time"),
    former("experimental-compact-hash-check-time", "compact-hash-check-time"),
    former("experimental-compaction-batch-limit", "compaction-batch-limit"),
    former("experimental-compaction-sleep-interval", "compaction-sleep-interval"),
    former("experimental-peer-skip-client-san-verification", "peer-skip-client-san-verification"),
    former("experimental-warning-apply-duration", "warning-apply-duration"),
    former("experimental-warning-unary-request-duration", "warning-unary-request-duration"),
    former(
        "experimental-bootstrap-defrag-threshold-megabytes",
        "bootstrap-defrag-threshold-megabytes",
    ),
    former("experimental-downgrade-check-time", "downgrade-check-time"),
    former("experimental-max-learners", "max-learners"),
    former("experimental-memory-mlock", "memory-mlock"),
    former("experimental-snapshot-catchup-entries", "snapshot-catchup-entries"),
    former("experimental-snapshot-catch-up-entries", "snapshot-catchup-entries"),
    former("experimental-enable-distributed-tracing", "enable-distributed-tracing"),
    former("experimental-distributed-tracing-address", "distributed-tracing-address"),
    former("experimental-distributed-tracing-service-name", "distributed-tracing-service-name"),
    former("experimental-distributed-tracing-instance-id", "distributed-tracing-instance-id"),
    former("experimental-distributed-tracing-sampling-rate", "distributed-tracing-sampling-rate"),
    // Flags that have had no effect in etcd for years.
    Flag("cluster-active-size", ignored("false"), ""),
    Flag("cluster-remove-delay", ignored("false"), ""),
    Flag("cluster-sync-interval", ignored("false"), ""),
    Flag("config", ignored("false"), ""),
    Flag("force", ignored("false"), ""),
    Flag("max-result-buffer", ignored("false"), ""),
    Flag("max-retry-attempts", ignored("false"), ""),
    Flag("peer-heartbeat-interval", ignored("false"), ""),
    Flag("peer-election-timeout", ignored("false"), ""),
    Flag("retry-interval", ignored("false"), ""),
    Flag("snapshot", ignored("false"), ""),
    Flag("v", ignored("false"), ""),
    Flag("vv", ignored("false"), ""),
];

/// Finds a flag by its current or former name.
pub(super) fn find(name: &str) -> Option<&'static Flag> {
    let flag = FLAGS.iter().find(|flag| flag.name() == name)?;
    match flag.effect() {
        Effect::SameAs(current) => find(current),
        _ => Some(flag),
    }
}
