//! TLS towards clients and towards members. It reuses the member's TLS code.

use detcd_config::{Config, TlsOptions};
use detcd_runtime::Runtime;
use detcd_tls::{Acceptor, Credentials, Dialer};

use crate::Environment;
use crate::flags::GrpcProxy;

/// The options for connections to members. `None` if no flag asks for TLS.
pub(crate) fn towards_members(flags: &GrpcProxy) -> Option<TlsOptions> {
    let options = TlsOptions {
        cert_file: flags.cert.clone(),
        key_file: flags.key.clone(),
        trusted_ca_file: flags.cacert.clone(),
        // On a dialer, `auto_tls` disables verification of the server certificate.
        auto_tls: flags.insecure_skip_tls_verify,
        ..TlsOptions::default()
    };
    (options != TlsOptions::default()).then_some(TlsOptions { is_anonymous: true, ..options })
}

/// Builds the dialer for members. If `options` is `None`, `https` endpoints are verified against the system's CAs.
pub(crate) async fn dialer<R: Runtime>(
    environment: &Environment,
    options: Option<TlsOptions>,
) -> Result<Dialer, String> {
    let has_files = options.is_some();
    let config = Config { peer_tls: options.unwrap_or_default(), ..Config::default() };
    let credentials = Credentials::new(environment.disk.clone(), &config, &config.peer_tls);
    if has_files {
        credentials.check::<R>().await.map_err(|error| error.to_string())?;
    }
    Ok(Dialer::new(environment.network.clone(), credentials))
}

/// `None` if clients connect without TLS.
pub(crate) async fn acceptor<R: Runtime>(
    environment: &Environment,
    flags: &GrpcProxy,
) -> Result<Option<Acceptor>, String> {
    let suites = flags.listen_cipher_suites.iter().filter(|suite| !suite.is_empty());
    let config = Config {
        client_tls: TlsOptions {
            cert_file: flags.cert_file.clone(),
            key_file: flags.key_file.clone(),
            trusted_ca_file: flags.trusted_ca_file.clone(),
            crl_file: flags.client_crl_file.clone(),
            ..TlsOptions::default()
        },
        cipher_suites: suites.cloned().collect(),
        tls_min_version: flags.tls_min_version,
        tls_max_version: flags.tls_max_version,
        ..Config::default()
    };
    config.validate().map_err(|problems| problems.join("; "))?;
    if flags.cert_file.is_empty() && !flags.auto_tls {
        return Ok(None);
    }
    let credentials = Credentials::new(environment.disk.clone(), &config, &config.client_tls);
    credentials.check::<R>().await.map_err(|error| error.to_string())?;
    Ok(Some(Acceptor::for_clients(credentials)))
}
