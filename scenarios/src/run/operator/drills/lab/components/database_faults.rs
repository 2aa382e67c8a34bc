//! Repeats one piece of work on a database, and fails another disk call each time.
//!
//! The database reports the error, unless the error is harmless. A crash then leaves the old or the new state. If the
//! operation has succeeded, a crash leaves the new state.

use std::io::ErrorKind;

use bytes::Bytes;
use detcd_machine::{Change, MetaKey};
use detcd_node::storage::{Error, Format, STATE_FILE};
use sim::disk::{Call, Timing};

use super::copied_files::in_format_1;
use super::database_model::{Content, put};
use super::lives::{Bench, in_time, local, verify, working};
use super::specimen::{Specimen, bare, snapshot_of};
use super::tap::{Fault, Made, Tap};
use super::transfers::{self, replay};
use crate::run::operator::drills::lab::{Experiment, Lab, settings, wait};
use crate::run::operator::mistakes::{Checked, Files, Trouble, files_of, write_all};

pub(super) const STARTS: Experiment = Experiment {
    name: "failing calls of new databases",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(run(lab, &[Work::Create, Work::Build, Work::Open])),
};
pub(super) const CHANGES: Experiment = Experiment {
    name: "failing calls of commits and copies",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(run(lab, &[Work::Commit, Work::Stop, Work::Defragment])),
};
pub(super) const SNAPSHOTS: Experiment = Experiment {
    name: "failing calls of snapshots",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(run(lab, &[Work::Install, Work::Discard])),
};
pub(super) const FORMATS: Experiment = Experiment {
    name: "failing calls of conversions",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(run(lab, &[Work::Convert, Work::Raise, Work::Lower])),
};

/// An attempt with redb takes milliseconds, so only this share of its reads and writes fails in one run.
const TRANSFERS_PERCENT: u64 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Work {
    Create,
    Build,
    Open,
    Commit,
    Stop,
    Defragment,
    Install,
    Discard,
    /// Opens a database of data format 1.
    Convert,
    Raise,
    Lower,
}

struct Examiner {
    bench: Bench,
    /// A closed database with the state `before`, and an unfinished file.
    files: Files,
    /// The same state in data format 1.
    old_files: Files,
    before: Content,
    changes: Vec<Change>,
    after: Content,
    /// A snapshot of the state `after`.
    stream: Bytes,
}

async fn run(mut lab: Lab, works: &[Work]) -> Checked {
    let mut examiner = Examiner::new(Bench::new(&mut lab, Timing::default())).await?;
    for &work in works {
        let calls = in_time(examiner.attempt(work, None)).await?;
        verify(!calls.is_empty(), || format!("{work:?} does not use the disk"))?;
        for (place, made) in calls.iter().enumerate() {
            for kind in examiner.draw_errors(work, made) {
                let attempt = in_time(examiner.attempt(work, Some((place, kind)))).await;
                attempt.map_err(|trouble| {
                    let case = format!("if call {place} of {work:?} gives {kind:?} in {made:?}");
                    Trouble::WrongAnswer(format!("{case}, {trouble}"))
                })?;
            }
        }
    }
    Ok(())
}

fn uses_new_file(made: &Made) -> bool {
    made.file != STATE_FILE
        && matches!(made.call, Call::Create | Call::Resize | Call::Write | Call::Sync)
}

/// redb hides the errors of closing a file. It repairs the file when it opens it again.
fn may_be_hidden(work: Work, made: &Made) -> bool {
    work == Work::Lower
        && made.file.starts_with(&format!("{STATE_FILE}.new-"))
        && !matches!(made.call, Call::Create | Call::Rename)
}

impl Examiner {
    async fn new(bench: Bench) -> Checked<Self> {
        let mut first = Specimen::new(bare(), &bench.dice).await?;
        first.fragment(6).await?;
        first.storage.stop().await;
        let mut files = files_of(&first.tap.disk);
        let old_files = in_format_1(&files).await?;
        files.insert(format!("{STATE_FILE}.new-7"), vec![1]);
        let (before, mut after) = (first.model.clone(), first.model);
        let large = put(after.next_revision(99), 5_000, &mut first.dice);
        // The manifest's header has no room for a copy of a long record.
        let value = vec![1; *first.dice.pick(&[1, 2_000])].into();
        let meta = Change::SetMeta { key: MetaKey::Member(99), value };
        let changes = [
            after.draw_entry(&mut first.dice),
            vec![large, meta],
            after.draw_removals(&mut first.dice),
        ]
        .concat();
        after.apply(&changes);
        after.advance();
        let stream = snapshot_of(&after).await?;
        Ok(Self { bench, files, old_files, before, changes, after, stream })
    }

    fn draw_errors(&mut self, work: Work, made: &Made) -> Vec<ErrorKind> {
        let dice = &mut self.bench.dice;
        let is_spare = matches!(
            work,
            Work::Defragment | Work::Install | Work::Convert | Work::Raise | Work::Lower
        );
        let mut kinds = vec![ErrorKind::Other];
        // A commit repeats a write that has found no space.
        let is_repeated = work == Work::Commit && made.call != Call::Sync;
        if uses_new_file(made) && (is_spare || is_repeated) {
            kinds.push(*dice.pick(&[ErrorKind::StorageFull, ErrorKind::QuotaExceeded]));
        }
        let is_frequent = matches!(made.call, Call::Read | Call::Write)
            && matches!(work, Work::Convert | Work::Lower)
            && made.file.starts_with(STATE_FILE);
        kinds.retain(|_| !is_frequent || dice.percent(TRANSFERS_PERCENT));
        kinds
    }

    /// Returns the calls of the work.
    async fn attempt(&mut self, work: Work, fault: Option<Fault>) -> Checked<Vec<Made>> {
        let (disk, empty) = (self.bench.disk.clone(), Content::default());
        disk.kill();
        disk.lose_everything();
        if !matches!(work, Work::Create | Work::Build) {
            let is_old = matches!(work, Work::Convert | Work::Raise);
            let files = if is_old { &self.old_files } else { &self.files };
            working("writing a file", write_all(&disk.mount(), files))?;
        }
        let tap = Tap::new(&disk);
        let (result, specimen) = self.perform(work, &tap, fault).await?;
        let struck = tap.struck();
        let calls = tap.rewind(None);
        let is_repeated = matches!(work, Work::Commit | Work::Convert)
            && fault.is_some_and(|(_, kind)| kind != ErrorKind::Other);
        check_result(work, &result, struck.as_ref().filter(|_| !is_repeated))?;
        // The order of a copy's calls varies, so an error that was meant for the copy may hit the database itself.
        let is_full = fault.is_some_and(|(_, kind)| kind != ErrorKind::Other)
            && struck.as_ref().is_some_and(uses_new_file);
        if let (Some(specimen), Err(error)) = (&specimen, &result) {
            check_error(specimen, error, is_full).await?;
        }
        if let Some(specimen) = specimen.as_ref().filter(|_| work == Work::Convert && is_full) {
            let raised = specimen.storage.set_format(Format::Segments).await;
            verify(matches!(raised, Err(Error::Full { .. })), || {
                format!("raising gives {raised:?}")
            })?;
            let state = working("a read on a full disk", replay(&specimen.storage).await)?;
            verify(state == self.before, || format!("a full disk leaves {}", state.outline()))?;
        }
        let is_durable = disk.names() == disk.durable_names();
        verify(is_durable || result.is_err(), || format!("{work:?} does not sync the directory"))?;

        self.bench.crash();
        if let Some(specimen) = specimen {
            specimen.storage.stop().await;
        }
        let found =
            working("recovery", Specimen::open(Tap::new(&disk), bare(), &self.bench.dice).await)?;
        let state = working("recovery", replay(&found.storage).await)?;
        disk.kill();
        found.storage.stop().await;
        let (old, new) = match work {
            Work::Create => (&empty, &empty),
            Work::Build => (&empty, &self.after),
            Work::Convert
            | Work::Raise
            | Work::Lower
            | Work::Open
            | Work::Defragment
            | Work::Discard => (&self.before, &self.before),
            Work::Commit | Work::Stop | Work::Install => (&self.before, &self.after),
        };
        verify(state == *new || (result.is_err() && state == *old), || {
            format!("recovery finds {} after the result {result:?}", state.outline())
        })?;
        Ok(calls)
    }

    /// Returns the result of the work, and the database if it is open.
    async fn perform(
        &self,
        work: Work,
        tap: &Tap,
        fault: Option<Fault>,
    ) -> Checked<(Result<(), Error>, Option<Specimen>)> {
        let opening = Specimen::open(tap.clone(), bare(), &self.bench.dice);
        if matches!(work, Work::Create | Work::Open | Work::Build | Work::Convert) {
            tap.rewind(fault);
            return Ok(match work {
                Work::Build => (transfers::write(tap, &self.after), None),
                _ => opening.await.map_or_else(|it| (Err(it), None), |it| (Ok(()), Some(it))),
            });
        }
        let mut specimen =
            Specimen { model: self.before.clone(), ..working("opening", opening.await)? };
        let storage = specimen.storage.clone();
        if matches!(work, Work::Commit | Work::Stop) {
            specimen.stage(self.changes.clone());
        }
        tap.rewind(fault);
        let result = async {
            match work {
                Work::Commit => storage.flush().await.map(drop),
                Work::Stop => {
                    storage.stop().await;
                    Ok(())
                }
                Work::Raise => storage.set_format(Format::Segments).await,
                Work::Lower => storage.set_format(Format::Redb).await,
                Work::Defragment => storage.defragment().await,
                Work::Discard => specimen.receive(&self.stream, usize::MAX).await?.abort().await,
                _ => specimen.receive(&self.stream, usize::MAX).await?.finish().await.map(drop),
            }?;
            // Unused files are removed in the background.
            wait(100).await;
            if specimen.has_failed() { Err(storage.failed().await) } else { Ok(()) }
        };
        Ok((result.await, Some(specimen)))
    }
}

fn check_result(work: Work, result: &Result<(), Error>, struck: Option<&Made>) -> Checked {
    let is_right = match result {
        Ok(()) => struck.is_none_or(|made| may_be_hidden(work, made)),
        // An operator would replace a member whose files are called damaged.
        Err(error) => {
            let text = error.to_string();
            struck.is_some() && text.contains("state") && !text.contains("damaged")
        }
    };
    verify(is_right, || format!("{work:?} gives {result:?}"))
}

/// The database works on if a copy does not fit. After any other error, it leaves the disk alone.
async fn check_error(specimen: &Specimen, error: &Error, is_full: bool) -> Checked {
    if is_full {
        verify(matches!(error, Error::Full { .. }), || format!("a full disk gives {error:?}"))?;
        return specimen.check_settled("a full disk").await;
    }
    verify(specimen.has_failed(), || format!("the storage works on after {error:?}"))?;
    wait(100).await;
    specimen.tap.rewind(None);
    specimen.storage.stop().await;
    let calls = specimen.tap.rewind(None);
    verify(calls.is_empty(), || format!("a failed database stops with the calls {calls:?}"))
}
