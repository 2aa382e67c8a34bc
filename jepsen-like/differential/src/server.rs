//! Runs a server process with a single member and a temporary data folder.

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use launcher::{Folder, MemberFlags, Process, Signal, initial_cluster};

/// Both servers advertise this peer URL, because member and cluster ids derive from it. Nobody
/// connects to this URL.
const PEER_URL: &str = "http://localhost:2380";
const CLIENT_URL: &str = "http://localhost:2379";

/// Dropping this value stops the server and removes its data.
#[derive(Debug)]
pub struct Server {
    process: Process,
    command: Command,
    folder: Folder,
    /// The client address as `host:port`.
    pub address: String,
}

impl Server {
    /// Starts `binary` with an empty folder below `folder`. The server may not be ready yet.
    pub fn start(binary: &Path, folder: &Path, flags: &[String]) -> io::Result<Self> {
        let folder = Folder::create(folder, "differential")?;
        let member = MemberFlags {
            advertised_client_url: Some(CLIENT_URL.to_owned()),
            advertised_peer_url: Some(PEER_URL.to_owned()),
            ..MemberFlags::on_free_ports("default", folder.path().join("data"))?
        };
        let (mut command, address) = (Command::new(binary), member.address());
        command.args(member.server()).arg(initial_cluster(&[member])).arg("--log-level=warn");
        let process = Process::spawn_logged(command.args(flags), &folder.path().join("log"))?;
        Ok(Self { process, command, folder, address })
    }

    /// Stops the server cleanly and starts it again with its data.
    pub fn restart(&mut self) -> io::Result<()> {
        self.process.signal(Signal::TERM)?;
        self.process.wait()?;
        self.process = Process::spawn(&mut self.command)?;
        Ok(())
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }
}
