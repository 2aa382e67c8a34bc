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

pub(super) fn install_certificates(host: &Host) {
    host.disk().put_outside(AUTHORITY, include_bytes!("../../certificates/authority.crt"));
    host.disk().put_outside(CERTIFICATE, include_bytes!("../../certificates/member.crt"));
    host.disk().put_outside(KEY, include_bytes!("../../certificates/member.key"));
}

/// Enables TLS. Only peers must present certificates, because the common name in a client's certificate would
/// authenticate the client as a user.
pub(super) fn secure(member: Config) -> Config {
    let (cert_file, key_file) = (CERTIFICATE.to_owned(), KEY.to_owned());
    let client_tls = TlsOptions { cert_file, key_file, ..TlsOptions::default() };
    let trusted_ca_file = AUTHORITY.to_owned();
    let peer_tls = TlsOptions { trusted_ca_file, client_cert_auth: true, ..client_tls.clone() };
    Config { client_tls, peer_tls, ..member }
}

/// The network of a client that verifies the members' certificates.
pub(super) struct SecureNetwork(Dialer);

impl SecureNetwork {
    pub(super) fn of(host: &Host) -> Self {
        let options = TlsOptions { trusted_ca_file: AUTHORITY.to_owned(), ..TlsOptions::default() };
        let disk = Arc::new(host.disk().mount());
        let credentials = Credentials::new(disk, &Config::default(), &options);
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
