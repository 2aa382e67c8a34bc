//! Parses the URLs that members listen on and advertise.

use std::fmt;
use std::net::IpAddr;

use detcd_runtime::UNIX_PREFIX;

/// `http://host:port` or `unix://path`. The schemes `https` and `unixs` add TLS.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Url {
    is_secure: bool,
    socket: Socket,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Socket {
    Tcp { host: String, port: u16 },
    Unix { path: String },
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The scheme is unknown or missing.
    #[error("URL scheme must be http, https, unix, or unixs: {0}")]
    Scheme(String),
    #[error("URL lacks the path of the socket: {0}")]
    SocketPath(String),
    #[error("URL address does not have the form \"host:port\": {0}")]
    Address(String),
    #[error("URL must not contain a path: {0}")]
    Path(String),
}

impl Url {
    pub fn parse(text: &str) -> Result<Self, UrlError> {
        let (scheme, rest) = text.trim().split_once(':').unwrap_or_default();
        let scheme: &str = &scheme.to_ascii_lowercase();
        let is_path = scheme.starts_with("unix") && rest.starts_with('/');
        let Some(rest) = rest.strip_prefix("//").or(is_path.then_some(rest)) else {
            return Err(UrlError::Scheme(text.to_owned()));
        };
        let is_secure = match scheme {
            "http" => false,
            "https" => true,
            "unix" | "unixs" if rest.is_empty() => {
                return Err(UrlError::SocketPath(text.to_owned()));
            }
            "unix" | "unixs" => {
                let socket = Socket::Unix { path: rest.to_owned() };
                return Ok(Self { is_secure: scheme == "unixs", socket });
            }
            _ => return Err(UrlError::Scheme(text.to_owned())),
        };
        if rest.contains(['/', '?', '#']) {
            return Err(UrlError::Path(text.to_owned()));
        }
        let bad = || UrlError::Address(text.to_owned());
        let (host, port) = rest.rsplit_once(':').ok_or_else(bad)?;
        let bracketed = host.starts_with('[') && host.ends_with(']');
        if host.is_empty() || (host.contains(':') && !bracketed) || host.contains('@') {
            return Err(bad());
        }
        let port = port.parse().map_err(|_| bad())?;
        Ok(Self { is_secure, socket: Socket::Tcp { host: host.to_owned(), port } })
    }

    /// The address in the form that a [`Network`](detcd_runtime::Network) expects.
    pub fn address(&self) -> String {
        match &self.socket {
            Socket::Tcp { host, port } => format!("{host}:{port}"),
            Socket::Unix { path } => format!("{UNIX_PREFIX}{path}"),
        }
    }

    /// The name that the server's certificate must contain. For a Unix socket, etcd uses the file name up to a colon.
    pub fn host(&self) -> &str {
        match &self.socket {
            Socket::Tcp { host, .. } => host.trim_start_matches('[').trim_end_matches(']'),
            Socket::Unix { path } => {
                let name = path.rsplit('/').next().unwrap_or(path);
                name.split(':').next().unwrap_or(name)
            }
        }
    }

    /// Whether connections use TLS.
    pub fn is_secure(&self) -> bool {
        self.is_secure
    }

    /// Whether the URL leads to the caller's own machine. Looks up no names.
    pub fn is_local(&self) -> bool {
        matches!(self.socket, Socket::Unix { .. })
            || self.host().eq_ignore_ascii_case("localhost")
            || self.host().parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
    }

    /// Whether listening on both URLs needs only one socket. Port 0 asks for a new port each time.
    pub fn shares_socket(&self, other: &Self) -> bool {
        self.socket == other.socket && !matches!(self.socket, Socket::Tcp { port: 0, .. })
    }

    /// Spells an IP address in its usual way.
    pub(super) fn normalized(self) -> Self {
        match self.host().parse() {
            Ok(address) => self.at(address),
            Err(_) => self,
        }
    }

    /// Replaces the host. A Unix socket has none.
    pub(super) fn at(mut self, address: IpAddr) -> Self {
        if let Socket::Tcp { host, .. } = &mut self.socket {
            *host = match address.to_canonical() {
                IpAddr::V4(address) => address.to_string(),
                IpAddr::V6(address) => format!("[{address}]"),
            };
        }
        self
    }

    /// Whether a comparison resolves the host. etcd never resolves `localhost`.
    pub(super) fn needs_lookup(&self) -> bool {
        matches!(&self.socket, Socket::Tcp { host, .. } if host != "localhost" && !host.starts_with('['))
            && self.host().parse::<IpAddr>().is_err()
    }

    /// Whether the URLs are equal, or may be after a lookup.
    pub(super) fn may_resolve_to(&self, other: &Self) -> bool {
        let blank = |url: &Self| url.clone().at(IpAddr::from([0; 4]));
        let is_local = self.host() == "localhost" || other.host() == "localhost";
        let has_name = self.needs_lookup() || other.needs_lookup();
        self == other || (has_name && !is_local && blank(self) == blank(other))
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let secure = if self.is_secure { "s" } else { "" };
        match &self.socket {
            Socket::Tcp { host, port } => write!(f, "http{secure}://{host}:{port}"),
            Socket::Unix { path } => write!(f, "unix{secure}://{path}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_round_trip() {
        for text in [
            "http://localhost:2379",
            "https://127.0.0.1:1",
            "http://[::1]:65535",
            "unix:///run/a",
            "unixs://a:1",
        ] {
            let url = Url::parse(text).expect("a URL");
            assert_eq!(url.to_string(), text);
            assert_eq!(url.is_secure(), text.contains("s://"));
        }
        assert_eq!(Url::parse("https://[::1]:1").expect("a URL").host(), "::1");
    }

    #[test]
    fn go_s_other_spellings_are_accepted() {
        for (text, usual) in [(" HTTPS://a:1\n", "https://a:1"), ("unix:/run/a", "unix:///run/a")] {
            assert_eq!(Url::parse(text).expect("a URL").to_string(), usual);
        }
    }

    #[test]
    fn each_kind_of_invalid_url_has_its_own_error() {
        assert!(matches!(Url::parse("localhost:2379"), Err(UrlError::Scheme(_))));
        assert!(matches!(Url::parse("ftp://a:1"), Err(UrlError::Scheme(_))));
        assert!(matches!(Url::parse("unix://"), Err(UrlError::SocketPath(_))));
        assert!(matches!(Url::parse("http://a:1/x"), Err(UrlError::Path(_))));
        for text in ["http://a", "http://:1", "http://a:b", "http://a:70000", "http://::1:2"] {
            assert!(matches!(Url::parse(text), Err(UrlError::Address(_))), "{text}");
        }
    }
}
