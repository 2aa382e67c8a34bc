//! Stands in for the program `etcd`, for test suites that start their own servers.
//!
//! The suite's process only holds a connection to `run`. `run` starts the member when the connection opens, and kills
//! it when the connection closes. So all servers of a suite share the faults and the report.

mod file;
mod flags;
mod scripts;
mod servers;
#[path = "../../../../store/programs/daemon/src/settings/yaml.rs"]
#[allow(dead_code, reason = "only the daemon warns about repeated keys")]
mod yaml;

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use detcd_node::stop::Stop;
use detcd_node::version;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;

use self::flags::Flags;
pub(crate) use self::scripts::write_scripts;
pub(crate) use self::servers::Servers;
use crate::Result;
use crate::cli::Etcd;

/// The answer of `run` when the member serves. Any other line is an error.
const READY: &str = "ready\n";

pub(crate) async fn stand_in(Etcd { folder, arguments }: Etcd, interrupt: Stop) -> Result {
    let flags = Flags::read(&arguments, std::env::vars_os())?;
    if flags.has("version") {
        say!("etcd Version: {}\nGit SHA: {}", version::SERVER, detcd_version::COMMIT);
        return Ok(());
    } else if flags.has("help") || flags.has("h") {
        say!(
            "detcd-faults stands in for etcd. It ignores all flags except these:\n{}",
            flags::help()
        );
        return Ok(());
    }
    let socket = Socket::inside(&folder)?;
    let mut run = BufReader::new(UnixStream::connect(socket.path()).await?);
    run.write_all((serde_json::to_string(&flags)? + "\n").as_bytes()).await?;
    let mut answer = String::new();
    run.read_line(&mut answer).await?;
    if answer != READY {
        return Err(format!("cannot stand in for etcd: {}", answer.trim_end()).into());
    }
    // Suites wait for these words of etcd.
    eprintln!("detcd-faults: ready to serve client requests; ignored flags: {:?}", flags.ignored());
    tokio::select! {
        () = interrupt.stopped() => {}
        _ = run.read_line(&mut answer) => {}
    }
    // `run` closes its end when the ports are free.
    _ = run.shutdown().await;
    _ = run.read_line(&mut answer).await;
    Ok(())
}

/// The socket of `run`, in its private folder.
struct Socket {
    folder: File,
    path: PathBuf,
}

impl Socket {
    const NAME: &str = "servers.sock";
    const PATH_BYTES_MAX: usize = 100;

    fn inside(folder: &Path) -> io::Result<Self> {
        Ok(Self { folder: File::open(folder)?, path: folder.join(Self::NAME) })
    }

    fn path(&self) -> PathBuf {
        if self.path.as_os_str().len() <= Self::PATH_BYTES_MAX {
            return self.path.clone();
        }
        format!("/proc/self/fd/{}/{}", self.folder.as_raw_fd(), Self::NAME).into()
    }
}
