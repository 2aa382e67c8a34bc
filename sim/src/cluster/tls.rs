//! Certificates for members, and TLS connections for clients.

use std::io;
use std::sync::Arc;

use detcd_node::config::{Config, TlsOptions, Url};
use detcd_node::runtime::{Connection, Listener, Network};
use detcd_node::tls::{Credentials, Dialer};
use futures_util::future::BoxFuture;

use crate::process::Host;
use crate::runtime::SimRuntime;

const AUTHORITY: &str = "/etc/detcd/authority.crt";
const CERTIFICATE: &str = "/etc/detcd/member.crt";
const KEY: &str = "/etc/detcd/member.key";
/// The common name in the certificate.
pub const CERTIFICATE_USER: &str = "simulated member";
/// The certificate is valid for the addresses of this many members.
pub(super) const CERTIFIED_ADDRESSES: usize = 64;

/// The flags with which `detcd grpc-proxy` uses TLS towards clients and members.
pub fn proxy_tls_flags() -> String {
    format!("--cert-file={CERTIFICATE} --key-file={KEY} --cacert={AUTHORITY}")
}

pub(super) fn install_certificates(host: &Host) {
    host.disk().put_outside(AUTHORITY, include_bytes!("../../certificates/authority.crt"));
    host.disk().put_outside(CERTIFICATE, include_bytes!("../../certificates/member.crt"));
    host.disk().put_outside(KEY, include_bytes!("../../certificates/member.key"));
}

/// Enables TLS. Peers must always present certificates.
pub(super) fn secure(member: Config, certifies_clients: bool) -> Config {
    let peer_tls = TlsOptions { client_cert_auth: true, ..mutual() };
    let client_tls = match certifies_clients {
        true => peer_tls.clone(),
        false => TlsOptions { trusted_ca_file: String::new(), ..mutual() },
    };
    Config { client_tls, peer_tls, ..member }
}

fn mutual() -> TlsOptions {
    TlsOptions {
        cert_file: CERTIFICATE.to_owned(),
        key_file: KEY.to_owned(),
        trusted_ca_file: AUTHORITY.to_owned(),
        ..TlsOptions::default()
    }
}

/// The network of a client that verifies the members' certificates. It presents its own if a member asks for it.
pub(super) struct SecureNetwork(Dialer);

impl SecureNetwork {
    pub(super) fn of(host: &Host) -> Self {
        let disk = Arc::new(host.disk().mount());
        let credentials = Credentials::new(disk, &Config::default(), &mutual());
        Self(Dialer::new(Arc::new(host.network()), credentials))
    }
}

impl Network for SecureNetwork {
    fn listen<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Connection>> {
        Box::pin(async move {
            let url = Url::parse(&format!("https://{address}")).map_err(io::Error::other)?;
            self.0.connect::<SimRuntime>(&url).await
        })
    }
}
