//! Settings for v3 discovery, where founding members find each other through another etcd cluster.

use std::time::Duration;

use super::{Config, TlsOptions, Url, UrlError};

/// The fields are named after etcd's flags, without the prefix `--discovery-`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Discovery {
    /// The endpoints of the discovery cluster, as URLs or `host:port`; empty if discovery is off.
    pub endpoints: Vec<String>,
    pub token: String,
    pub dial_timeout: Duration,
    pub request_timeout: Duration,
    pub keepalive_time: Duration,
    pub keepalive_timeout: Duration,
    pub insecure_transport: bool,
    pub insecure_skip_tls_verify: bool,
    pub cert: String,
    pub key: String,
    pub cacert: String,
    /// The login for the discovery cluster, as `name` or `name:password`.
    pub user: String,
    pub password: String,
}

impl Default for Discovery {
    fn default() -> Self {
        Self {
            endpoints: Vec::new(),
            token: String::new(),
            dial_timeout: Duration::from_secs(2),
            request_timeout: Duration::from_secs(5),
            keepalive_time: Duration::from_secs(2),
            keepalive_timeout: Duration::from_secs(6),
            insecure_transport: true,
            insecure_skip_tls_verify: false,
            cert: String::new(),
            key: String::new(),
            cacert: String::new(),
            user: String::new(),
            password: String::new(),
        }
    }
}

impl Discovery {
    pub fn tls(&self) -> TlsOptions {
        TlsOptions {
            client_cert_file: self.cert.clone(),
            client_key_file: self.key.clone(),
            trusted_ca_file: self.cacert.clone(),
            // `auto_tls` is set only for its side effect of skipping server verification.
            auto_tls: self.insecure_skip_tls_verify,
            ..TlsOptions::default()
        }
    }

    /// Parses the endpoints. An endpoint without a scheme uses TLS if any TLS setting is given.
    pub fn urls(&self) -> Result<Vec<Url>, UrlError> {
        let is_plain = self.insecure_transport && self.tls() == TlsOptions::default();
        let scheme = if is_plain { "http://" } else { "https://" };
        let url = |endpoint: &String| {
            let scheme = if endpoint.contains("://") { "" } else { scheme };
            Url::parse(&format!("{scheme}{}", endpoint.trim_end_matches('/')))
        };
        self.endpoints.iter().map(url).collect()
    }

    /// The user's name and password.
    pub fn login(&self) -> Option<(&str, &str)> {
        match (self.user.as_str(), self.password.as_str()) {
            ("", _) => None,
            (user, "") => user.split_once(':'),
            both => Some(both),
        }
    }
}

pub(super) fn problems(config: &Config) -> Vec<String> {
    let discovery = &config.discovery;
    let is_on = !discovery.endpoints.is_empty();
    let checks = [
        (
            is_on == discovery.token.is_empty(),
            "both --discovery-token and --discovery-endpoints must be set",
        ),
        (is_on && !config.initial_cluster.is_empty(), SEVERAL_BOOTSTRAP_FLAGS),
        (
            is_on && discovery.cert.is_empty() != discovery.key.is_empty(),
            "--discovery-cert and --discovery-key must be given together",
        ),
        (
            is_on && !discovery.user.is_empty() && discovery.login().is_none(),
            "--discovery-user needs --discovery-password, or the form name:password",
        ),
    ];
    let failed = checks.into_iter().filter(|(fails, _)| *fails).map(|(_, text)| text.to_owned());
    let url = discovery.urls().err().map(|error| format!("--discovery-endpoints: {error}"));
    failed.chain(url).collect()
}

/// etcd's error text for conflicting bootstrap flags.
pub const SEVERAL_BOOTSTRAP_FLAGS: &str = "multiple discovery or bootstrap flags are set. Choose one of \
    \"initial-cluster\", \"discovery-endpoints\" or \"discovery-srv\"";

/// Hides the values of `--discovery-user` and `--discovery-password` in a command line.
pub fn without_passwords(arguments: impl IntoIterator<Item = String>) -> Vec<String> {
    let is_secret = |flag: &str| {
        matches!(flag.trim_start_matches('-'), "discovery-user" | "discovery-password")
    };
    let mut follows_secret_flag = false;
    let hide = |argument: String| {
        if std::mem::replace(&mut follows_secret_flag, is_secret(&argument)) {
            return "***".to_owned();
        }
        match argument.split_once('=') {
            Some((flag, _)) if is_secret(flag) => format!("{flag}=***"),
            _ => argument,
        }
    };
    arguments.into_iter().map(hide).collect()
}
