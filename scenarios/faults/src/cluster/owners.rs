//! Finds the process at the other end of a client's connection.

#![expect(clippy::host_endian_bytes, reason = "netlink uses the host's byte order")]

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

/// The owner of all connections that the kernel does not explain, such as those of a Unix socket.
const UNKNOWN: u32 = 0;
const RECENT_MAX: usize = 8;

/// The latest owners. They probably own the next connection too, which saves the search among all processes.
#[derive(Default)]
pub(super) struct Owners(Vec<u32>);

impl Owners {
    /// Returns the id of the process that has connected from the address `client` to the listener at `server`.
    pub(super) fn find(&mut self, client: &str, server: &str) -> u32 {
        let ends = client.parse().ok().zip(server.parse().ok());
        let Some(inode) = ends.and_then(|(client, server)| inode(client, server)) else {
            return UNKNOWN;
        };
        let socket = format!("socket:[{inode}]");
        let owns = |process: &u32| {
            let mut files = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten();
            files.any(|it| {
                it.and_then(|it| it.path().read_link()).is_ok_and(|it| it == Path::new(&socket))
            })
        };
        if let Some(owner) = self.0.iter().copied().find(owns) {
            return owner;
        }
        // The list is in ascending order, so a parent comes before a child that has inherited the socket.
        let all = fs::read_dir("/proc").into_iter().flatten().flatten();
        let all = all.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let Some(owner) = all.filter(|it| *it != std::process::id()).find(owns) else {
            return UNKNOWN;
        };
        self.0.insert(0, owner);
        self.0.truncate(RECENT_MAX);
        owner
    }
}

/// Asks the kernel for the client's socket, as in sock_diag(7). Reading `/proc/net/tcp` would take milliseconds.
fn inode(client: SocketAddr, server: SocketAddr) -> Option<u32> {
    const SOCK_DIAG_BY_FAMILY: u16 = 20;
    const NLM_F_REQUEST: u16 = 1;
    const IPPROTO_TCP: u8 = 6;
    const REQUEST_BYTES: u32 = 72;
    const INODE_AT: usize = 84;
    let from = client.ip().to_canonical();
    let to = if server.ip().is_unspecified() { from } else { server.ip().to_canonical() };
    let family = if from.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let octets = |address| match address {
        IpAddr::V4(it) => (u128::from(it.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(it) => it.octets(),
    };
    let (sequence_and_sender, any_state, any_interface, no_cookie) =
        ([0; 8], [0xff; 4], [0; 4], [0xff; 8]);
    let request: [&[u8]; _] = [
        &REQUEST_BYTES.to_ne_bytes(),
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence_and_sender,
        &[family.as_raw() as u8, IPPROTO_TCP, 0, 0],
        &any_state,
        &client.port().to_be_bytes(),
        &server.port().to_be_bytes(),
        &octets(from),
        &octets(to),
        &any_interface,
        &no_cookie,
    ];
    let (kind, protocol) = (SocketType::DGRAM, Some(netlink::SOCK_DIAG));
    let kernel =
        rustix::net::socket_with(AddressFamily::NETLINK, kind, SocketFlags::CLOEXEC, protocol)
            .ok()?;
    rustix::net::send(&kernel, &request.concat(), SendFlags::empty()).ok()?;
    let mut reply = [0; INODE_AT + 4];
    rustix::net::recv(&kernel, &mut reply, RecvFlags::DONTWAIT).ok()?;
    let inode = u32::from_ne_bytes(*reply.last_chunk()?);
    (reply[4..6] == SOCK_DIAG_BY_FAMILY.to_ne_bytes() && inode != 0).then_some(inode)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::OwnedFd;
    use std::process::Command;

    use super::*;

    #[test]
    fn a_connection_belongs_to_the_process_that_holds_it() {
        let (listener, mut owners) = (TcpListener::bind("127.0.0.1:0").unwrap(), Owners::default());
        let server = listener.local_addr().unwrap();
        let children = [(); 2].map(|()| {
            let stream = TcpStream::connect(server).unwrap();
            let client = stream.local_addr().unwrap().to_string();
            (client, Command::new("cat").stdin(OwnedFd::from(stream)).spawn().unwrap())
        });
        let unspecified = format!("0.0.0.0:{}", server.port());
        for (client, child) in &children {
            assert_eq!(owners.find(client, &server.to_string()), child.id());
            assert_eq!(owners.find(client, &unspecified), child.id());
        }
        for (client, mut child) in children {
            child.kill().and_then(|()| child.wait()).unwrap();
            assert_eq!(owners.find(&client, &server.to_string()), UNKNOWN);
        }
    }
}
