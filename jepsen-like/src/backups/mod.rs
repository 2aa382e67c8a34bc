//! Runs `detcd backup save --changes` beside the workload, restores revisions of each round, and undoes writes.

mod coverage;
mod lag;
mod restore;
mod undo;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use launcher::{Folder, Process};

use self::lag::Lag;
use crate::cluster::spawn;

pub(crate) use self::coverage::Coverage;
pub(crate) use self::restore::Location;
pub(crate) use self::undo::{UndoError, check_undo};

/// Snapshots are frequent, so that faults hit the change from one chain to the next. The retention outlasts a round.
const SCHEDULE: [&str; 3] = ["--changes", "--every=1m", "--keep-for=30m"];

#[derive(Debug)]
pub(crate) struct Backups {
    // The job must end before its folder is removed.
    job: Process,
    folder: Folder,
    program: PathBuf,
    lag: Lag,
    pub(crate) restored: usize,
    pub(crate) stored: usize,
    pub(crate) missing: usize,
    /// The number of keys that each undo has set back.
    pub(crate) undone: Vec<usize>,
}

impl Backups {
    pub(crate) fn start(program: &Path, endpoints: &[String], log: &Path) -> io::Result<Self> {
        let folder = Folder::create(&std::env::temp_dir(), "jepsen-like-backups")?;
        let endpoints = format!("--endpoints={}", endpoints.join(","));
        let words = [
            &*program.to_string_lossy(),
            "backup",
            "save",
            &folder.path().to_string_lossy(),
            &endpoints,
        ]
        .map(str::to_owned);
        std::fs::write(log, "")?;
        let job = spawn(words.into_iter().chain(SCHEDULE.map(str::to_owned)), log)?;
        let (program, lag) = (program.to_owned(), Lag::default());
        Ok(Self {
            job,
            folder,
            program,
            lag,
            restored: 0,
            stored: 0,
            missing: 0,
            undone: Vec::new(),
        })
    }

    pub(crate) fn location(&mut self) -> Result<Location, String> {
        match self.job.try_wait() {
            Ok(None) => Ok(Location {
                program: self.program.clone(),
                folder: self.folder.path().to_owned(),
            }),
            Ok(Some(status)) => Err(format!("the job ended by itself ({status})")),
            Err(error) => Err(format!("cannot observe the job: {error}")),
        }
    }

    /// `seen` is the newest revision that a client has seen.
    pub(crate) fn observe(&mut self, now: Duration, seen: i64, has_fault: bool) {
        self.lag.observe(now, seen, lag::stored_revision(self.folder.path()), has_fault);
    }

    pub(crate) fn statistics(&self) -> Vec<(String, String)> {
        let Self { restored, stored, missing, undone, .. } = self;
        let revisions =
            format!("{stored} stored, {missing} lost to compactions, {restored} restored");
        let undos =
            format!("{} checked, {} keys set back", undone.len(), undone.iter().sum::<usize>());
        [("backup revisions".to_owned(), revisions), ("undos".to_owned(), undos)]
            .into_iter()
            .chain(self.lag.statistics())
            .collect()
    }
}
