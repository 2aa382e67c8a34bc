//! The interface to the network: byte streams between members, and between members and clients.

use std::io;
use std::net::IpAddr;

use ::tokio::io::{AsyncRead, AsyncWrite};
use futures_util::future::{BoxFuture, ready};

/// Marks an address as the path of a Unix socket. All other addresses have the form `host:port`.
pub const UNIX_PREFIX: &str = "unix://";

/// An ordered and reliable byte stream in both directions.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> ByteStream for T {}

pub type Connection = Box<dyn ByteStream>;

/// Opens and accepts connections. An address is `host:port`, or [`UNIX_PREFIX`] followed by a path.
///
/// Fault model: a stream may stall for any time, be reset, or become half-open (one side is gone and the other is not
/// notified). The received bytes are a prefix of the sent bytes. Different connections are not ordered.
pub trait Network: Send + Sync + 'static {
    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>>;
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Connection>>;
    /// Looks up the host names of an IP address (reverse DNS).
    fn names_of(&self, address: IpAddr) -> BoxFuture<'_, io::Result<Vec<String>>> {
        let _ = address;
        Box::pin(ready(Err(io::ErrorKind::Unsupported.into())))
    }
    /// Resolves a host name to its IP addresses.
    fn addresses_of<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
        let _ = name;
        Box::pin(ready(Err(io::ErrorKind::Unsupported.into())))
    }
    /// Maximum number of accepted connections that leaves enough file descriptors for the store's own files.
    fn connections_max(&self) -> usize {
        usize::MAX
    }
}

pub trait Listener: Send + Sync + 'static {
    /// Waits for the next connection and returns it with the client's address.
    fn accept(&self) -> BoxFuture<'_, io::Result<(Connection, String)>>;
    /// The bound address, with the real port if port 0 was requested.
    fn local_address(&self) -> String;
}
