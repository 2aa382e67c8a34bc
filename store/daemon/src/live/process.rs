//! Controls etcd's process through a pidfd, which never refers to a later process with the same number.

use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use tokio::net::unix::pipe::Receiver;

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
        for file in fs::read_dir(format!("/proc/{}/fd", self.id))? {
            let number = file?.file_name().to_string_lossy().parse().map_err(io::Error::other)?;
            listeners.extend(pidfd::listener(&self.handle, number)?);
        }
        Ok(listeners)
    }

    /// Returns when the process has ended. After SIGTERM, etcd would wait seconds for its watch streams.
    pub(super) async fn kill(&self) -> Result<(), String> {
        let killing = async {
            // A pidfd becomes readable like a pipe, and `AsyncFd` would need unsafe code.
            let ended = Receiver::from_owned_fd_unchecked(self.handle.try_clone()?)?;
            pidfd::kill(&self.handle)?;
            self.was_killed.store(true, Ordering::Relaxed);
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

    pub(super) fn listener(handle: &OwnedFd, number: i32) -> io::Result<Option<TcpListener>> {
        let file = match process::pidfd_getfd(handle, number, PidfdGetfdFlags::empty()) {
            // The process has closed the file since the listing.
            Err(Errno::BADF) => return Ok(None),
            file => TcpListener::from(file?),
        };
        Ok((socket_acceptconn(&file) == Ok(true) && file.local_addr().is_ok()).then_some(file))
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

    pub(super) fn listener(_: &OwnedFd, _: i32) -> io::Result<Option<TcpListener>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
