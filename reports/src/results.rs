//! The results file of one process. Each finished run is appended at once as a JSON line, so a kill loses only the runs
//! in progress.
//!
//! The first line describes the campaign, and the last line says that it is complete. [`merge`](crate::merge())
//! combines the files of several shards.

use std::borrow::Cow;
use std::fs;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::record::Run;
use crate::shard::Shard;

/// The format tag in the first line; files with another tag are rejected.
const FORMAT: &str = "detcd-sim-results/1";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    format: String,
    pub title: String,
    /// The command that repeats the campaign.
    pub command: String,
    /// The commit of the working directory, if known.
    pub commit: Option<String>,
    /// A fingerprint of the binary that ran the campaign.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    pub shard: Shard,
    /// Number of parallel runs.
    pub jobs: usize,
    /// Name and description of each scenario.
    pub scenarios: Vec<(String, String)>,
}

impl Origin {
    pub fn new(title: &str, command: &str, shard: Shard, jobs: usize) -> Self {
        Self {
            format: FORMAT.to_owned(),
            title: title.to_owned(),
            command: command.to_owned(),
            commit: None,
            program: None,
            shard,
            jobs,
            scenarios: Vec::new(),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(clippy::large_enum_variant, reason = "only one value exists at a time")]
enum Line<'a> {
    Origin(Origin),
    Run { scenario: Cow<'a, str>, run: Cow<'a, Run> },
    End { wall_us: u64 },
}

#[derive(Debug)]
pub struct ResultsWriter {
    file: fs::File,
    set_aside: Option<PathBuf>,
}

impl ResultsWriter {
    /// Creates the results file. If an earlier process left an unfinished file at `path`, renames that file first.
    pub fn create(path: &Path, origin: &Origin) -> io::Result<Self> {
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        let set_aside = set_aside(path)?;
        // If the earlier process is still running, it keeps writing to the renamed file and cannot corrupt the new
        // file.
        let mut writer = Self { file: fs::File::create(path)?, set_aside };
        writer.line(&Line::Origin(origin.clone()))?;
        Ok(writer)
    }

    /// The path to which the unfinished file of an earlier process was moved, if there was one.
    pub fn set_aside(&self) -> Option<&Path> {
        self.set_aside.as_deref()
    }

    pub fn run(&mut self, scenario: &str, run: &Run) -> io::Result<()> {
        self.line(&Line::Run { scenario: Cow::Borrowed(scenario), run: Cow::Borrowed(run) })
    }

    /// Writes the `end` line with the campaign's wall-clock duration, which marks the file as complete.
    pub fn end(&mut self, wall_us: u64) -> io::Result<()> {
        self.line(&Line::End { wall_us })
    }

    fn line(&mut self, line: &Line<'_>) -> io::Result<()> {
        let mut text = serde_json::to_vec(line).map_err(io::Error::other)?;
        text.push(b'\n');
        // Writes the line in one call without buffering, so that it survives if this process is killed.
        self.file.write_all(&text)
    }
}

/// Renames an unfinished results file instead of overwriting it, because its results may not have been read yet.
fn set_aside(path: &Path) -> io::Result<Option<PathBuf>> {
    if !is_unfinished(path)? {
        return Ok(None);
    }
    let free = (1..).map(|number| path.with_extension(format!("unfinished-{number}.jsonl")));
    let aside = free.into_iter().find(|aside| !aside.exists()).expect("some file name is unused");
    fs::rename(path, &aside)?;
    Ok(Some(aside))
}

/// Whether a file contains runs but no `end` line. Also works for files of other versions.
fn is_unfinished(path: &Path) -> io::Result<bool> {
    let file = match fs::File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    };
    let mut reader = BufReader::new(file);
    let (mut has_runs, mut has_end) = (false, false);
    let mut line = Vec::new();
    while reader.read_until(b'\n', &mut line)? > 0 {
        has_runs |= line.starts_with(b"{\"run\"") && line.ends_with(b"\n");
        has_end |= line.starts_with(b"{\"end\"");
        line.clear();
    }
    Ok(has_runs && !has_end)
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Results {
    pub origin: Origin,
    /// Each run with the name of its scenario, in the order of completion.
    pub runs: Vec<(String, Run)>,
    /// The wall-clock duration of the campaign in microseconds; `None` if the file is unfinished.
    pub wall_us: Option<u64>,
}

#[derive(Debug, thiserror::Error)]
pub enum ResultsError {
    #[error("cannot read {path}: {source}")]
    File { path: PathBuf, source: io::Error },
    #[error("{path}:{line}: {reason}")]
    Line {
        path: PathBuf,
        /// The line number, counted from 1.
        line: usize,
        reason: String,
    },
}

impl Results {
    /// Reads a file. An incomplete last line is ignored, because a killed process can leave one.
    pub fn read(path: &Path) -> Result<Self, ResultsError> {
        let file = |source| ResultsError::File { path: path.to_owned(), source };
        let wrong =
            |line, reason: String| ResultsError::Line { path: path.to_owned(), line, reason };
        let mut reader = BufReader::new(fs::File::open(path).map_err(file)?);
        let mut results: Option<Self> = None;
        let mut text = String::new();
        for number in 1.. {
            text.clear();
            reader.read_line(&mut text).map_err(file)?;
            if !text.ends_with('\n') {
                break;
            }
            let line = serde_json::from_str(&text)
                .map_err(|error| wrong(number, format!("not a line of results: {error}")))?;
            match (line, &mut results) {
                (Line::Origin(origin), results @ None) => {
                    if origin.format != FORMAT {
                        let reason = format!("the format is {}, not {FORMAT}", origin.format);
                        return Err(wrong(number, reason));
                    }
                    *results = Some(Self { origin, runs: Vec::new(), wall_us: None });
                }
                (Line::Run { scenario, run }, Some(Self { runs, wall_us: None, .. })) => {
                    runs.push((scenario.into_owned(), run.into_owned()));
                }
                (Line::End { wall_us }, Some(results @ Self { wall_us: None, .. })) => {
                    results.wall_us = Some(wall_us);
                }
                _ => return Err(wrong(number, "not where such a line belongs".to_owned())),
            }
        }
        results.ok_or_else(|| wrong(1, "the file is empty".to_owned()))
    }
}
