//! The server program under test.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use jepsen_like::workload::Version;
use launcher::MemberFlags;

use super::wall_clock;

/// A program with etcd's flags, and the extra flags for every member.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    binary: PathBuf,
    flags: Vec<String>,
    version: String,
    /// Whether the program is written in Go, like etcd and its forks.
    is_go: bool,
}

impl Server {
    /// Finds the program and asks for its version.
    pub(crate) fn find(binary: &Path, flags: &[String]) -> io::Result<Self> {
        let named = |error: io::Error| {
            io::Error::new(error.kind(), format!("server {}: {error}", binary.display()))
        };
        // Make the path absolute, so that it does not depend on the member's working directory.
        let binary = binary.canonicalize().map_err(named)?;
        let output = Command::new(&binary).arg("--version").stdin(Stdio::null()).output();
        let output = output.map_err(named)?;
        let text = String::from_utf8_lossy(&output.stdout);
        let version = text.lines().find_map(|line| line.strip_prefix("etcd Version: "));
        let Some(version) = version else {
            let message = "`--version` does not print a line `etcd Version: ...`";
            return Err(named(io::Error::new(io::ErrorKind::InvalidData, message)));
        };
        let is_go = text.lines().any(|line| line.starts_with("Go Version: "));
        Ok(Self { version: version.trim().to_owned(), binary, flags: flags.to_vec(), is_go })
    }

    pub(crate) fn binary(&self) -> &Path {
        &self.binary
    }

    pub(crate) fn flags(&self) -> &[String] {
        &self.flags
    }

    /// The program's name and version, for reports.
    pub(crate) fn title(&self) -> String {
        let Self { binary, version, .. } = self;
        match self.etcd_release() {
            Some(release) => format!("etcd {release}"),
            None => {
                let name = binary.file_name().unwrap_or_default().to_string_lossy();
                format!("{name} with the API of etcd {version}")
            }
        }
    }

    /// The release of the program, if it is etcd itself.
    pub(crate) fn etcd_release(&self) -> Option<&str> {
        self.is_go.then_some(&self.version)
    }

    pub(crate) fn etcd_version(&self) -> Option<Version> {
        Version::parse(self.etcd_release()?)
    }

    /// The library that steps the program's wall clock, or the reason why the clock cannot be stepped.
    pub(crate) fn clock_library(&self) -> Result<PathBuf, String> {
        if self.is_go {
            return Err(
                "Go programs read the clock without libc, so libfaketime has no effect".to_owned()
            );
        }
        wall_clock::library_for(&self.binary)
    }

    pub(super) fn command(&self, member: &MemberFlags, initial_cluster: &str) -> Vec<String> {
        let start = vec![self.binary.display().to_string(), initial_cluster.to_owned()];
        [start, member.server(), self.flags.clone()].concat()
    }
}
