//! Reserves loopback ports for members.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// Reserves a port with a socket that is bound but does not listen.
///
/// Linux skips a reserved port when another socket binds to port 0. A member can still listen on the reserved port,
/// because the member's socket and this socket both set `SO_REUSEADDR`.
pub(crate) struct Port(TcpSocket);

impl Port {
    pub(crate) fn any() -> Self {
        Self(bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap())
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.0.local_addr().unwrap())
    }

    /// Whether nothing listens on the port.
    pub(crate) fn is_free(&self) -> bool {
        bind(self.0.local_addr().unwrap()).is_ok()
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}
