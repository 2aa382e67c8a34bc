//! Chooses ports that stay free while a member is down.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::sync::atomic::{AtomicU16, Ordering};

/// The ports to choose from. They lie below the kernel's ephemeral ports (from 32768 by default),
/// so an outgoing connection cannot take the port of a member that is down.
const RANGE: Range<u16> = 15_000..30_000;

/// A free port that this process has not returned before.
pub(super) fn free() -> io::Result<u16> {
    static TAKEN: AtomicU16 = AtomicU16::new(0);
    let span = RANGE.end - RANGE.start;
    // Derive the first port from the process id, so that tests running in parallel rarely collide.
    let start = u16::try_from(std::process::id() * 97 % u32::from(span)).unwrap_or_default();
    for _ in 0..span {
        let offset = TAKEN.fetch_add(1, Ordering::Relaxed);
        let port = RANGE.start + (start + offset % span) % span;
        if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
            return Ok(port);
        }
    }
    let message = format!("no port from {} to {} is free", RANGE.start, RANGE.end - 1);
    Err(io::Error::new(io::ErrorKind::AddrInUse, message))
}

#[cfg(test)]
mod tests {
    use super::free;

    #[test]
    fn no_port_is_given_twice() {
        let ports: Vec<u16> = (0..20).map(|_| free().expect("some port is free")).collect();
        let distinct: std::collections::BTreeSet<u16> = ports.iter().copied().collect();
        assert_eq!(distinct.len(), ports.len());
    }
}
