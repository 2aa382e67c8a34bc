//! Passes the name of a server through rustls to the verifier.
//!
//! rustls refuses some host names that Go accepts, such as Docker Swarm's `etcd.1`. Such a name gets a suffix from a
//! reserved domain, which the verifier removes again.

use std::io;

use rustls::pki_types::ServerName;

const SUFFIX: &str = "_.invalid";

/// The name to connect with if the certificate must be valid for `host`. It works only with this module's verifiers.
pub fn server_name(host: &str) -> io::Result<ServerName<'static>> {
    ServerName::try_from(host.to_owned())
        .or_else(|_| ServerName::try_from(format!("{host}{SUFFIX}")))
        .map_err(|_| io::Error::other(format!("{host:?} cannot be the name in a certificate")))
}

pub(super) fn host(name: &ServerName<'_>) -> String {
    let name = name.to_str();
    name.strip_suffix(SUFFIX).unwrap_or(&name).to_owned()
}
