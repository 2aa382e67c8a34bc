//! Describes the machine and the binaries of a run.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde::{Deserialize, Serialize};

use crate::failure::{Result, ensure, in_file};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Setup {
    pub machine: String,
    pub detcd: String,
    pub etcd: String,
}

impl Setup {
    pub(crate) fn read(detcd: &Path, etcd: Option<&Path>) -> Result<Self> {
        Ok(Self {
            detcd: binary(detcd).map_err(|error| format!("--detcd: {error}"))?,
            etcd: match etcd {
                Some(path) => binary(path).map_err(|error| format!("--etcd: {error}"))?,
                None => "none".into(),
            },
            machine: machine().map_err(|error| format!("compare needs Linux's /proc: {error}"))?,
        })
    }
}

/// The checksum in the description tells apart two builds that report the same commit.
fn binary(path: &Path) -> Result<String> {
    let checksum = crc32c::crc32c(&fs::read(path).map_err(in_file(path))?);
    let output = Command::new(fs::canonicalize(path)?).arg("--version").output();
    let text = String::from_utf8_lossy(&output.map_err(in_file(path))?.stdout).into_owned();
    ensure!(text.contains("etcd Version"), "{} is neither detcd nor etcd", path.display());
    let (version, commit) = (field(&text, "etcd Version"), field(&text, "Git SHA"));
    // An etcd that was built with plain `go build` prints a sentence in place of its commit.
    let commit = if commit.contains(' ') { "unknown" } else { commit };
    Ok(format!("version {version}, commit {commit}, CRC32C {checksum:08x}"))
}

fn machine() -> Result<String> {
    let memory = fs::read_to_string("/proc/meminfo")?;
    let kib: f64 = field(&memory, "MemTotal").trim_end_matches(" kB").parse()?;
    Ok(format!(
        "{} cores ({}), {:.0} GiB, Linux {}",
        std::thread::available_parallelism()?,
        field(&fs::read_to_string("/proc/cpuinfo")?, "model name"),
        kib / 1024.0 / 1024.0,
        fs::read_to_string("/proc/sys/kernel/osrelease")?.trim(),
    ))
}

/// The value in the first line of the form `name: value`.
fn field<'a>(text: &'a str, name: &str) -> &'a str {
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim().strip_prefix(':'));
    value.map_or("unknown", str::trim)
}
