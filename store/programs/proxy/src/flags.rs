//! The command lines of the proxies.

use std::ffi::OsString;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::error::ErrorKind;
use clap::{Arg, ArgAction, Args, FromArgMatches, value_parser};
use detcd_config::{TlsVersion, Url, parse_duration};

pub(crate) const SEND_BYTES_DEFAULT: usize = 1536 << 10;

#[derive(Debug)]
pub enum Command {
    Gateway(Gateway),
    GrpcProxy(Box<GrpcProxy>),
}

/// Text to print instead of starting a proxy.
#[derive(Debug)]
pub enum Exit {
    Help(String),
    Problem(String),
}

#[derive(Args, Debug)]
pub struct Addresses {
    /// Address to listen on for clients, as host:port
    #[arg(long, default_value = "127.0.0.1:23790", value_parser = listen_address)]
    pub listen_addr: String,
    /// Client endpoints of the cluster's members, separated by commas
    #[arg(long, value_delimiter = ',', default_value = "127.0.0.1:2379")]
    pub endpoints: Vec<String>,
    /// Domain whose SRV records name the endpoints
    #[arg(long, default_value = "")]
    pub discovery_srv: String,
    /// Suffix of the service name in the SRV records
    #[arg(long, default_value = "")]
    pub discovery_srv_name: String,
    /// Accept discovered endpoints unverified, even those without TLS
    #[arg(long)]
    pub insecure_discovery: bool,
}

/// Forward TCP connections to the members of a cluster
#[derive(Args, Debug)]
pub struct Gateway {
    #[command(flatten)]
    pub addresses: Addresses,
    /// CA file for verifying discovered endpoints
    #[arg(long, default_value = "")]
    pub trusted_ca_file: String,
    /// Delay before a failed endpoint is used again
    #[arg(long, default_value = "1m", value_parser = parse_duration)]
    pub retry_delay: Duration,
}

/// Forward gRPC calls to a cluster, and combine watches and lease renewals
#[derive(Args, Debug)]
pub struct GrpcProxy {
    #[command(flatten)]
    pub addresses: Addresses,
    /// Interval for refreshing the endpoints from the member list; 0 disables it
    #[arg(long, default_value = "0s", value_parser = parse_duration)]
    pub endpoints_auto_sync_interval: Duration,
    /// URL that serves only metrics and health checks
    #[arg(long, default_value = "")]
    pub metrics_addr: String,
    /// Address to report for this proxy in member list responses; if empty, clients see the real members
    #[arg(long, default_value = "127.0.0.1:23790")]
    pub advertise_client_url: String,
    /// Key prefix under which this proxy registers its address
    #[arg(long, default_value = "")]
    pub resolver_prefix: String,
    /// TTL of the --resolver-prefix registration, in seconds
    #[arg(long, default_value_t = 0)]
    pub resolver_ttl: u32,
    /// Prefix that the proxy adds to all keys, invisibly to clients
    #[arg(long, default_value = "")]
    pub namespace: String,
    /// Maximum age of a cached serializable read; 0 for no cache
    #[arg(long, default_value = "1s", value_parser = parse_duration)]
    pub cache_ttl: Duration,
    /// Memory for the cache and the work of clients; 0 for half of the free memory
    #[arg(long, default_value_t = 0)]
    pub memory_budget_bytes: usize,
    /// Maximum request size in bytes
    #[arg(long, default_value_t = SEND_BYTES_DEFAULT)]
    pub max_send_bytes: usize,
    /// Maximum response size in bytes
    #[arg(long, default_value_t = detcd_api::MESSAGE_BYTES_MAX)]
    pub max_recv_bytes: usize,
    /// Maximum number of concurrent calls on a client's connection
    #[arg(long, default_value_t = u32::MAX, value_parser = value_parser!(u32).range(1..))]
    pub max_concurrent_streams: u32,
    /// Minimum interval that a client must leave between its keepalive pings
    #[arg(long, default_value = "5s", value_parser = parse_duration)]
    pub grpc_keepalive_min_time: Duration,
    /// Idle time before the proxy pings a client
    #[arg(long, default_value = "2h", value_parser = parse_duration)]
    pub grpc_keepalive_interval: Duration,
    /// Time to wait for a client's response to a ping
    #[arg(long, default_value = "20s", value_parser = parse_duration)]
    pub grpc_keepalive_timeout: Duration,
    /// Idle time before the proxy pings a member (minimum 10s); 0 means 2h
    #[arg(long, default_value = "0s", value_parser = parse_duration)]
    pub dial_keepalive_time: Duration,
    /// Time to wait for a member's response to a ping
    #[arg(long, default_value = "20s", value_parser = parse_duration)]
    pub dial_keepalive_timeout: Duration,
    /// Also ping members while no call is running
    #[arg(long)]
    pub permit_without_stream: bool,
    /// Client certificate for connections to members; its common name must be empty
    #[arg(long, default_value = "")]
    pub cert: String,
    /// Private key file for --cert
    #[arg(long, default_value = "")]
    pub key: String,
    /// CA file for verifying the members' certificates
    #[arg(long, default_value = "")]
    pub cacert: String,
    /// Skip verification of the members' certificates; only for tests
    #[arg(long)]
    pub insecure_skip_tls_verify: bool,
    /// Server certificate for connections from clients
    #[arg(long, default_value = "")]
    pub cert_file: String,
    /// Private key file for --cert-file
    #[arg(long, default_value = "")]
    pub key_file: String,
    /// CA file for verifying client certificates; if set, clients must present one
    #[arg(long, default_value = "")]
    pub trusted_ca_file: String,
    /// List of revoked client certificates
    #[arg(long, default_value = "")]
    pub client_crl_file: String,
    /// Cipher suites for clients with TLS 1.2, separated by commas
    #[arg(long, value_delimiter = ',')]
    pub listen_cipher_suites: Vec<String>,
    /// Minimum TLS version for client connections: TLS1.2 or TLS1.3
    #[arg(long, default_value = "TLS1.2", value_parser = |text: &str| version(text, TlsVersion::V1_2))]
    pub tls_min_version: TlsVersion,
    /// Maximum TLS version for client connections: TLS1.2 or TLS1.3
    #[arg(long, default_value = "TLS1.3", value_parser = |text: &str| version(text, TlsVersion::V1_3))]
    pub tls_max_version: TlsVersion,
    /// Generate a self-signed certificate if --cert-file is not set
    #[arg(long)]
    pub auto_tls: bool,
    /// Validity of the generated self-signed certificate, in years
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..=100))]
    pub self_signed_cert_validity: u32,
    /// Directory for the generated self-signed certificate
    #[arg(long, default_value = "default.proxy")]
    pub data_dir: String,
    /// Write debug messages to the log
    #[arg(long)]
    pub debug: bool,
    /// No effect
    #[arg(long)]
    pub enable_pprof: bool,
    /// No effect
    #[arg(long)]
    pub experimental_enable_grpc_logging: bool,
    /// Never answer Range or Txn with an older revision than before; turns the cache off
    #[arg(long)]
    pub experimental_serializable_ordering: bool,
    /// Has no effect
    #[arg(long, default_value = "")]
    pub experimental_leasing_prefix: String,
}

impl Command {
    /// Parses the arguments after the program's name. Returns `None` if the first one does not name a proxy.
    pub fn parse(arguments: impl IntoIterator<Item = OsString>) -> Option<Result<Self, Exit>> {
        let arguments: Vec<_> = arguments.into_iter().collect();
        Some(match arguments.first()?.to_str()? {
            "gateway" => parse("gateway", arguments).map(Self::Gateway),
            "grpc-proxy" => {
                parse("grpc-proxy", arguments).and_then(|flags: GrpcProxy| match flags.problem() {
                    Some(problem) => Err(Exit::Problem(problem.to_owned())),
                    None => Ok(Self::GrpcProxy(Box::new(flags))),
                })
            }
            _ => return None,
        })
    }
}

impl GrpcProxy {
    fn problem(&self) -> Option<&'static str> {
        let registers = !self.resolver_prefix.is_empty();
        let serves_tls = self.auto_tls || !self.cert_file.is_empty();
        let verifies_clients = !self.trusted_ca_file.is_empty();
        let rules = [
            (
                (1..4 << 20).contains(&self.memory_budget_bytes),
                "--memory-budget-bytes must be 0 or at least 4194304",
            ),
            (
                registers != (self.resolver_ttl > 0),
                "--resolver-prefix and --resolver-ttl must be given together",
            ),
            (
                registers && self.advertise_client_url.is_empty(),
                "--resolver-prefix needs --advertise-client-url",
            ),
            (
                self.cert.is_empty() != self.key.is_empty(),
                "--cert and --key must be given together",
            ),
            (
                self.cert_file.is_empty() != self.key_file.is_empty(),
                "--cert-file and --key-file must be given together",
            ),
            (verifies_clients && !serves_tls, "--trusted-ca-file needs --cert-file or --auto-tls"),
            (
                !self.client_crl_file.is_empty() && !verifies_clients,
                "--client-crl-file needs --trusted-ca-file",
            ),
            (
                self.metrics_addr.contains("s://") && !serves_tls,
                "--metrics-addr with TLS needs --cert-file or --auto-tls",
            ),
        ];
        rules.into_iter().find_map(|(is_broken, problem)| is_broken.then_some(problem))
    }

    pub(crate) fn warnings(&self) -> impl Iterator<Item = &'static str> {
        let rules = [
            (
                !self.experimental_leasing_prefix.is_empty(),
                "--experimental-leasing-prefix has no effect: reads go to the cluster, and writes do not revoke the \
                 cached keys of etcd's proxies or clients with that prefix",
            ),
            (self.enable_pprof, "--enable-pprof has no effect"),
            (
                self.experimental_enable_grpc_logging,
                "--experimental-enable-grpc-logging has no effect",
            ),
            (self.insecure_skip_tls_verify, "--insecure-skip-tls-verify: members are not verified"),
        ];
        rules.into_iter().filter_map(|(applies, warning)| applies.then_some(warning))
    }
}

fn parse<T: Args + FromArgMatches>(
    name: &'static str,
    arguments: Vec<OsString>,
) -> Result<T, Exit> {
    let start = T::augment_args(clap::Command::new("start")).args_override_self(true);
    let arguments = start_first(&start, arguments);
    let mut command = clap::Command::new(name)
        .bin_name(format!("detcd {name}"))
        .subcommand(start.mut_args(with_optional_value));
    let matches = command.try_get_matches_from_mut(arguments).map_err(exit)?;
    match matches.subcommand() {
        Some((_, flags)) => T::from_arg_matches(flags).map_err(exit),
        None => Err(Exit::Help(command.render_help().to_string())),
    }
}

/// Moves `start` in front of the flags, because etcd also accepts `gateway --endpoints=a start`.
fn start_first(start: &clap::Command, mut arguments: Vec<OsString>) -> Vec<OsString> {
    let takes_value = |word: &OsString| {
        let name = word.to_str().and_then(|word| word.strip_prefix("--"));
        let mut flags = start.get_arguments().filter(|flag| flag.get_action().takes_values());
        name.is_some() && flags.any(|flag| flag.get_long() == name)
    };
    let found = arguments.windows(2).position(|pair| pair[1] == "start" && !takes_value(&pair[0]));
    if let Some(before) = found {
        arguments[1..=before + 1].rotate_right(1);
    }
    arguments
}

/// Lets a switch be written as `--switch=false`, as in Go.
fn with_optional_value(flag: Arg) -> Arg {
    if !matches!(flag.get_action(), ArgAction::SetTrue) {
        return flag;
    }
    flag.action(ArgAction::Set)
        .value_parser(BoolishValueParser::new())
        .value_name("BOOL")
        .num_args(0..=1)
        .require_equals(true)
        .default_value("false")
        .default_missing_value("true")
}

fn exit(error: clap::Error) -> Exit {
    let text = error.to_string();
    if error.kind() == ErrorKind::DisplayHelp {
        return Exit::Help(text);
    }
    let line = text.lines().next().unwrap_or_default().trim_start_matches("error: ");
    Exit::Problem(format!("{line}; see --help"))
}

fn listen_address(text: &str) -> Result<String, &'static str> {
    let host = if text.starts_with(':') { "0.0.0.0" } else { "" };
    let url = Url::parse(&format!("http://{host}{text}"));
    url.map(|url| url.address()).map_err(|_| "expected host:port")
}

fn version(text: &str, default: TlsVersion) -> Result<TlsVersion, &'static str> {
    match text {
        "" => Ok(default),
        "TLS1.2" => Ok(TlsVersion::V1_2),
        "TLS1.3" => Ok(TlsVersion::V1_3),
        _ => Err("expected TLS1.2 or TLS1.3"),
    }
}
