//! The command line, start time and resource usage of a member's process.

use std::time::Duration;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Process {
    /// Program and arguments.
    pub command: Vec<String>,
    /// When the process started, measured from the Unix epoch.
    pub started_at: Duration,
    /// CPU time used by all threads.
    pub cpu_time: Duration,
    pub resident_bytes: u64,
    pub virtual_bytes: u64,
    pub open_files: u64,
    /// The limit on open file descriptors.
    pub open_files_max: u64,
}
