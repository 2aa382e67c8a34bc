//! Measures the resource usage of a member, from `/proc` and the member's data folder.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// A log file above this size is emptied after its lines are counted.
const LOG_BYTES_MAX: u64 = 64 << 20;
/// The size of the log excerpt that is saved beside the report.
const COPIED_BYTES: u64 = 8 << 20;
/// How many bytes are read from the end of a log to find its last lines.
const LAST_BYTES: u64 = 64 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Usage {
    /// Anonymous memory in bytes: heap and stacks.
    pub(crate) memory: u64,
    pub(crate) descriptors: u64,
    pub(crate) threads: u64,
    /// Disk space of the data folder in bytes.
    pub(crate) disk: u64,
    /// Log lines since the start of the cluster.
    pub(crate) log_lines: u64,
}

impl Usage {
    /// Measures the usage of a process; `None` if the process has exited.
    pub(super) fn of(process: u32, data: &Path, log_lines: u64) -> Option<Self> {
        let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
        let descriptors = fs::read_dir(format!("/proc/{process}/fd")).ok()?.count();
        Some(Self {
            memory: field(&status, "RssAnon:")? * 1024,
            descriptors: descriptors as u64,
            threads: field(&status, "Threads:")?,
            disk: allocated(data),
            log_lines,
        })
    }
}

/// Parses the numeric field `name` of `/proc/PID/status`.
fn field(status: &str, name: &str) -> Option<u64> {
    let value = status.lines().find_map(|line| line.strip_prefix(name))?;
    value.split_whitespace().next()?.parse().ok()
}

/// The allocated disk space of a folder. Files may disappear during the count.
fn allocated(folder: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(folder) else { return 0 };
    let sizes = entries.flatten().map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => allocated(&entry.path()),
        Ok(metadata) => metadata.blocks() * 512,
        Err(_gone) => 0,
    });
    sizes.sum()
}

/// Counts the lines of a log that a member is still writing.
#[derive(Debug)]
pub(super) struct LogLines {
    log: PathBuf,
    read_to: u64,
    lines: u64,
}

impl LogLines {
    pub(super) fn new(log: &Path) -> Self {
        Self { log: log.to_owned(), read_to: 0, lines: 0 }
    }

    /// Counts the new lines and returns the total. Empties the file if it is too large.
    pub(super) fn count(&mut self) -> u64 {
        if let Ok(mut file) = File::options().read(true).write(true).open(&self.log)
            && file.seek(SeekFrom::Start(self.read_to)).is_ok()
        {
            let mut buffer = [0; 16 << 10];
            while let Ok(length @ 1..) = file.read(&mut buffer) {
                let lines = buffer[..length].iter().filter(|byte| **byte == b'\n').count();
                self.lines += lines as u64;
                self.read_to += length as u64;
            }
            // Truncating is safe: the member writes in append mode, so it continues at the start of the empty file.
            if self.read_to > LOG_BYTES_MAX && file.set_len(0).is_ok() {
                self.read_to = 0;
            }
        }
        self.lines
    }

    /// Copies the last `COPIED_BYTES` of the log to another file.
    pub(super) fn copy_end(&self, to: &Path) -> io::Result<()> {
        io::copy(&mut self.end(COPIED_BYTES)?, &mut File::create(to)?).map(drop)
    }

    /// Opens the log and seeks to its last `bytes` bytes.
    fn end(&self, bytes: u64) -> io::Result<File> {
        let mut file = File::open(&self.log)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(bytes)))?;
        Ok(file)
    }

    pub(super) fn last(&self, lines: usize) -> Vec<String> {
        let Ok(end) = self.end(LAST_BYTES) else { return Vec::new() };
        let all: Vec<String> = BufReader::new(end)
            .split(b'\n')
            .map_while(Result::ok)
            .map(|line| String::from_utf8_lossy(&line).into_owned())
            .collect();
        all[all.len().saturating_sub(lines)..].to_vec()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn the_usage_of_the_current_process_is_nonzero() {
        let usage =
            Usage::of(std::process::id(), &std::env::temp_dir(), 0).expect("this process exists");
        assert!(usage.memory > 0 && usage.descriptors > 0 && usage.threads > 0, "{usage:?}");
    }

    #[test]
    fn lines_are_counted_once() {
        let path = std::env::temp_dir().join(format!("log-lines-{}", std::process::id()));
        let mut log = File::create(&path).expect("the folder is there");
        let mut lines = LogLines::new(&path);
        log.write_all(b"one\ntwo\nthr").expect("the log is writable");
        assert_eq!(lines.count(), 2);
        log.write_all(b"ee\n").expect("the log is writable");
        assert_eq!((lines.count(), lines.count()), (3, 3));
        assert_eq!(lines.last(2), ["two", "three"]);
        fs::remove_file(&path).expect("the file exists");
    }
}
