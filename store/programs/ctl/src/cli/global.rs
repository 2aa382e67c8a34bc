//! Global flags.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clap::{ArgAction, Args};

use crate::duration;

/// Global flags, before or after the command's name and arguments.
#[derive(Args, Debug, Clone, PartialEq)]
pub struct Global {
    /// Token for authentication, instead of --user and --password
    #[arg(long, global = true, default_value = "")]
    pub auth_jwt_token: String,
    /// File with the CA certificates that verify the server (default: those of the system)
    #[arg(long, global = true)]
    pub cacert: Option<String>,
    /// File with the client certificate
    #[arg(long, global = true)]
    pub cert: Option<String>,
    /// Timeout for connecting and, separately, for each response (default 5s; none for a snapshot download)
    #[arg(long, global = true, value_parser = duration::parse)]
    pub command_timeout: Option<Duration>,
    /// Log the endpoint, method, message sizes and status of each call to stderr
    #[arg(long, global = true)]
    pub debug: bool,
    /// Time limit for one attempt to connect; with 0, only --command-timeout applies
    #[arg(long, global = true, value_parser = duration::parse_limit, default_value = "2s")]
    pub dial_timeout: Duration,
    /// Domain whose SRV records name the endpoints
    #[arg(short = 'd', long, global = true, default_value = "")]
    pub discovery_srv: String,
    /// Suffix of the service name in the SRV records
    #[arg(long, global = true, default_value = "")]
    pub discovery_srv_name: String,
    /// Endpoints, separated by commas; a reachable one is chosen at random
    #[arg(long, global = true, value_delimiter = ',', default_value = "127.0.0.1:2379")]
    pub endpoints: Vec<String>,
    /// Print keys and values as hexadecimal digits
    #[arg(long, global = true)]
    pub hex: bool,
    /// If false, discovered endpoints must use TLS with a certificate for the --discovery-srv domain
    #[arg(long, global = true, default_value = "true", default_missing_value = "true",
        num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub insecure_discovery: bool,
    /// Skip verification of the server certificate; only for tests
    #[arg(long, global = true)]
    pub insecure_skip_tls_verify: bool,
    /// If false, use TLS for endpoints without a scheme
    #[arg(long, global = true, default_value = "true", default_missing_value = "true",
        num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub insecure_transport: bool,
    /// Idle time after which a keepalive ping is sent
    #[arg(long, global = true, value_parser = duration::parse, default_value = "2s")]
    pub keepalive_time: Duration,
    /// Time to wait for the response to a keepalive ping before closing the connection
    #[arg(long, global = true, value_parser = duration::parse, default_value = "6s")]
    pub keepalive_timeout: Duration,
    /// File with the key of the client certificate
    #[arg(long, global = true)]
    pub key: Option<String>,
    /// Maximum size of a response in bytes; 0 means no limit
    #[arg(long, global = true, default_value_t = 0)]
    pub max_recv_bytes: i64,
    /// Maximum size of a request in bytes; with 0, only the server limits it
    #[arg(long, global = true, default_value_t = 0)]
    pub max_request_bytes: i64,
    /// The user's password, if --user has only the name
    #[arg(long, global = true, default_value = "")]
    pub password: String,
    /// Caches the password from the prompt. Shared between clones, so that a command prompts only once.
    #[arg(skip)]
    pub typed_password: Arc<OnceLock<String>>,
    /// User, as name or name:password
    #[arg(long, global = true, default_value = "")]
    pub user: String,
    /// The key of `watch`, from ETCDCTL_WATCH_KEY
    #[arg(long, global = true, hide = true, default_value = "")]
    pub watch_key: String,
    /// The end of `watch`'s range, from ETCDCTL_WATCH_RANGE_END
    #[arg(long, global = true, hide = true, default_value = "")]
    pub watch_range_end: String,
    /// Output format: fields, json, protobuf, simple, table
    #[arg(short, long, global = true, default_value = "simple")]
    pub write_out: String,
}

impl Global {
    /// Timeout for connecting and, separately, for each response.
    #[must_use]
    pub fn limit(&self) -> Duration {
        self.command_timeout.unwrap_or(Duration::from_secs(5))
    }
}
