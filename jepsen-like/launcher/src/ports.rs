//! Chooses ports that stay free while a member is down.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::net::{AddressFamily, SocketType, bind, socket, sockopt};

const FIRST: u16 = 11_000;
/// The kernel's ephemeral ports begin at 32768 by default. So an outgoing connection cannot take the port of a member
/// that is down.
const END: u16 = 31_000;

/// A free port of 127.0.0.1. Calls take turns through the range, whose first port `DETCD_TEST_FIRST_PORT` can set.
pub fn free_port() -> io::Result<u16> {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let first = std::env::var("DETCD_TEST_FIRST_PORT").map_or(Ok(FIRST), |first| first.parse());
    let first = first.ok().filter(|first| (1..END).contains(first));
    let first = first.ok_or_else(|| {
        io::Error::other(format!("DETCD_TEST_FIRST_PORT is not a port below {END}"))
    })?;
    // Programs that run in parallel start at different ports, so they rarely collide.
    let start = std::process::id().wrapping_mul(131);
    let next =
        |_| start.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % u32::from(END - first);
    let free =
        (first..END).map(next).map(|offset| first + offset as u16).find(|port| is_free(*port));
    free.ok_or_else(|| io::Error::other(format!("no port from {first} to {} is free", END - 1)))
}

/// Whether a member could listen on `port`. This check only binds, because a child process could inherit a listening
/// socket between `fork` and `exec`, and keep the port blocked.
pub fn is_free(port: u16) -> bool {
    let bound = socket(AddressFamily::INET, SocketType::STREAM, None).and_then(|socket| {
        fcntl_setfd(&socket, FdFlags::CLOEXEC)?;
        sockopt::set_socket_reuseaddr(&socket, true)?;
        bind(&socket, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, port))
    });
    bound.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_with_a_listener_is_not_free() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("some port is free");
        assert!(!is_free(listener.local_addr().expect("the listener is bound").port()));
    }

    #[test]
    fn no_port_is_given_twice() {
        let ports: Vec<u16> = (0..20).map(|_| free_port().expect("some port is free")).collect();
        let distinct: std::collections::BTreeSet<u16> = ports.iter().copied().collect();
        assert_eq!(distinct.len(), ports.len());
    }
}
