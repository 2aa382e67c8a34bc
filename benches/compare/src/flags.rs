//! The flags of the commands `compare` and `report`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, value_parser};
use serde::{Deserialize, Serialize};

pub(crate) const USUAL_ROUNDS: u64 = 7;
pub(crate) const USUAL_KEYS: u64 = 1_000_000;
pub(crate) const USUAL_VALUE_BYTES: u32 = 256;

#[derive(Parser, Debug, Clone)]
pub struct CompareFlags {
    /// The detcd binary; use a release build. The case "restore" needs detcdutl in the same folder.
    #[arg(long, default_value = "target/release/detcd")]
    pub detcd: PathBuf,
    /// The etcd binary; without it, only detcd is measured. The case "restore" needs etcdutl in the same folder.
    #[arg(long)]
    pub etcd: Option<PathBuf>,
    /// Cases or groups (all, small, production, sweep, large), separated by commas. The command "cases" lists them.
    #[arg(long, value_delimiter = ',', default_value = "all")]
    pub cases: Vec<String>,
    /// Cases or groups to leave out.
    #[arg(long, value_delimiter = ',')]
    pub skip: Vec<String>,
    /// Measurements per case and server, up to 100.
    #[arg(long, default_value_t = USUAL_ROUNDS, value_parser = value_parser!(u64).range(1..=100))]
    pub rounds: u64,
    /// Size of all but the large cases in percent of the usual size, up to 10000.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u64).range(1..=10_000))]
    pub percent: u64,
    /// Operations per second, up to 1000000: replaces the closed loop of the small cases with an open loop.
    #[arg(long, value_parser = value_parser!(u32).range(1..=1_000_000))]
    pub rate: Option<u32>,
    /// Number of keys in the large cases, up to 1000000000.
    #[arg(long, default_value_t = USUAL_KEYS, value_parser = value_parser!(u64).range(1..=1_000_000_000))]
    pub keys: u64,
    /// Length of a value, from 8 to 131072.
    #[arg(long, default_value_t = USUAL_VALUE_BYTES, value_parser = value_parser!(u32).range(8..=131_072))]
    pub value_bytes: u32,
    #[command(flatten)]
    pub variant: Variant,
    /// Seconds after which one measurement is abandoned, up to 86400.
    #[arg(long, default_value_t = 1_800, value_parser = value_parser!(u64).range(1..=86_400))]
    pub time_limit: u64,
    /// Folder for the members' data. The disk affects the results.
    #[arg(long, default_value = "target/benches")]
    pub folder: PathBuf,
    /// Writes OUT.json, OUT.md and OUT.html after every measurement, and replaces existing files.
    #[arg(long, default_value = "target/benches/compare")]
    pub out: PathBuf,
}

#[derive(
    Args, Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize,
)]
pub struct Variant {
    /// Fills the large store with keys and compressible values like those of Kubernetes, in place of random values.
    #[arg(long)]
    pub pods: bool,
    /// Receives the snapshot of the large store without writing it to the disk.
    #[arg(long)]
    pub discard_snapshot: bool,
}

impl Variant {
    pub(crate) const USUAL: Self = Self { pods: false, discard_snapshot: false };
}

impl CompareFlags {
    /// Applies `--percent` to a number of operations, keys or watchers.
    pub(crate) fn scaled(&self, usual: u64) -> u64 {
        (usual * self.percent).div_ceil(100)
    }

    pub(crate) fn scaled_time(&self, usual: Duration) -> Duration {
        usual * self.percent as u32 / 100
    }
}

#[derive(Parser, Debug)]
pub struct ReportFlags {
    /// JSON files of "compare" or "report", oldest first.
    #[arg(required = true)]
    pub files: Vec<PathBuf>,
    /// Writes OUT.json, OUT.md and OUT.html, and replaces existing files.
    #[arg(long, default_value = "target/benches/report")]
    pub out: PathBuf,
}
