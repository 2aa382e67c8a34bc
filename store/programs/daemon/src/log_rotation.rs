//! Names, compresses and removes rotated log files, as `--log-rotation-config-json` says.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Map, Value};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};

/// The timestamp format in the names of rotated files, as in etcd. Each `0` stands for a digit.
const TIME_FORM: &str = "0000-00-00T00-00-00.000";
const DAY_SECONDS: u64 = 24 * 60 * 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rotation {
    pub(crate) bytes_max: u64,
    age_max: Duration,
    files_max: u64,
    compresses: bool,
}

impl Rotation {
    /// Parses `--log-rotation-config-json`. As in etcd, the case of keys does not matter, unknown
    /// keys are ignored, and 0 means the default.
    pub(crate) fn parse(json: &str) -> Result<Self, String> {
        let fields: Map<String, Value> = serde_json::from_str(json)
            .map_err(|error| format!("improperly formatted log rotation config: {error}"))?;
        let field = |name: &str| {
            fields.iter().find_map(|(key, value)| key.eq_ignore_ascii_case(name).then_some(value))
        };
        let number = |name, default| match field(name).map(Value::as_u64) {
            None | Some(Some(0)) => Ok(default),
            Some(number) => number.ok_or(format!("{name} must be a whole number from 0 on")),
        };
        let compresses = field("compress").map_or(Some(false), Value::as_bool);
        Ok(Self {
            bytes_max: number("maxsize", 100)?.saturating_mul(1 << 20),
            age_max: Duration::from_secs(number("maxage", u64::MAX)?.saturating_mul(DAY_SECONDS)),
            files_max: number("maxbackups", u64::MAX)?,
            compresses: compresses.ok_or("compress must be true or false")?,
        })
    }

    /// For `etcd.log`, returns a path such as `etcd-2026-01-31T12-00-00.000.log`. The time is UTC.
    pub(crate) fn next_path(log: &Path) -> PathBuf {
        let (prefix, suffix) = around_time(log);
        loop {
            let mut time = String::new();
            SystemTime.format_time(&mut Writer::new(&mut time)).expect("a string can be written");
            time.truncate(TIME_FORM.len());
            let path = log.with_file_name(format!("{prefix}{}{suffix}", time.replace(':', "-")));
            if !path.exists() {
                return path;
            }
        }
    }

    pub(crate) fn clean_up(&self, log: &Path) -> io::Result<()> {
        for (newer, path) in (0..).zip(rotated(log)?) {
            let age = fs::metadata(&path)?.modified()?.elapsed().unwrap_or_default();
            if newer >= self.files_max || age > self.age_max {
                fs::remove_file(path)?;
            } else if self.compresses && path.extension().is_none_or(|last| last != "gz") {
                compress(&path)?;
            }
        }
        Ok(())
    }
}

/// The parts of a rotated file's name before and after the time.
fn around_time(log: &Path) -> (String, String) {
    let suffix = log.extension().map(|extension| format!(".{}", extension.display()));
    (format!("{}-", log.file_stem().unwrap_or_default().display()), suffix.unwrap_or_default())
}

/// The rotated files of `log`, newest first.
fn rotated(log: &Path) -> io::Result<Vec<PathBuf>> {
    let (prefix, suffix) = around_time(log);
    let mut paths = Vec::new();
    for entry in fs::read_dir(log.with_file_name("."))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let name = name.strip_suffix(".gz").unwrap_or(&name);
        let time = name.strip_prefix(&prefix).and_then(|rest| rest.strip_suffix(&suffix));
        if time.is_some_and(|time| time.replace(|c: char| c.is_ascii_digit(), "0") == TIME_FORM) {
            paths.push(entry.path());
        }
    }
    paths.sort();
    // An interrupted compression leaves both the original and a partial `.gz` file. List only the original.
    paths.dedup_by(|packed, original| *packed == original.with_added_extension("gz"));
    paths.reverse();
    Ok(paths)
}

fn compress(path: &Path) -> io::Result<()> {
    let mut original = File::open(path)?;
    let packed = File::create(path.with_added_extension("gz"))?;
    packed.set_permissions(original.metadata()?.permissions())?;
    let mut encoder = GzEncoder::new(packed, Compression::default());
    io::copy(&mut original, &mut encoder)?;
    encoder.finish()?.sync_all()?;
    fs::remove_file(path)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::read::GzDecoder;

    use super::*;
    use crate::log_file::LogFile;

    #[test]
    fn rotation_keeps_every_line_and_removes_only_its_own_old_files() {
        let folder = tempfile::tempdir().unwrap();
        let [log, foreign] = ["etcd.log", "etcd-events.log"].map(|name| folder.path().join(name));
        fs::write(&foreign, "").unwrap();
        let tiny = Rotation { bytes_max: 4, ..Rotation::parse("{}").unwrap() };
        let file = LogFile::open(&log, Some(tiny)).unwrap();
        (1..=7).for_each(|line| (&file).write_all(format!("{line}\n").as_bytes()).unwrap());
        let files = std::iter::once(log.clone()).chain(rotated(&log).unwrap());
        let texts: Vec<String> = files.map(|path| fs::read_to_string(path).unwrap()).collect();
        assert_eq!(texts, ["7\n", "5\n6\n", "3\n4\n", "1\n2\n"]);

        let rotation =
            Rotation::parse(r#"{"MaxBackups": 2, "maxage": 1, "compress": true}"#).unwrap();
        let unpack = |path| io::read_to_string(GzDecoder::new(File::open(path).unwrap())).unwrap();
        let kept = || {
            rotation.clean_up(&log).unwrap();
            rotated(&log).unwrap().into_iter().map(unpack).collect::<Vec<_>>()
        };
        assert_eq!(kept(), ["5\n6\n", "3\n4\n"]);
        let oldest = File::open(&rotated(&log).unwrap()[1]).unwrap();
        oldest.set_modified(std::time::UNIX_EPOCH).unwrap();
        assert_eq!(kept(), ["5\n6\n"]);
        assert!(foreign.exists());
    }
}
