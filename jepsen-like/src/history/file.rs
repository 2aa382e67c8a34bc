//! History files: one JSON event per line, written during the run.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;

use super::{Event, History};

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("cannot read the history: {0}")]
    Io(#[from] io::Error),
    #[error("line {line} is not an event: {reason}")]
    Malformed {
        /// The line number, starting at 1.
        line: usize,
        reason: serde_json::Error,
    },
}

/// Reads a history. Empty lines are skipped.
pub fn read(input: impl BufRead) -> Result<History, ReadError> {
    let mut history = History::default();
    for (number, line) in input.split(b'\n').enumerate() {
        let line = line?;
        if line.trim_ascii().is_empty() {
            continue;
        }
        let event = serde_json::from_slice(&line)
            .map_err(|reason| ReadError::Malformed { line: number + 1, reason })?;
        history.push(event);
    }
    Ok(history)
}

pub fn read_file(path: impl AsRef<Path>) -> Result<History, ReadError> {
    read(BufReader::new(File::open(path)?))
}

/// Writes one event per line. The caller provides buffering.
#[derive(Debug)]
pub struct Writer<W> {
    output: W,
}

impl<W: Write> Writer<W> {
    pub fn new(output: W) -> Self {
        Self { output }
    }

    pub fn write(&mut self, event: &Event) -> io::Result<()> {
        serde_json::to_writer(&mut self.output, event)?;
        self.output.write_all(b"\n")
    }

    pub fn write_all(&mut self, history: &History) -> io::Result<()> {
        history.events.iter().try_for_each(|event| self.write(event))
    }

    /// Flushes and returns the output.
    pub fn finish(mut self) -> io::Result<W> {
        self.output.flush()?;
        Ok(self.output)
    }
}
