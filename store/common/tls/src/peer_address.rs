//! Compares a peer's address with the names in its certificate.

use std::net::{IpAddr, SocketAddr};

use detcd_runtime::{Network, UNIX_PREFIX};

use crate::x509::Certificate;

/// Checks that the peer connects from an address that its certificate covers. As in etcd, the certificate must list the
/// IP address or a DNS name of that address. A certificate without any such names is accepted.
pub(super) async fn check(
    network: &dyn Network,
    certificate: &Certificate,
    address: &str,
) -> Result<(), String> {
    let (names, addresses) =
        (&certificate.extensions.names.dns, &certificate.extensions.names.addresses);
    if (names.is_empty() && addresses.is_empty()) || address.starts_with(UNIX_PREFIX) {
        return Ok(());
    }
    let address: SocketAddr =
        address.parse().map_err(|_| format!("{address:?} is not an address"))?;
    let ip = address.ip().to_canonical();
    if certificate.has_address(ip) || has_name(network, names, ip).await {
        return Ok(());
    }
    Err(format!(
        "tls: the certificate is for {addresses:?} and {names:?}, but the peer has the address {ip}"
    ))
}

async fn has_name(network: &dyn Network, names: &[String], ip: IpAddr) -> bool {
    if names.is_empty() {
        return false;
    }
    // Forward lookups come first. Many networks have no reverse DNS, and a reverse lookup there can exceed the
    // handshake timeout.
    for name in names.iter().filter(|name| !name.starts_with("*.")) {
        let addresses = network.addresses_of(name).await.unwrap_or_default();
        if addresses.iter().any(|address| address.to_canonical() == ip) {
            return true;
        }
    }
    let known = network.names_of(ip).await.unwrap_or_default();
    let matches = |known: &String| {
        let known = known.trim_end_matches('.');
        names.iter().any(|name| match name.strip_prefix('*') {
            Some(suffix) => suffix.starts_with('.') && known.ends_with(suffix),
            None => *name == known,
        })
    };
    known.iter().any(matches)
}

#[cfg(test)]
mod tests {
    use std::io;

    use detcd_runtime::{Connection, Listener};
    use futures_util::future::{BoxFuture, ready};
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    /// A network with two hosts: `n1.peers.example` at 10.0.0.1, and `forward.example` at 10.0.0.4, whose reverse
    /// lookup hangs.
    struct Hosts;

    impl Network for Hosts {
        fn listen<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
            Box::pin(ready(Err(io::ErrorKind::Unsupported.into())))
        }

        fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Connection>> {
            Box::pin(ready(Err(io::ErrorKind::Unsupported.into())))
        }

        fn names_of(&self, address: IpAddr) -> BoxFuture<'_, io::Result<Vec<String>>> {
            assert_ne!(address, IpAddr::from([10, 0, 0, 4]), "this reverse lookup would hang");
            let is_host = address == IpAddr::from([10, 0, 0, 1]);
            let names = if is_host { vec!["n1.peers.example.".to_owned()] } else { Vec::new() };
            Box::pin(ready(Ok(names)))
        }

        fn addresses_of<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
            let addresses = match name {
                "alias.example" => vec![[10, 0, 0, 1].into()],
                "forward.example" => vec![[10, 0, 0, 4].into()],
                _ => Vec::new(),
            };
            Box::pin(ready(Ok(addresses)))
        }
    }

    #[tokio::test]
    async fn f78_the_address_of_a_peer_must_be_in_its_certificate() {
        for (names, address, is_accepted) in [
            (&[][..], "10.9.9.9:1", true),
            (&["10.0.0.1"], "10.0.0.1:1", true),
            (&["10.0.0.1"], "[::ffff:10.0.0.1]:1", true),
            (&["10.0.0.1"], "10.0.0.2:1", false),
            (&["10.0.0.2", "n1.peers.example"], "10.0.0.1:1", true),
            (&["*.peers.example"], "10.0.0.1:1", true),
            (&["*.peers.example"], "10.0.0.2:1", false),
            (&["*.other.example"], "10.0.0.1:1", false),
            (&["alias.example"], "10.0.0.1:1", true),
            (&["alias.example"], "10.0.0.2:1", false),
            (&["*.peers.example", "forward.example"], "10.0.0.4:1", true),
        ] {
            let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            let params = CertificateParams::new(names.clone()).unwrap();
            let made = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
            let certificate = Certificate::parse(made.der()).unwrap();
            let checked = check(&Hosts, &certificate, address).await;
            assert_eq!(checked.is_ok(), is_accepted, "{names:?} {address}: {checked:?}");
        }
    }
}
