//! Tries a member's TLS settings in memory, before the member opens a socket or its data directory.

use std::sync::Arc;

use detcd_config::{Config, TlsOptions, Url};
use detcd_runtime::{Disk, Runtime};
use rustls::{ClientConfig, ClientConnection, Connection, Error, ServerConfig, ServerConnection};

use super::checks::Refusal;
use super::rustls_configs::RustlsConfigs;
use super::{Credentials, FileError, blind_verifier};
use crate::x509::ChainError;

/// Loads all TLS files of a member, and lets the member shake hands with itself. Returns warnings.
///
/// It fails only if the member cannot work. `has_peers` must be true only if the cluster certainly has other members.
/// Then a peer certificate that no member can accept is an error. A certificate that only this member's own settings
/// refuse is a warning, because the other members may trust other CAs and allow other names.
///
/// It reads from `disk` only with [`Disk::read_outside`]. Certificates that `auto_tls` has yet to create are skipped.
pub async fn rehearse<R: Runtime>(
    config: &Config,
    disk: &Arc<dyn Disk>,
    has_peers: bool,
) -> Result<Vec<String>, FileError> {
    let [peers, clients] = [&config.peer_tls, &config.client_tls]
        .map(|options| Credentials::new(disk.clone(), config, options));
    if config.serves_clients_over_tls() {
        as_client(&*clients.current::<R>().await?)?;
    }
    if !config.uses_peer_tls() {
        return Ok(Vec::new());
    }
    let set = peers.current::<R>().await?;
    if !has_peers || !config.serves_peers_over_tls() {
        return Ok(Vec::new());
    }
    let TlsOptions { cert_file, client_cert_file, .. } = &set.options;
    let presented = if client_cert_file.is_empty() { cert_file } else { client_cert_file };
    let mut warnings = Vec::new();
    for (path, role, error) in
        [(cert_file, "server", as_server(config, &set)), (presented, "client", as_client(&set)?)]
    {
        let Some(error) = error else { continue };
        let problem =
            format!("a peer with the same settings refuses this {role} certificate: {error}");
        let problem = FileError { path: path.clone(), problem };
        if is_refused_everywhere(&error) {
            return Err(problem);
        }
        warnings.push(problem.to_string());
    }
    Ok(warnings)
}

/// Returns why the member's server side refuses its client side. Fails if the server side can serve no client at all.
fn as_client(set: &RustlsConfigs) -> Result<Option<Error>, FileError> {
    let Some(server) = &set.server else { return Ok(None) };
    let mut blind = ClientConfig::clone(&set.client);
    blind.dangerous().set_certificate_verifier(blind_verifier());
    match shake_hands(Arc::new(blind), server, "localhost") {
        Err(Failure::Negotiation(error)) => Err(no_handshake(&set.options, &error)),
        Err(Failure::Server(error)) => Ok(Some(error)),
        Ok(()) | Err(Failure::Client(_)) => Ok(None),
    }
}

/// Returns why the member's client side refuses its server side.
fn as_server(config: &Config, set: &RustlsConfigs) -> Option<Error> {
    let mut urls = config.initial_advertise_peer_urls.iter().flat_map(|url| Url::parse(url));
    let url = urls.find(Url::is_secure);
    let host = url.as_ref().map_or("localhost", Url::host);
    match shake_hands(set.client.clone(), set.server.as_ref()?, host) {
        // Without an advertised URL, nothing is known about the expected name.
        Err(Failure::Client(error)) if url.is_some() || is_refused_everywhere(&error) => {
            Some(error)
        }
        _ => None,
    }
}

fn no_handshake(options: &TlsOptions, error: &Error) -> FileError {
    let problem = format!(
        "no handshake is possible with this certificate: {error}; check that --cipher-suites fits its key"
    );
    FileError { path: options.cert_file.clone(), problem }
}

/// Whether neither other settings nor waiting would make a peer accept the certificate.
fn is_refused_everywhere(error: &Error) -> bool {
    let Error::Other(other) = error else { return false };
    matches!(
        other.0.downcast_ref::<Refusal>(),
        Some(
            Refusal::Malformed(_)
                | Refusal::LargeKey
                | Refusal::Chain(
                    ChainError::Expired(..)
                        | ChainError::Usage(..)
                        | ChainError::Unhandled(..)
                        | ChainError::Algorithm(_)
                        | ChainError::IssuerKey(_)
                )
        )
    )
}

pub(super) enum Failure {
    /// The server found no version, cipher suite or signature scheme.
    Negotiation(Error),
    Client(Error),
    Server(Error),
}

pub(super) fn shake_hands(
    client: Arc<ClientConfig>,
    server: &Arc<ServerConfig>,
    host: &str,
) -> Result<(), Failure> {
    let name = super::server_name(host);
    let name = name.map_err(|error| Failure::Client(Error::General(error.to_string())))?;
    let mut client: Connection =
        ClientConnection::new(client, name).map_err(Failure::Client)?.into();
    let mut server: Connection =
        ServerConnection::new(server.clone()).map_err(Failure::Negotiation)?.into();
    deliver(&mut client, &mut server).map_err(Failure::Negotiation)?;
    while client.wants_write() || server.wants_write() {
        deliver(&mut server, &mut client).map_err(Failure::Client)?;
        deliver(&mut client, &mut server).map_err(Failure::Server)?;
    }
    Ok(())
}

fn deliver(from: &mut Connection, to: &mut Connection) -> Result<(), Error> {
    let failed = |error: std::io::Error| Error::General(error.to_string());
    let mut bytes: Vec<u8> = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes).map_err(failed)?;
    }
    let mut rest: &[u8] = &bytes;
    while !rest.is_empty() && to.read_tls(&mut rest).map_err(failed)? > 0 {
        to.process_new_packets()?;
    }
    Ok(())
}
