//! Counts the instructions of the store's hot paths under callgrind, and compares them with a baseline.
//!
//! Each path runs in two processes: one only prepares the input, and the other also does the work. The difference of
//! the two counts is the cost of the work. This method needs no function names, so inlining and renaming cannot break
//! the count.

mod callgrind;
mod hot_paths;

use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::fs;
use std::path::Path;
use std::process::Command;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

pub use self::hot_paths::HotPath;
use self::hot_paths::OPERATIONS;
use crate::failure::{Result, ensure, in_file};

const RISE_PERCENT_MAX: u64 = 5;

/// The measurement of each CPU architecture.
type Baseline = BTreeMap<String, Measurement>;

#[derive(Default, Serialize, Deserialize)]
struct Measurement {
    /// The output of `rustc --version`.
    rustc: Option<String>,
    /// Instructions per operation, by hot path.
    #[serde(flatten)]
    counts: BTreeMap<String, u64>,
}

/// Passes one line per hot path to `print`. With `renew`, stores the counts in `file` instead of checking them.
pub fn run(file: &Path, renew: bool, print: &dyn Fn(&str)) -> Result<()> {
    let mut baseline = if renew && !file.exists() { Baseline::new() } else { read(file)? };
    let Measurement { rustc, counts } = baseline.entry(ARCH.into()).or_default();
    let mut problems = Vec::new();
    for path in HotPath::value_variants().iter().filter_map(ValueEnum::to_possible_value) {
        let name = path.get_name();
        let preparation = callgrind::count(&["hot-path", name, "--prepare-only"])?;
        let count = callgrind::count(&["hot-path", name])?.saturating_sub(preparation) / OPERATIONS;
        ensure!(count > 0, "callgrind counted no instructions for {name}");
        let old = counts.insert(name.into(), count);
        let change = old.map_or(String::new(), |old| {
            format!(" (baseline {old}, {:+.1}%)", (count as f64 / old as f64 - 1.0) * 100.0)
        });
        print(&format!("{name:15}{count:>7} instructions per operation{change}\n"));
        problems.extend(problem(count, old).map(|problem| format!("{name} {problem}")));
    }
    if renew {
        *rustc = Some(rustc_version().ok_or("`rustc --version` failed; add rustc to PATH")?);
        return fs::write(file, serde_json::to_string_pretty(&baseline)? + "\n")
            .map_err(in_file(file));
    }
    ensure!(
        problems.is_empty(),
        "{}.\n{}\nTo accept the new counts, run:\n  \
         CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_CODEGEN_UNITS=1 cargo test --workspace --no-run && \
         target/debug/benches instructions --renew",
        problems.join("; "),
        compiler_note(rustc.as_deref(), rustc_version().as_deref())
    );
    Ok(())
}

fn rustc_version() -> Option<String> {
    let output = Command::new("rustc").arg("--version").output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn compiler_note(recorded: Option<&str>, installed: Option<&str>) -> String {
    match recorded.zip(installed) {
        Some((old, new)) if old == new => "The compiler is the same as for the baseline.".into(),
        Some((old, new)) => {
            format!("The compiler differs: the baseline used {old}, this is {new}.")
        }
        None => "The compiler may differ from that of the baseline.".into(),
    }
}

fn read(file: &Path) -> Result<Baseline> {
    let text = fs::read_to_string(file).map_err(in_file(file))?;
    serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(in_file(file))
}

fn problem(count: u64, baseline: Option<u64>) -> Option<String> {
    let Some(baseline) = baseline else { return Some(format!("has no baseline for {ARCH}")) };
    if count * 100 > baseline.saturating_mul(100 + RISE_PERCENT_MAX) {
        return Some(format!("rose by more than {RISE_PERCENT_MAX}%"));
    }
    // A baseline that is far too high would hide later regressions.
    (count < baseline / 4 * 3).then(|| "fell by more than 25%".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_may_rise_by_5_percent_and_fall_by_25_percent() {
        let passes = [749, 750, 1_050, 1_051].map(|count| problem(count, Some(1_000)).is_none());
        assert_eq!(passes, [false, true, true, false]);
        assert!(problem(1_000, None).is_some());
    }
}
