//! Endpoints in the forms that etcd's client accepts.

use std::path::PathBuf;

/// The default port for endpoints without one.
const PORT: u16 = 2379;

/// A server, and how to connect to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Endpoint {
    pub(crate) address: Address,
    pub(crate) security: Security,
    /// The name that the server's certificate must contain.
    pub(crate) server_name: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Address {
    /// `host:port`
    Tcp(String),
    /// The path of a socket.
    Unix(PathBuf),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Security {
    /// The scheme `http://` disables TLS, even if flags specify certificates.
    Plain,
    /// The schemes `https://` and `unixs:` require TLS.
    Tls,
    /// Without a scheme, or with `unix:`, the flags determine whether TLS is used.
    ByFlags,
}

impl Endpoint {
    /// Reads `host:port`, `http://host:port`, `https://host:port`, `unix:path`, `unix://path` or the same with `unixs`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        // etcdctl reads the list as CSV, so quotes from an environment file do no harm.
        let text = text.trim().trim_matches('"');
        for (scheme, security) in [("unix:", Security::ByFlags), ("unixs:", Security::Tls)] {
            if let Some(path) = text.strip_prefix(scheme) {
                return Self::unix(text, path.strip_prefix("//").unwrap_or(path), security);
            }
        }
        let (security, rest) = match text.split_once("://") {
            None => (Security::ByFlags, text),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (Security::Plain, rest),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (Security::Tls, rest),
            Some((scheme, _)) => {
                let known = "use http, https, unix or unixs";
                return Err(format!("{text}: unknown scheme {scheme:?}; {known}"));
            }
        };
        let address = rest.split('/').next().unwrap_or_default();
        if address.is_empty() {
            return Err(format!("{text:?}: the host is missing"));
        }
        let (host, port) = split_port(address);
        let host = if host.is_empty() { "localhost" } else { host };
        let port = port.map_or_else(|| PORT.to_string(), str::to_owned);
        let server_name = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        Ok(Self { address: Address::Tcp(format!("{host}:{port}")), security, server_name })
    }

    fn unix(text: &str, path: &str, security: Security) -> Result<Self, String> {
        let path = PathBuf::from(path);
        let Some(name) = path.file_name() else {
            return Err(format!("{text:?}: the path of the socket is missing"));
        };
        // For `unixs://localhost:1234`, etcd's client expects `localhost` in the certificate.
        let name = name.to_string_lossy();
        let server_name = name.split(':').next().unwrap_or_default().to_owned();
        Ok(Self { address: Address::Unix(path), security, server_name })
    }

    /// `host:port` for the `:authority` header of requests.
    pub(crate) fn authority(&self) -> &str {
        match &self.address {
            Address::Tcp(address) => address,
            Address::Unix(_) => "localhost",
        }
    }
}

/// Splits an address into host and port. An IPv6 address can have a port only if it is in brackets.
fn split_port(address: &str) -> (&str, Option<&str>) {
    match address.rsplit_once(':') {
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, Some(port)),
        _ => (address, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tcp(text: &str) -> (String, Security, String) {
        let endpoint = Endpoint::parse(text).unwrap();
        (endpoint.authority().to_owned(), endpoint.security, endpoint.server_name)
    }

    #[test]
    fn an_endpoint_may_have_a_scheme() {
        let of = |address: &str, security, name: &str| (address.into(), security, name.into());
        assert_eq!(
            tcp("http://localhost:12379/"),
            of("localhost:12379", Security::Plain, "localhost")
        );
        assert_eq!(tcp("127.0.0.1"), of("127.0.0.1:2379", Security::ByFlags, "127.0.0.1"));
        assert_eq!(tcp("https://a:1"), of("a:1", Security::Tls, "a"));
        assert_eq!(tcp(" https://[::1]:2 "), of("[::1]:2", Security::Tls, "::1"));
        assert_eq!(tcp("\"HTTP://:2\""), of("localhost:2", Security::Plain, "localhost"));
        for refused in ["", "http://", "ftp://a", "unix://", "unix:/"] {
            assert!(Endpoint::parse(refused).is_err(), "{refused}");
        }
    }

    #[test]
    fn a_unix_socket_uses_its_file_name_as_server_name() {
        for (text, path, security, name) in [
            ("unix:///run/etcd.sock", "/run/etcd.sock", Security::ByFlags, "etcd.sock"),
            ("unix://localhost:1234", "localhost:1234", Security::ByFlags, "localhost"),
            ("unixs:m0", "m0", Security::Tls, "m0"),
        ] {
            let endpoint = Endpoint::parse(text).unwrap();
            let expected = Endpoint {
                address: Address::Unix(path.into()),
                security,
                server_name: name.into(),
            };
            assert_eq!(endpoint, expected);
        }
    }
}
