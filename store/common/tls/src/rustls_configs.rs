//! Builds the rustls configurations from the certificate, key and CA files.

use std::fmt::{self, Display};
use std::marker::PhantomData;
use std::sync::Arc;

use detcd_config::{Config, TlsOptions, cipher_suites};
use detcd_runtime::{Disk, Runtime};
use rustls::client::Resumption;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, GetRandomFailed, SecureRandom};
use rustls::pki_types::UnixTime;
use rustls::server::{NoClientAuth, NoServerSessionStorage};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ConfigBuilder, ServerConfig, WantsVerifier};

use super::checks::Checks;
use super::file::{File, FileError};
use super::identity;
use super::revocation::Revoked;
use super::trust;
use super::verifier::{Verifier, blind_verifier};

/// The paths of the CA bundle on common Linux distributions. If no CA file is set, the member uses the first one that
/// exists, like Go.
const SYSTEM_BUNDLES: [&str; 5] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The TLS files for either client or peer connections, all read at the same time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Files {
    /// The certificate for accepted connections, and its key.
    server: Option<(File, File)>,
    /// The certificate for connections to other members, and its key. If it is `None`, `server` is used.
    client: Option<(File, File)>,
    trusted: Option<File>,
    revoked: Option<File>,
}

impl Files {
    /// Reads the files that `options` names. `dials` is true if they are also used for outgoing connections.
    pub(super) fn read(
        disk: &dyn Disk,
        options: &TlsOptions,
        dials: bool,
    ) -> Result<Self, FileError> {
        let optional = |path: &str| match path {
            "" => Ok(None),
            path => File::read(disk, path).map(Some),
        };
        let pair = |certificate, key| Ok(optional(certificate)?.zip(optional(key)?));
        let trusted = match &*options.trusted_ca_file {
            "" if options.auto_tls || !(dials || options.client_cert_auth) => None,
            "" => SYSTEM_BUNDLES.iter().find_map(|path| File::read(disk, path).ok()),
            path => Some(File::read(disk, path)?),
        };
        Ok(Self {
            server: pair(&options.cert_file, &options.key_file)?,
            client: pair(&options.client_cert_file, &options.client_key_file)?,
            trusted,
            revoked: optional(&options.crl_file)?,
        })
    }

    /// Returns a copy with the revocation list read again. Keeps the old list if the file is unreadable.
    pub(super) fn with_current_list(&self, disk: &dyn Disk, options: &TlsOptions) -> Self {
        let mut files = self.clone();
        if files.revoked.is_some()
            && let Ok(current) = File::read(disk, &options.crl_file)
        {
            files.revoked = Some(current);
        }
        files
    }
}

#[derive(Debug)]
pub(super) struct RustlsConfigs {
    /// The configuration for incoming connections; `None` if the member has no certificate.
    pub(super) server: Option<Arc<ServerConfig>>,
    pub(super) client: Arc<ClientConfig>,
    pub(super) options: TlsOptions,
}

/// Gives rustls the runtime's clock and entropy. Ephemeral key-exchange keys still come from AWS-LC's own generator,
/// which cannot be replaced, but their values do not affect a simulation.
struct FromRuntime<R>(PhantomData<fn() -> R>);

impl<R> fmt::Debug for FromRuntime<R> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("FromRuntime")
    }
}

impl<R: Runtime> TimeProvider for FromRuntime<R> {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(R::wall_clock()))
    }
}

impl<R: Runtime> SecureRandom for FromRuntime<R> {
    fn fill(&self, buffer: &mut [u8]) -> Result<(), GetRandomFailed> {
        for chunk in buffer.chunks_mut(8) {
            chunk.copy_from_slice(&R::random_u64().to_le_bytes()[..chunk.len()]);
        }
        Ok(())
    }
}

fn setting(problem: impl Display) -> FileError {
    FileError { path: "TLS settings".to_owned(), problem: problem.to_string() }
}

/// Builds the server and client configurations. `options` is either the client or the peer TLS options of `config`.
pub(super) fn build<R: Runtime>(
    config: &Config,
    options: &TlsOptions,
    files: &Files,
) -> Result<RustlsConfigs, FileError> {
    let secure_random = &FromRuntime::<R>(PhantomData);
    let provider = Arc::new(CryptoProvider { secure_random, ..cipher_suites::provider(config) });
    let now = R::wall_clock();
    let trusted = match &files.trusted {
        None => Vec::new(),
        Some(file) if options.trusted_ca_file.is_empty() => trust::read_system(file),
        Some(file) => trust::read(file, now)?,
    };
    let identity = |pair: &Option<(File, File)>| -> Result<Option<Arc<CertifiedKey>>, FileError> {
        let Some((certificate, key)) = pair else { return Ok(None) };
        Ok(Some(Arc::new(identity::read((certificate, key), now)?)))
    };
    let own = identity(&files.server)?;
    if options.is_anonymous
        && let Some(name) = own.as_deref().and_then(identity::common_name)
    {
        let problem =
            format!("cert has non empty Common Name ({name}); use a certificate without one");
        return Err(FileError { path: options.cert_file.clone(), problem });
    }
    let presented = identity(&files.client)?.or_else(|| own.clone());
    let checks = Checks {
        revoked: files.revoked.as_ref().map(Revoked::read).transpose()?.unwrap_or_default(),
        common_names: options.allowed_cn.clone(),
        host_names: options.allowed_hostname.clone(),
    };
    let verifier = Arc::new(Verifier::new(trusted, checks));
    let server = own.map(|own| {
        let verifier: Arc<dyn rustls::server::danger::ClientCertVerifier> =
            if options.requires_client_certificate() {
                verifier.clone()
            } else {
                Arc::new(NoClientAuth)
            };
        server::<R>(config, &provider, verifier, own).map_err(setting)
    });
    let verifier = if options.auto_tls { blind_verifier() } else { verifier };
    let client = client::<R>(config, &provider, verifier, presented);
    Ok(RustlsConfigs {
        server: server.transpose()?.map(Arc::new),
        client: Arc::new(client.map_err(setting)?),
        options: options.clone(),
    })
}

/// Builds the configuration for incoming connections. Sessions are never resumed, because a resumed session does not
/// verify the client's certificate again.
fn server<R: Runtime>(
    config: &Config,
    provider: &Arc<CryptoProvider>,
    verifier: Arc<dyn rustls::server::danger::ClientCertVerifier>,
    own: Arc<CertifiedKey>,
) -> Result<ServerConfig, rustls::Error> {
    let clock = Arc::new(FromRuntime::<R>(PhantomData));
    let mut server = ServerConfig::builder_with_details(provider.clone(), clock)
        .with_protocol_versions(&cipher_suites::versions(config))?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
    server.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.send_tls13_tickets = 0;
    Ok(server)
}

fn client<R: Runtime>(
    config: &Config,
    provider: &Arc<CryptoProvider>,
    verifier: Arc<dyn ServerCertVerifier>,
    presented: Option<Arc<CertifiedKey>>,
) -> Result<ClientConfig, rustls::Error> {
    let clock = Arc::new(FromRuntime::<R>(PhantomData));
    let builder = ClientConfig::builder_with_details(provider.clone(), clock)
        .with_protocol_versions(&cipher_suites::versions(config))?;
    let mut client = client_config(builder, verifier, presented);
    client.alpn_protocols = vec![b"h2".to_vec()];
    client.resumption = Resumption::disabled();
    Ok(client)
}

/// Completes the configuration of a member or a tool that dials.
pub fn client_config(
    builder: ConfigBuilder<ClientConfig, WantsVerifier>,
    verifier: Arc<dyn ServerCertVerifier>,
    presented: Option<Arc<CertifiedKey>>,
) -> ClientConfig {
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    match presented {
        None => builder.with_no_client_auth(),
        Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
    }
}
