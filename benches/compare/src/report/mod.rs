//! Writes the results of one or more runs as JSON, Markdown and HTML.

mod html;
mod markdown;
mod ratios;
mod summary;
#[cfg(test)]
mod tests;

use std::fs;
use std::path::Path;

use self::ratios::{COLUMNS, rows};
use self::summary::{Summary, title};
use crate::cases::Case;
use crate::failure::{Result, ensure, in_file};
use crate::flags::ReportFlags;
use crate::results::{Measured, Run};

const FILE_BYTES_MAX: u64 = 256 << 20;

/// Writes one report of all runs in the given files, and returns a short summary for the terminal.
pub(super) fn combine(flags: &ReportFlags) -> Result<String> {
    let mut runs: Vec<Run> = Vec::new();
    for path in &flags.files {
        for run in read(path).map_err(in_file(path))? {
            runs.retain(|earlier| earlier.started != run.started);
            runs.push(run);
        }
    }
    write(&runs, &flags.out)
}

fn read(path: &Path) -> Result<Vec<Run>> {
    let metadata = fs::metadata(path)?;
    ensure!(
        metadata.is_file() && metadata.len() <= FILE_BYTES_MAX,
        "not a file of at most 256 MiB"
    );
    serde_json::from_str(fs::read_to_string(path)?.trim_start_matches('\u{feff}')).map_err(
        |error| printable(&format!("not the UTF-8 JSON of \"benches compare\": {error}")).into(),
    )
}

/// Writes the three files, and returns a short summary for the terminal.
pub(super) fn write(runs: &[Run], out: &Path) -> Result<String> {
    let summary = Summary::new(runs)?;
    if let Some(folder) = out.parent() {
        fs::create_dir_all(folder).map_err(in_file(folder))?;
    }
    for (extension, text) in [
        ("json", serde_json::to_string_pretty(runs)? + "\n"),
        ("md", markdown::page(&summary)),
        ("html", html::page(&summary)),
    ] {
        // Renaming is atomic, so a killed run never leaves a half-written file.
        let path = out.with_added_extension(extension);
        let temporary = path.with_added_extension("tmp");
        let written = fs::write(&temporary, text).and_then(|()| fs::rename(&temporary, &path));
        written.map_err(in_file(&path))?;
    }
    Ok(format!("{}\nWrote {}.json, .md and .html\n", summary.headline(), out.display()))
}

/// All metrics of one case as a table for the terminal.
pub(super) fn case_text(case: &Case, measured: &Measured) -> String {
    let heading = format!("{}: {}", case.name, title(case, measured));
    if let Some(reason) = &measured.rejected {
        return format!("{heading}\n  rejected: {}\n\n", printable(reason));
    }
    let line = |[metric, detcd, etcd, ratio, spread, target, result]: [String; 7]| {
        let line = format!("  {metric:23}{detcd:>11}{etcd:>11}{ratio:>9}  {spread:20}{target:13}");
        format!("{}\n", (line + &result).trim_end())
    };
    let body: String = rows(case, measured).iter().map(|row| line(row.cells())).collect();
    format!("{heading}\n{}{body}\n", line(COLUMNS.map(String::from)))
}

fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}
