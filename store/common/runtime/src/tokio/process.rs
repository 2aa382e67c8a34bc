//! Reads the start time and the resource usage of this process from Linux's `/proc`.

use std::fs::{read_dir, read_to_string};
use std::time::Duration;

use rustix::process::{Resource, getrlimit};

use crate::Process;

/// `USER_HZ`, the unit of times in `/proc`. It is the same on all common architectures.
const TICKS_PER_SECOND: u64 = 100;

/// `None` on systems without `/proc`.
pub(super) fn read() -> Option<Process> {
    let command = std::env::args_os().map(|argument| argument.to_string_lossy().into_owned());
    let open_files = read_dir("/proc/self/fd").ok()?.count();
    let process = Process {
        command: command.collect(),
        open_files: u64::try_from(open_files).ok()?,
        open_files_max: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
        ..Process::default()
    };
    parse(
        process,
        &read_to_string("/proc/self/stat").ok()?,
        &read_to_string("/proc/self/status").ok()?,
        &read_to_string("/proc/stat").ok()?,
    )
}

/// Adds times and sizes from `/proc/self/stat`, `/proc/self/status` and `/proc/stat`.
fn parse(process: Process, stat: &str, status: &str, system: &str) -> Option<Process> {
    // The second field is the program's name in parentheses. The name may contain spaces and parentheses itself.
    let (_, fields) = stat.rsplit_once(')')?;
    let ticks = |number: usize| -> Option<u64> {
        fields.split_ascii_whitespace().nth(number - 3)?.parse().ok()
    };
    let time = |ticks: u64| Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND);
    let booted_at = value(system, "btime ")?;
    Some(Process {
        cpu_time: time(ticks(14)? + ticks(15)?),
        started_at: Duration::from_secs(booted_at) + time(ticks(22)?),
        virtual_bytes: value(status, "VmSize:")? * 1024,
        resident_bytes: value(status, "VmRSS:")? * 1024,
        ..process
    })
}

/// The number in the line that begins with `name`.
pub(super) fn value(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_ascii_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_sizes_come_from_the_right_fields() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4 1 0 0 0 150 50 9 9 20 0 4 0 1000 8 9";
        let status = "Name:\ta) b\nVmSize:\t    2048 kB\nVmRSS:\t  1024 kB\n";
        let process = parse(Process::default(), stat, status, "cpu 1 2\nbtime 5000\n").unwrap();
        assert_eq!(process.cpu_time, Duration::from_secs(2));
        assert_eq!(process.started_at, Duration::from_secs(5010));
        assert_eq!((process.virtual_bytes, process.resident_bytes), (2 << 20, 1 << 20));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn the_resource_usage_of_this_process_is_readable() {
        let process = read().unwrap();
        assert!(process.resident_bytes > 0 && process.open_files <= process.open_files_max);
    }
}
