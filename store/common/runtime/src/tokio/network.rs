//! Implements [`Network`] with TCP. The module `unix_socket` handles Unix sockets.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ::tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};
use ::tokio::sync::Semaphore;
use ::tokio::task::spawn_blocking;
use futures_util::future::BoxFuture;
use rustix::net::sockopt;

use super::{descriptors, unix_socket};
use crate::{Connection, Listener, Network, UNIX_PREFIX};

/// Maximum number of established connections that wait to be accepted. Linux lowers it to `net.core.somaxconn`.
const BACKLOG: u32 = i32::MAX.unsigned_abs();
/// Maximum number of concurrent lookups of one name.
const LOOKUPS_MAX: usize = 8;
/// The idle time before the first TCP keep-alive probe, and the interval between probes.
const KEEP_ALIVE: Duration = Duration::from_secs(30);
/// How long sent data may remain unacknowledged before the kernel closes the connection.
#[cfg(target_os = "linux")]
const USER_TIMEOUT: Duration = Duration::from_secs(60);

/// TCP sockets. Nagle's algorithm is off, because HTTP/2 already combines small writes.
#[derive(Debug, Clone, Copy, Default)]
pub struct TcpNetwork;

impl TcpNetwork {
    /// Listens on a TCP address with `SO_REUSEPORT`, so that other processes of the user can do the same.
    pub async fn listen_shared(address: &str) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(BoundTcp { listener: bind(address, Port::Shared).await? }))
    }

    /// Accepts connections on a socket that is already listening.
    pub fn adopt(listener: std::net::TcpListener) -> io::Result<Box<dyn Listener>> {
        listener.set_nonblocking(true)?;
        Ok(Box::new(BoundTcp { listener: TcpListener::from_std(listener)? }))
    }
}

impl Network for TcpNetwork {
    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            if let Some(path) = address.strip_prefix(UNIX_PREFIX) {
                return unix_socket::listen(path).await;
            }
            let listener = bind(address, Port::Exclusive).await?;
            Ok(Box::new(BoundTcp { listener }) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Connection>> {
        Box::pin(async move {
            if let Some(path) = address.strip_prefix(UNIX_PREFIX) {
                return unix_socket::connect(path).await;
            }
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as Connection)
        })
    }

    fn names_of(&self, address: IpAddr) -> BoxFuture<'_, io::Result<Vec<String>>> {
        Box::pin(async move {
            let names = detcd_srv::names_of(address).await.unwrap_or_default();
            if !names.is_empty() {
                return Ok(names);
            }
            // libc may have further sources, such as LDAP.
            let looking = spawn_blocking(move || dns_lookup::lookup_addr(&address)).await;
            Ok(vec![looking.map_err(io::Error::other)??])
        })
    }

    fn addresses_of<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
        Box::pin(async move {
            if let Ok(address) = name.parse() {
                return Ok(vec![address]);
            }
            let (permit, host) = (lookups_of(name).acquire_owned().await, (name.to_owned(), 0));
            let looking = spawn_blocking(move || (host.to_socket_addrs(), permit).0);
            Ok(looking.await.map_err(io::Error::other)??.map(|address| address.ip()).collect())
        })
    }

    fn connections_max(&self) -> usize {
        descriptors::connections_max()
    }
}

/// A lookup holds a blocking thread even after its caller has given up, and the
/// disk needs those threads too.
fn lookups_of(name: &str) -> Arc<Semaphore> {
    static RUNNING: Mutex<BTreeMap<String, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());
    let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    running.retain(|_, lookups| Arc::strong_count(lookups) > 1);
    running.entry(name.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(LOOKUPS_MAX))).clone()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Port {
    Exclusive,
    Shared,
}

/// Binds `address`. If its host name has several IP addresses, chooses the one that etcd would.
///
/// A name such as `localhost` can resolve to several addresses. IPv4 is tried first, regardless of the hosts file, so
/// that IPv4 clients always work. Only `AddrNotAvailable` moves on to the next address. A port in use is an error, so
/// that the server does not end up on an unexpected address.
async fn bind(address: &str, port: Port) -> io::Result<TcpListener> {
    let mut missing =
        io::Error::new(io::ErrorKind::NotFound, "the host name resolves to no address");
    for address in ipv4_first(lookup_host(address).await?) {
        let bound = match bind_every_address(address, port) {
            Ok(Some(listener)) => return Ok(listener),
            // Falls back to a plain bind if the address is not a wildcard, the machine has no IPv6, or the IPv6 port is
            // taken.
            Ok(None) | Err(_) => bind_one(address, port),
        };
        match bound {
            Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => missing = error,
            bound => return bound,
        }
    }
    Err(missing)
}

fn bind_one(address: SocketAddr, port: Port) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(port == Port::Shared)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

fn ipv4_first(addresses: impl Iterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let mut addresses: Vec<SocketAddr> = addresses.collect();
    addresses.sort_by_key(SocketAddr::is_ipv6);
    addresses
}

/// Binds a wildcard address (`0.0.0.0` or `[::]`) as a dual-stack socket, as Go does. Returns `None` for any other
/// address.
fn bind_every_address(address: SocketAddr, port: Port) -> io::Result<Option<TcpListener>> {
    if !address.ip().is_unspecified() {
        return Ok(None);
    }
    let socket = TcpSocket::new_v6()?;
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(port == Port::Shared)?;
    sockopt::set_ipv6_v6only(&socket, false)?;
    socket.bind((Ipv6Addr::UNSPECIFIED, address.port()).into())?;
    socket.listen(BACKLOG).map(Some)
}

/// Enables TCP keep-alive on an accepted connection, so that the kernel detects a dead client within two minutes. An
/// undetected dead client keeps its file descriptor, its watches and its pending Lock requests.
fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, KEEP_ALIVE)?;
    sockopt::set_tcp_keepintvl(stream, KEEP_ALIVE)?;
    #[cfg(target_os = "linux")]
    sockopt::set_tcp_user_timeout(
        stream,
        u32::try_from(USER_TIMEOUT.as_millis()).unwrap_or(u32::MAX),
    )?;
    Ok(())
}

struct BoundTcp {
    listener: TcpListener,
}

impl Listener for BoundTcp {
    fn accept(&self) -> BoxFuture<'_, io::Result<(Connection, String)>> {
        Box::pin(async move {
            let (stream, peer) = self.listener.accept().await?;
            if let Err(error) = prepare(&stream) {
                // The client has already disconnected. The first read will report this.
                tracing::debug!(%error, "failed to set socket options");
            }
            Ok((Box::new(stream) as Connection, peer.to_string()))
        })
    }

    fn local_address(&self) -> String {
        self.listener.local_addr().map(|address| address.to_string()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[::tokio::test]
    async fn hanging_lookups_hold_up_only_their_own_name() {
        let all = lookups_of("localhost").acquire_many_owned(LOOKUPS_MAX as u32).await;
        let mut waiting = TcpNetwork.addresses_of("localhost");
        assert!(::tokio::time::timeout(Duration::from_millis(50), &mut waiting).await.is_err());
        assert!(TcpNetwork.addresses_of("LOCALHOST").await.is_ok());
        drop(all);
        assert!(waiting.await.is_ok());
    }

    #[test]
    fn a_name_is_bound_on_ipv4_first_whatever_the_hosts_file_lists_first() {
        let v6 = SocketAddr::from((Ipv6Addr::LOCALHOST, 2379));
        let v4 = |last| SocketAddr::from(([127, 0, 0, last], 2379));
        assert_eq!(ipv4_first([v6, v4(2), v4(1)].into_iter()), [v4(2), v4(1), v6]);
    }

    #[tokio::test]
    async fn a_name_whose_port_is_taken_is_not_bound_elsewhere() {
        let listener = bind("127.0.0.1:0", Port::Exclusive).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let error = bind(&format!("localhost:{port}"), Port::Exclusive).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn the_backlog_is_the_maximum_of_the_system() {
        let maximum = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
        for address in ["127.0.0.1:0", "0.0.0.0:0"] {
            let listener = bind(address, Port::Exclusive).await.unwrap();
            let filter = format!("sport = :{}", listener.local_addr().unwrap().port());
            let listed = std::process::Command::new("ss").args(["-Hltn", &filter]).output();
            let listed = String::from_utf8(listed.expect("ss is installed").stdout).unwrap();
            assert_eq!(listed.split_whitespace().nth(2), Some(maximum.trim()), "{listed}");
        }
    }

    #[tokio::test]
    async fn the_ipv4_wildcard_address_also_accepts_ipv6() {
        let listener = bind("0.0.0.0:0", Port::Exclusive).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.unwrap();
        let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).await.is_ok();
        let connected = TcpStream::connect((Ipv6Addr::LOCALHOST, port)).await;
        assert_eq!(connected.is_ok(), has_ipv6);
    }

    #[tokio::test]
    async fn a_connection_whose_client_vanished_is_closed_by_the_kernel() {
        let listener = bind("localhost:0", Port::Exclusive).await.unwrap();
        let address = listener.local_addr().unwrap();
        assert_eq!(address.ip(), IpAddr::V4(Ipv4Addr::LOCALHOST));
        let _client = TcpStream::connect(address).await.unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        prepare(&accepted).unwrap();
        assert!(sockopt::socket_keepalive(&accepted).unwrap());
        assert_eq!(sockopt::tcp_keepidle(&accepted).unwrap(), KEEP_ALIVE);
        #[cfg(target_os = "linux")]
        assert_eq!(sockopt::tcp_user_timeout(&accepted).unwrap(), 60_000);
    }
}
