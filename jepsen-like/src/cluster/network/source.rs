//! Finds the member that opened a connection: the process that owns the other end of the socket.

use std::fs;
use std::path::Path;

use super::Processes;

/// The member whose process owns the connection between two local ports. `None` if the connection is closed.
pub(super) fn member(processes: &Processes, from_port: u16, to_port: u16) -> Option<usize> {
    let table = fs::read_to_string("/proc/net/tcp").ok()?;
    let socket = format!("socket:[{}]", inode(&table, from_port, to_port)?);
    let processes = processes.lock().unwrap_or_else(std::sync::PoisonError::into_inner).clone();
    processes.into_iter().find(|(_, process)| holds(*process, &socket)).map(|(member, _)| member)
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
        assert_eq!(member(&processes, from, to.port()), None);
        processes.lock().expect("the mutex is not poisoned").insert(3, std::process::id());
        assert_eq!(member(&processes, from, to.port()), Some(3));
    }
}
