//! Reserves loopback ports for members.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// A socket that is bound but does not listen. Linux does not choose its port for a socket that asks for any free port.
/// A member can still listen on the port, because both sockets set `SO_REUSEADDR`.
pub(crate) struct Port(TcpSocket);

impl Port {
    pub(crate) fn any() -> Self {
        Self(bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap())
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.0.local_addr().unwrap())
    }

    /// Whether nothing listens on the port.
    pub(super) fn is_free(&self) -> bool {
        bind(self.0.local_addr().unwrap()).is_ok()
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}
