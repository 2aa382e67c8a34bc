//! Reports the state of a service of type `notify` to systemd.
//!
//! The crate `sd-notify` is not used, because it does not support abstract sockets, which service
//! managers use in containers.

use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};

pub(crate) const READY: &str = "READY=1";
pub(crate) const STOPPING: &str = "STOPPING=1";

/// Does nothing if systemd did not ask for notifications.
pub(crate) fn notify(state: &str) {
    let socket = std::env::var("NOTIFY_SOCKET").unwrap_or_default();
    let send = || UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address(&socket)?);
    if !socket.is_empty()
        && let Err(error) = send()
    {
        tracing::warn!(socket, %error, "cannot notify systemd");
    }
}

fn address(socket: &str) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.strip_prefix('@') {
        use std::os::linux::net::SocketAddrExt as _;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}
