//! TLS versions and cipher suites.

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::{ProtocolVersion, SupportedCipherSuite, SupportedProtocolVersion, version};

use super::{Config, TlsVersion};

/// Suites that Go knows and detcd never offers, because they are weak.
const WEAK: [&str; 16] = [
    "TLS_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
];

/// Go's name of a suite, and whether it belongs to TLS 1.3.
fn describe(suite: &SupportedCipherSuite) -> (String, bool) {
    let name = format!("{:?}", suite.suite());
    let is_new = suite.version().version == ProtocolVersion::TLSv1_3;
    (name.replace("TLS13_", "TLS_"), is_new)
}

fn suites() -> impl Iterator<Item = (String, bool)> {
    aws_lc_rs::ALL_CIPHER_SUITES.iter().map(describe)
}

/// Whether `given` names `suite`. Like Go, also accepts the legacy `CHACHA20_POLY1305` names without `_SHA256`.
fn means(given: &str, suite: &str) -> bool {
    given == suite
        || (given.ends_with("_CHACHA20_POLY1305") && suite.strip_suffix("_SHA256") == Some(given))
}

/// Validates `--cipher-suites` and returns one error message per problem.
pub(super) fn problems(given: &[String], highest: TlsVersion) -> Vec<String> {
    let is_known =
        |given: &str| WEAK.contains(&given) || suites().any(|(suite, _)| means(given, &suite));
    let unknown = given.iter().filter(|given| !is_known(given));
    let mut problems: Vec<String> =
        unknown.map(|given| format!("unexpected TLS cipher suite {given:?}")).collect();
    let is_possible =
        |(suite, is_new): &(String, bool)| !is_new && given.iter().any(|given| means(given, suite));
    if problems.is_empty()
        && !given.is_empty()
        && highest == TlsVersion::V1_2
        && !suites().any(|suite| is_possible(&suite))
    {
        let possible: Vec<String> =
            suites().filter(|(_, is_new)| !is_new).map(|(suite, _)| suite).collect();
        problems.push(format!(
            "--cipher-suites contains only weak suites, which are never used; the supported suites are {}",
            possible.join(", ")
        ));
    }
    problems
}

/// A provider restricted to `--cipher-suites`. As in Go, TLS 1.3 suites are always enabled.
pub fn provider(config: &Config) -> CryptoProvider {
    let mut provider = aws_lc_rs::default_provider();
    if !config.cipher_suites.is_empty() {
        provider.cipher_suites.retain(|suite| {
            let (name, is_new) = describe(suite);
            is_new || config.cipher_suites.iter().any(|given| means(given, &name))
        });
    }
    provider
}

pub fn versions(config: &Config) -> Vec<&'static SupportedProtocolVersion> {
    let range = config.tls_min_version..=config.tls_max_version;
    let all = [(TlsVersion::V1_3, &version::TLS13), (TlsVersion::V1_2, &version::TLS12)];
    all.into_iter()
        .filter(|(version, _)| range.contains(version))
        .map(|(_, version)| version)
        .collect()
}
