//! The settings for TLS, and their validation.

use super::{Config, Url};

/// TLS settings for either client or peer connections. The fields are named after etcd's flags, without the `--peer-`
/// prefix.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TlsOptions {
    pub cert_file: String,
    pub key_file: String,
    /// The certificate for connections to other members. If it is empty, `cert_file` is used.
    pub client_cert_file: String,
    pub client_key_file: String,
    pub client_cert_auth: bool,
    pub trusted_ca_file: String,
    pub crl_file: String,
    pub allowed_cn: Vec<String>,
    pub allowed_hostname: Vec<String>,
    pub skip_client_san_verification: bool,
    /// `--auto-tls`: use a generated self-signed certificate. Connections are then encrypted but not authenticated.
    pub auto_tls: bool,
    /// Requires the certificate in `cert_file` to have no common name. Proxies set this: a member treats the common
    /// name as a user name, so all clients of the proxy would act as that user.
    pub is_anonymous: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsVersion {
    V1_2,
    V1_3,
}

impl TlsOptions {
    pub fn has_certificate(&self) -> bool {
        !self.cert_file.is_empty() || !self.key_file.is_empty()
    }

    fn can_listen(&self) -> bool {
        self.has_certificate() || self.auto_tls
    }

    /// Whether clients must present a certificate. As in etcd, setting `trusted_ca_file` is enough to require one.
    pub fn requires_client_certificate(&self) -> bool {
        self.client_cert_auth || !self.trusted_ca_file.is_empty()
    }

    /// Returns an error message for each invalid setting. `prefix` is the prefix of the flag names: `--` or `--peer-`.
    fn problems(&self, prefix: &str) -> Vec<String> {
        let mut problems = Vec::new();
        for (name, cert, key) in [
            ("", &self.cert_file, &self.key_file),
            ("client-", &self.client_cert_file, &self.client_key_file),
        ] {
            if cert.is_empty() != key.is_empty() {
                problems.push(format!(
                    "{prefix}{name}cert-file and {prefix}{name}key-file must be given together \
                     [key: {key}, cert: {cert}]"
                ));
            }
        }
        if self.client_cert_auth && self.auto_tls && self.trusted_ca_file.is_empty() {
            problems.push(format!(
                "{prefix}client-cert-auth needs {prefix}trusted-ca-file, the CA of the certificates"
            ));
        }
        if !self.allowed_cn.is_empty() && !self.allowed_hostname.is_empty() {
            problems.push(format!(
                "{prefix}cert-allowed-cn and {prefix}cert-allowed-hostname are mutually exclusive"
            ));
        }
        problems
    }
}

fn secure(urls: &[String]) -> impl Iterator<Item = &String> {
    urls.iter().filter(|url| Url::parse(url).is_ok_and(|url| url.is_secure()))
}

fn plain(urls: &[String]) -> impl Iterator<Item = &String> {
    urls.iter().filter(|url| Url::parse(url).is_ok_and(|url| !url.is_secure()))
}

/// Returns an error message for each invalid TLS setting. Where etcd reports the same error, the text is the same.
pub(super) fn problems(config: &Config) -> Vec<String> {
    let (client, peer) = (&config.client_tls, &config.peer_tls);
    let mut problems = Vec::new();
    let for_clients =
        secure(&config.listen_client_urls).chain(secure(&config.listen_client_http_urls));
    for url in for_clients.filter(|_| !client.can_listen()) {
        problems.push(format!(
            "TLS key/cert (--cert-file, --key-file) must be provided for client url {url} with HTTPS scheme"
        ));
    }
    if secure(&config.listen_metrics_urls).next().is_some() && !client.can_listen() {
        problems.push(
            "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url"
                .to_owned(),
        );
    }
    for url in secure(&config.listen_peer_urls).filter(|_| !peer.can_listen()) {
        problems.push(format!(
            "cannot listen on TLS for {url}: KeyFile and CertFile are not presented \
             (--peer-cert-file, --peer-key-file)"
        ));
    }
    if config.serves_clients_over_tls() {
        problems.extend(client.problems("--"));
    }
    problems.extend(peer.problems("--peer-"));
    let creates_certificate = peer.auto_tls && !peer.has_certificate();
    if creates_certificate && !peer.trusted_ca_file.is_empty() && config.serves_peers_over_tls() {
        problems.push(
            "--peer-auto-tls and --peer-trusted-ca-file are mutually exclusive: the members create \
             their certificates themselves, so no CA has issued them"
                .to_owned(),
        );
    }
    if config.tls_min_version > config.tls_max_version {
        problems.push("min version (TLS1.3) is greater than max version (TLS1.2)".to_owned());
    }
    if config.tls_min_version == TlsVersion::V1_3 && !config.cipher_suites.is_empty() {
        problems.push("cipher suites cannot be configured when only TLS1.3 is enabled".to_owned());
    }
    problems.extend(super::cipher_suites::problems(&config.cipher_suites, config.tls_max_version));
    problems
}

impl Config {
    pub fn serves_peers_over_tls(&self) -> bool {
        secure(&self.listen_peer_urls).next().is_some()
    }

    /// Whether any client URL or metrics URL uses TLS.
    pub fn serves_clients_over_tls(&self) -> bool {
        [&self.listen_client_urls, &self.listen_client_http_urls, &self.listen_metrics_urls]
            .into_iter()
            .any(|urls| secure(urls).next().is_some())
    }

    /// Whether the `peer_tls` files must be loaded. Even a member that listens without TLS may need them to dial peers.
    pub fn uses_peer_tls(&self) -> bool {
        self.serves_peers_over_tls() || self.peer_tls.can_listen()
    }

    /// Returns `peer_tls` and `client_tls`, each only if the member uses it and so must load its files.
    pub fn used_tls(&self) -> impl Iterator<Item = &TlsOptions> {
        let peer = self.uses_peer_tls().then_some(&self.peer_tls);
        let client = self.serves_clients_over_tls().then_some(&self.client_tls);
        peer.into_iter().chain(client)
    }

    /// Warns about each URL that is less protected than the TLS settings suggest.
    pub fn tls_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (prefix, options, urls) in [
            ("--", &self.client_tls, &self.listen_client_urls),
            ("--", &self.client_tls, &self.listen_client_http_urls),
            ("--peer-", &self.peer_tls, &self.listen_peer_urls),
        ] {
            if options.client_cert_auth
                && options.has_certificate()
                && options.trusted_ca_file.is_empty()
            {
                warnings.extend(secure(urls).map(|url| {
                    format!("{url} accepts certificates from every CA of the operating system; set {prefix}trusted-ca-file")
                }));
            }
            for url in plain(urls) {
                if options.has_certificate() {
                    warnings.push(format!(
                        "{url} is served without TLS, although {prefix}cert-file is set"
                    ));
                }
                if options.client_cert_auth {
                    warnings.push(format!(
                        "{url} is open to clients without a certificate, although {prefix}client-cert-auth is set"
                    ));
                }
            }
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn urls(url: &str) -> Vec<String> {
        vec![url.to_owned()]
    }

    #[test]
    fn secure_urls_need_a_certificate() {
        // Client, metrics and peer URLs use `https` without a certificate. Each gets etcd's error (F59, F60, F68, H12).
        let mut config = Config {
            listen_client_urls: urls("https://127.0.0.1:1"),
            listen_metrics_urls: urls("https://127.0.0.1:2"),
            listen_peer_urls: urls("https://127.0.0.1:3"),
            ..Config::default()
        };
        let problems = config.validate().expect_err("there is no certificate");
        let starts = [
            "TLS key/cert (--cert-file, --key-file) must be provided for client url https://127.0.0.1:1",
            "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url",
            "cannot listen on TLS for https://127.0.0.1:3: KeyFile and CertFile are not presented",
        ];
        assert_eq!(problems.len(), starts.len(), "{problems:?}");
        for (problem, start) in problems.iter().zip(starts) {
            assert!(problem.starts_with(start), "{problem}");
        }
        config.client_tls.auto_tls = true;
        config.peer_tls.cert_file = "peer.crt".to_owned();
        let problems = config.validate().expect_err("there is no key");
        let expected =
            "--peer-cert-file and --peer-key-file must be given together [key: , cert: peer.crt]";
        assert_eq!(problems, [expected]);
        config.peer_tls.key_file = "peer.key".to_owned();
        assert_eq!(config.validate(), Ok(()));
    }

    #[test]
    fn auto_tls_does_not_replace_a_trusted_ca() {
        let mut config = Config {
            listen_client_urls: urls("https://127.0.0.1:1"),
            listen_peer_urls: urls("https://127.0.0.1:2"),
            ..Config::default()
        };
        (config.client_tls.auto_tls, config.peer_tls.auto_tls) = (true, true);
        assert_eq!(config.validate(), Ok(()));
        config.client_tls.client_cert_auth = true;
        let problems = config.validate().expect_err("there is no CA for clients");
        let expected =
            "--client-cert-auth needs --trusted-ca-file, the CA of the certificates".to_owned();
        assert_eq!(problems, [expected]);
        config.client_tls.trusted_ca_file = "ca.crt".to_owned();
        assert_eq!(config.validate(), Ok(()));

        config.peer_tls.trusted_ca_file = "ca.crt".to_owned();
        let problems = config.validate().expect_err("the CA has not issued the certificates");
        let start = "--peer-auto-tls and --peer-trusted-ca-file are mutually exclusive";
        assert!(problems.len() == 1 && problems[0].starts_with(start), "{problems:?}");
        config.peer_tls.cert_file = "peer.crt".to_owned();
        config.peer_tls.key_file = "peer.key".to_owned();
        assert_eq!(config.validate(), Ok(()), "with a certificate, --peer-auto-tls has no effect");
    }

    #[test]
    fn versions_and_suites_must_fit_together() {
        // Contradictory TLS versions and cipher suites are refused with etcd's errors (F80 to F82).
        let mut config = Config { tls_min_version: TlsVersion::V1_3, ..Config::default() };
        config.tls_max_version = TlsVersion::V1_2;
        let problems = config.validate().expect_err("the minimum exceeds the maximum");
        assert_eq!(problems, ["min version (TLS1.3) is greater than max version (TLS1.2)"]);
        config.tls_max_version = TlsVersion::V1_3;
        config.cipher_suites = vec!["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256".to_owned()];
        let problems = config.validate().expect_err("the suite is for TLS 1.2");
        assert_eq!(problems, ["cipher suites cannot be configured when only TLS1.3 is enabled"]);
        config.tls_min_version = TlsVersion::V1_2;
        assert_eq!(config.validate(), Ok(()));
        config.cipher_suites.push("TLS_NO_SUCH".to_owned());
        let problems = config.validate().expect_err("there is no such suite");
        assert!(
            problems[0].starts_with("unexpected TLS cipher suite \"TLS_NO_SUCH\""),
            "{problems:?}"
        );
    }

    #[test]
    fn plain_urls_with_a_certificate_cause_warnings() {
        let mut config = Config::default();
        assert!(config.tls_warnings().is_empty());
        config.client_tls.cert_file = "a.crt".to_owned();
        config.client_tls.client_cert_auth = true;
        assert_eq!(config.tls_warnings().len(), 2);
    }
}
