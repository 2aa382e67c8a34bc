//! Runs a server process with a single member and a temporary data folder.

use std::fs::{self, File};
use std::io;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

/// Both servers advertise this peer URL, because member and cluster ids derive from it. Nobody
/// connects to this URL.
const PEER_URL: &str = "http://localhost:2380";
const CLIENT_URL: &str = "http://localhost:2379";

/// Dropping this value stops the server and removes its data.
#[derive(Debug)]
pub struct Server {
    child: Child,
    command: Command,
    folder: PathBuf,
    /// The client address as `host:port`.
    pub address: String,
}

impl Server {
    /// Starts `binary` with an empty folder below `folder`. The server may not be ready yet.
    pub fn start(binary: &Path, folder: &Path, flags: &[String]) -> io::Result<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let folder = folder.join(format!("differential-{}-{number}", std::process::id()));
        fs::create_dir_all(&folder)?;
        let [client, peer] = free_ports()?;
        let log = File::create(folder.join("log"))?;
        let mut command = Command::new(binary);
        command
            .arg(format!("--data-dir={}", folder.join("data").display()))
            .arg(format!("--listen-client-urls=http://127.0.0.1:{client}"))
            .arg(format!("--listen-peer-urls=http://127.0.0.1:{peer}"))
            .arg(format!("--advertise-client-urls={CLIENT_URL}"))
            .arg(format!("--initial-advertise-peer-urls={PEER_URL}"))
            .arg(format!("--initial-cluster=default={PEER_URL}"))
            .arg("--log-level=warn")
            .args(flags)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        let child = command.spawn()?;
        Ok(Self { child, command, folder, address: format!("127.0.0.1:{client}") })
    }

    /// Stops the server cleanly and starts it again with its data.
    pub fn restart(&mut self) -> io::Result<()> {
        let process = self.child.id().to_string();
        Command::new("kill").arg(process).stdin(Stdio::null()).status()?;
        self.child.wait()?;
        self.child = self.command.spawn()?;
        Ok(())
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.join("log")).unwrap_or_default()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Errors are ignored, because the process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn free_ports() -> io::Result<[u16; 2]> {
    let held = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
    Ok([held[0].local_addr()?.port(), held[1].local_addr()?.port()])
}
