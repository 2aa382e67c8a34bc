//! Finds the member that opened a connection: the process that owns the other end of the socket.

use std::fs;
use std::path::Path;

use super::Processes;

/// The last content of `/proc/net/tcp`. Reading it takes many milliseconds, so one read serves all waiting connections.
#[derive(Default)]
pub(super) struct Sockets(String);

impl Sockets {
    /// The member whose process owns the connection between two local ports. `None` if the connection is closed.
    pub(super) fn member(&mut self, processes: &Processes, from: u16, to: u16) -> Option<usize> {
        let processes = processes.lock().unwrap_or_else(std::sync::PoisonError::into_inner).clone();
        let owner = |table: &str| {
            let socket = format!("socket:[{}]", inode(table, from, to)?);
            processes
                .iter()
                .find(|(_, ids)| ids.iter().any(|id| holds(*id, &socket)))
                .map(|(member, _)| *member)
        };
        owner(&self.0).or_else(|| {
            self.0 = fs::read_to_string("/proc/net/tcp").ok()?;
            owner(&self.0)
        })
    }
}

/// The inode of a socket in `/proc/net/tcp`. Its columns are: number, local address, remote address, state, queues,
/// timer, retransmits, user, timeout, inode. Ports are hexadecimal.
fn inode(table: &str, from_port: u16, to_port: u16) -> Option<&str> {
    let (from, to) = (format!(":{from_port:04X}"), format!(":{to_port:04X}"));
    table.lines().skip(1).find_map(|line| {
        let mut columns = line.split_whitespace();
        let (local, remote) = (columns.nth(1)?, columns.next()?);
        (local.ends_with(&from) && remote.ends_with(&to)).then(|| columns.nth(6))?
    })
}

fn holds(process: u32, socket: &str) -> bool {
    let Ok(descriptors) = fs::read_dir(format!("/proc/{process}/fd")) else { return false };
    descriptors.flatten().any(|at| fs::read_link(at.path()).is_ok_and(|to| to == Path::new(socket)))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn the_process_that_connects_is_found() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let to = listener.local_addr().expect("the socket is bound");
        let client = TcpStream::connect(to).expect("the listener accepts connections");
        let from = client.local_addr().expect("the socket is bound").port();
        let processes = Processes::default();
        let mut sockets = Sockets::default();
        assert_eq!(sockets.member(&processes, from, to.port()), None);
        processes.lock().expect("the mutex is not poisoned").insert(3, vec![std::process::id()]);
        assert_eq!(sockets.member(&processes, from, to.port()), Some(3));
    }
}
