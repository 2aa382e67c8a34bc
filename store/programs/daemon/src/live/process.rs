//! Controls etcd's process through a pidfd, which never refers to a later process with the same number.

use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use tokio::net::unix::pipe::Receiver;

/// Each duplicate of a connection needs a file descriptor.
const CONNECTIONS_MAX: usize = 4096;

#[derive(Debug)]
pub(super) struct Process {
    id: i32,
    handle: OwnedFd,
    was_killed: AtomicBool,
}

impl Process {
    pub(super) fn open(pid: &str) -> io::Result<Self> {
        let id = pid.parse().map_err(io::Error::other)?;
        Ok(Self { id, handle: pidfd::open(id)?, was_killed: false.into() })
    }

    pub(super) fn id(&self) -> i32 {
        self.id
    }

    pub(super) fn is_running(&self) -> bool {
        // A zombie has no program.
        fs::read_link(format!("/proc/{}/exe", self.id)).is_ok()
    }

    pub(super) fn was_killed(&self) -> bool {
        self.was_killed.load(Ordering::Relaxed)
    }

    /// Duplicates the listening TCP sockets. They then queue new connections even after the process has ended.
    pub(super) fn listeners(&self) -> io::Result<Vec<TcpListener>> {
        let mut listeners = Vec::new();
        for file in self.files()? {
            listeners.extend(pidfd::listener(file?));
        }
        Ok(listeners)
    }

    fn connections(&self) -> Vec<TcpStream> {
        let files = self.files().into_iter().flatten().flatten().map(TcpStream::from);
        files.filter(|it| it.peer_addr().is_ok()).take(CONNECTIONS_MAX).collect()
    }

    /// Duplicates the open files, one after the other.
    fn files(&self) -> io::Result<impl Iterator<Item = io::Result<OwnedFd>>> {
        let duplicate = |file: io::Result<fs::DirEntry>| {
            let number = file?.file_name().to_string_lossy().parse().map_err(io::Error::other)?;
            pidfd::duplicate(&self.handle, number)
        };
        Ok(fs::read_dir(format!("/proc/{}/fd", self.id))?
            .map(duplicate)
            .filter_map(Result::transpose))
    }

    /// Returns when the process has ended. After SIGTERM, etcd would wait seconds for its watch streams.
    pub(super) async fn kill(&self) -> Result<(), String> {
        let killing = async {
            // A pidfd becomes readable like a pipe, and `AsyncFd` would need unsafe code.
            let ended = Receiver::from_owned_fd_unchecked(self.handle.try_clone()?)?;
            let connections = self.connections();
            pidfd::kill(&self.handle)?;
            self.was_killed.store(true, Ordering::Relaxed);
            // The kernel closes sockets only after it has unmapped the database. Until then, clients would go on sending.
            for connection in connections {
                _ = connection.shutdown(Shutdown::Both);
            }
            ended.readable().await
        };
        killing.await.map_err(|error| format!("cannot kill process {}: {error}", self.id))
    }
}

#[cfg(target_os = "linux")]
mod pidfd {
    use rustix::io::Errno;
    use rustix::net::sockopt::socket_acceptconn;
    use rustix::process::{self, Pid, PidfdFlags, PidfdGetfdFlags, Signal};

    use super::{OwnedFd, TcpListener, io};

    pub(super) fn open(id: i32) -> io::Result<OwnedFd> {
        Ok(process::pidfd_open(Pid::from_raw(id).ok_or(Errno::SRCH)?, PidfdFlags::empty())?)
    }

    pub(super) fn kill(handle: &OwnedFd) -> io::Result<()> {
        Ok(process::pidfd_send_signal(handle, Signal::KILL)?)
    }

    pub(super) fn duplicate(handle: &OwnedFd, number: i32) -> io::Result<Option<OwnedFd>> {
        match process::pidfd_getfd(handle, number, PidfdGetfdFlags::empty()) {
            // The process has closed the file since the listing.
            Err(Errno::BADF) => Ok(None),
            file => Ok(Some(file?)),
        }
    }

    pub(super) fn listener(file: OwnedFd) -> Option<TcpListener> {
        let file = TcpListener::from(file);
        (socket_acceptconn(&file) == Ok(true) && file.local_addr().is_ok()).then_some(file)
    }
}

#[cfg(not(target_os = "linux"))]
mod pidfd {
    use super::{OwnedFd, TcpListener, io};

    pub(super) fn open(_: i32) -> io::Result<OwnedFd> {
        Err(io::Error::other("a live takeover needs Linux"))
    }

    pub(super) fn kill(_: &OwnedFd) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn listener(_: OwnedFd) -> Option<TcpListener> {
        None
    }

    pub(super) fn duplicate(_: &OwnedFd, _: i32) -> io::Result<Option<OwnedFd>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
