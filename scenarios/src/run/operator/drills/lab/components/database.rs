//! Changes, reads, copies and replaces a database at once, and crashes it. Recovery must find the state of the last
//! known commit, or a later one. That state must not be ahead of the durable log.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_machine::{Change, Revision, Row};
use detcd_node::config::Sizes;
use detcd_node::storage::{Error, Format, Options};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft_rt::{AsyncRuntime, WatchSender};
use sim::SimRuntime;
use sim::disk::Timing;

use super::database_model::{Content, bytes_of};
use super::lives::{Bench, in_time, local, verify, working};
use super::transfers::{self, Opened, Pinned, Reader, Storage, read_pinned, replay};
use crate::dice::Dice;
use crate::run::operator::drills::lab::stalls::{NEW_FILES, SEGMENTS};
use crate::run::operator::drills::lab::{Experiment, Lab, settings, wait};
use crate::run::operator::mistakes::{Checked, files_of, write_all};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "databases",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(run(lab)),
};

const LIVES: usize = 8;
const STEPS_MAX: u64 = 40;
/// In this time, a database ends the work that it has begun.
const REST_MILLIS: u64 = 1_000;

struct Examiner {
    bench: Bench,
    /// The last state that is known to be durable, and the later ones.
    states: Vec<Content>,
    /// The highest index that the log or a snapshot covers.
    covered: u64,
    /// The last indexes of the snapshots that were installed, including one whose installation has not ended.
    installed: Vec<u64>,
}

/// An open database with its unfinished work.
struct Life<'a> {
    examiner: &'a mut Examiner,
    opened: &'a Opened,
    defragmentations: Vec<BoxFuture<'static, Checked>>,
    /// Each view has the state and the size at its opening.
    views: Vec<(Pinned, Reader, Content, u64)>,
    /// The size of the staged rows whose log entries are not durable yet. The database cannot commit them.
    held_bytes: usize,
}

async fn run(mut lab: Lab) -> Checked {
    let bench = Bench::new(&mut lab, Timing::default());
    let mut examiner =
        Examiner { bench, states: vec![Content::default()], covered: 0, installed: Vec::new() };
    for _ in 0..LIVES {
        in_time(examiner.live()).await?;
    }
    in_time(examiner.lose_a_row()).await
}

fn draw_options(dice: &mut Dice) -> Options {
    let sizes = Sizes {
        chunk_rows: *dice.pick(&[2, 5, 1_000]),
        chunk_bytes: if dice.percent(50) { 200 + dice.index(200) } else { 1 << 20 },
        unsynced_bytes: *dice.pick(&[1, 4_000, 1 << 20]),
        row_cache_bytes: *dice.pick(&[0, 2_000, 1 << 20]),
        page_cache_bytes: *dice.pick(&[0, 1 << 20]),
        flush_changes: *dice.pick(&[1, 10, 10_000]),
        pending_bytes: *dice.pick(&[100, 4_000, 1 << 20]),
        ..Sizes::default()
    };
    Options { flush_interval: Duration::from_millis(*dice.pick(&[1, 20, 5_000])), sizes }
}

impl Examiner {
    fn model(&self) -> &Content {
        self.states.last().expect("the durable state stays in the list")
    }

    async fn live(&mut self) -> Checked {
        self.bench.risk_fault(8);
        let opened = match self.recover().await {
            Ok(opened) => opened,
            Err(trouble) => return self.bench.excuse(Err(trouble)).map(|()| self.bench.crash()),
        };
        let (defragmentations, views) = (Vec::new(), Vec::new());
        let mut life =
            Life { examiner: self, opened: &opened, defragmentations, views, held_bytes: 0 };
        if let Err(trouble) = life.run().await {
            let error = trouble.to_string();
            self.bench.excuse(Err(trouble))?;
            self.check_failure(&opened.storage, &error).await?;
        }
        self.bench.crash();
        opened.storage.stop().await;
        Ok(())
    }

    async fn recover(&mut self) -> Checked<Opened> {
        let options = draw_options(&mut self.bench.dice);
        let opened = working("recovery", transfers::open(&self.bench.disk, options, 0).await)?;
        self.check_files(&opened.storage, false)?;
        let found = working("recovery", replay(&opened.storage).await)?;
        verify(self.states.contains(&found) && found.index() <= self.covered, || {
            let (found, least, most) = (found.outline(), self.states[0].outline(), self.covered);
            format!("recovery finds {found}, after {least} and with a log up to {most}")
        })?;
        self.installed.retain(|index| *index <= found.index());
        verify(opened.received == self.installed.last().copied(), || {
            format!("the database stems from {:?} of {:?}", opened.received, self.installed)
        })?;
        (self.covered, self.states) = (found.index(), vec![found]);
        _ = opened.log_durable.send(Some(self.covered));
        Ok(opened)
    }

    /// An open view keeps replaced segments.
    fn check_files(&self, storage: &Storage, has_views: bool) -> Checked {
        let (files, size) = (files_of(&self.bench.disk), storage.size().0);
        let segments = files.iter().filter(|(name, _)| name.starts_with(SEGMENTS));
        let has_unused = segments.map(|(_, bytes)| bytes.len() as u64).sum::<u64>() > size;
        let has_draft = files.keys().any(|name| name.starts_with(NEW_FILES));
        verify(!has_draft && (has_views || !has_unused), || {
            format!("an idle database of {size} bytes has the files {:?}", files.keys())
        })
    }

    /// A failed database refuses all work, and leaves the disk alone.
    async fn check_failure(&self, storage: &Storage, error: &str) -> Checked {
        wait(REST_MILLIS).await;
        let calls = self.bench.disk.counters().operations;
        verify(storage.failed().now_or_never().is_some(), || {
            format!("the storage works on after: {error}")
        })?;
        storage.room().await;
        let (first, last) = (Revision { main: 0, sub: 0 }, self.model().next_revision(0));
        let errors = [
            storage.flush().await.err(),
            storage.fetch(vec![first]).await.err(),
            storage.scan(first, last, 1, 1).await.err(),
            storage.defragment().await.err(),
            storage.install().await.err(),
            storage.snapshot().await.err(),
        ];
        let refuses = errors.iter().all(|error| matches!(error, Some(Error::Failed(_))));
        verify(refuses && calls == self.bench.disk.counters().operations, || {
            format!("a failed database uses the disk, or answers {errors:?}")
        })
    }

    /// Every way of reading the whole database notices a lost row.
    async fn lose_a_row(&mut self) -> Checked {
        const KEY: &[u8] = b"lost row";
        let Opened { storage, log_durable, .. } = self.recover().await?;
        working("a conversion", storage.set_format(Format::Segments).await)?;
        let mut model = self.model().clone();
        let row = Change::Put {
            revision: model.next_revision(0),
            row: Row::Tombstone { key: KEY.into() },
        };
        storage.stage(model.advance(), vec![row]);
        _ = log_durable.send(Some(model.index()));
        storage.stop().await;
        let Bench { disk, dice, .. } = &mut self.bench;
        let mut files = files_of(disk);
        for bytes in files.values_mut() {
            if let Some(at) = bytes.windows(KEY.len()).position(|it| it == KEY) {
                bytes[at..][..KEY.len()].fill(0);
            }
        }
        let options = Options { sizes: draw_options(dice).sizes, ..Options::default() };
        for way in ["a replay", "a backup", "a snapshot", "a conversion"] {
            let disk = transfers::spare_disk();
            working("writing a file", write_all(&disk.mount(), &files))?;
            let opened = working("opening", transfers::open(&disk, options, 0).await)?;
            let storage = &opened.storage;
            let is_unnoticed = match way {
                "a replay" => replay(storage).await.is_ok(),
                "a backup" => {
                    read_pinned(&mut working(way, storage.pinned().await)?, dice).await.is_ok()
                }
                "a snapshot" => {
                    let mut reader = working(way, storage.snapshot().await)?;
                    loop {
                        match reader.next_chunk(usize::MAX).await {
                            Ok(Some(_)) => {}
                            end => break end.is_ok(),
                        }
                    }
                }
                _ => storage.set_format(Format::Redb).await.is_ok(),
            };
            let has_failed = storage.failed().now_or_never().is_some();
            storage.stop().await;
            verify(!is_unnoticed && has_failed, || format!("{way} overlooks a lost row"))?;
        }
        Ok(())
    }
}

impl Life<'_> {
    fn dice(&mut self) -> &mut Dice {
        &mut self.examiner.bench.dice
    }

    fn storage(&self) -> Storage {
        self.opened.storage.clone()
    }

    async fn run(&mut self) -> Checked {
        for _ in 0..self.dice().between(0..=STEPS_MAX) {
            self.examiner.bench.risk_fault(STEPS_MAX);
            match self.dice().weighted(&[30, 8, 10, 16, 3, 3, 2, 2, 2, 1, 1, 1]) {
                0 => self.stage(),
                1 => self.cover(),
                2 => wait(self.dice().below(4)).await,
                3 => self.read().await?,
                4 => self.flush().await?,
                5 => self.defragment(),
                6 => self.await_commit().await?,
                7 => self.await_room().await?,
                8 => self.install().await?,
                9 => self.open_view().await?,
                10 => self.change_format().await?,
                _ => self.fill_disk().await?,
            }
            let durable = self.storage().durable().map_or(0, |it| it.position.index);
            let Examiner { states, covered, .. } = &mut *self.examiner;
            verify(durable <= *covered, || format!("index {durable} is committed before its log"))?;
            states.retain(|state| state.index() >= durable);
        }
        self.read_views().await?;
        if self.dice().percent(30) {
            self.cover();
            self.await_defragmentations().await?;
            self.storage().stop().await;
            self.check_health()?;
            self.examiner.states = vec![self.examiner.model().clone()];
        }
        self.defragmentations.iter_mut().filter_map(|it| it.now_or_never()).collect::<Checked>()?;
        self.check_health()
    }

    fn check_health(&self) -> Checked {
        working("the storage", self.storage().failed().now_or_never().map_or(Ok(()), Err))
    }

    fn stage(&mut self) {
        let mut model = self.examiner.model().clone();
        let (changes, applied) = match model.applied.clone().filter(|_| self.dice().percent(20)) {
            Some(applied) => (model.draw_removals(self.dice()), applied),
            None => (model.draw_entry(self.dice()), model.advance()),
        };
        for change in &changes {
            if let Change::Put { row, .. } = change {
                self.held_bytes += bytes_of(row);
            }
        }
        model.apply(&changes);
        self.examiner.states.push(model);
        self.opened.storage.stage(applied, changes);
    }

    /// Tells the database that the log entries of all staged changes are durable.
    fn cover(&mut self) {
        (self.examiner.covered, self.held_bytes) = (self.examiner.model().index(), 0);
        // Sending fails only if the database has failed.
        _ = self.opened.log_durable.send(Some(self.examiner.covered));
    }

    async fn read(&mut self) -> Checked {
        let (storage, model) = (self.storage(), self.examiner.model().clone());
        let dice = self.dice();
        let wanted: BTreeSet<_> = (0..=dice.below(20)).map(|_| model.draw_revision(dice)).collect();
        let wanted = dice.shuffled(wanted.into_iter().collect());
        let rows = working("a read", storage.fetch(wanted.clone()).await)?;
        for revision in &wanted {
            let (due, cached) = (model.rows.get(revision), storage.cached(*revision));
            let is_right = rows.get(revision) == due && cached.is_none_or(|it| Some(&it) == due);
            verify(is_right, || format!("the row {revision:?} is read wrongly"))?;
        }
        let (one, other) = (wanted[0], model.draw_revision(dice));
        let (from, to, rows_max) = (one.min(other), one.max(other), 1 + dice.index(20));
        let (bytes_max, count) = *dice.pick(&[(1, 1), (usize::MAX, rows_max)]);
        let scanned = working("a scan", storage.scan(from, to, rows_max, bytes_max).await)?;
        let due = model.rows.range(from..to).take(count);
        verify(due.eq(scanned.iter().map(|(revision, row)| (revision, row))), || {
            format!("a scan from {from:?} to {to:?} gives {} wrong rows", scanned.len())
        })
    }

    async fn flush(&mut self) -> Checked {
        self.cover();
        let model = self.examiner.model().clone();
        let flushed = match self.storage().flush().await {
            Err(Error::Empty) => None,
            flushed => Some(working("a commit", flushed)?),
        };
        verify(flushed == model.applied, || format!("a commit ends at {flushed:?}"))?;
        self.examiner.states = vec![model];
        Ok(())
    }

    async fn await_commit(&mut self) -> Checked {
        self.cover();
        let storage = self.storage();
        SimRuntime::sleep(storage.options().flush_interval).await;
        wait(REST_MILLIS).await;
        self.check_health()?;
        let model = self.examiner.model().clone();
        verify(storage.durable() == model.applied, || "a commit is late".to_owned())?;
        self.examiner.states = vec![model];
        Ok(())
    }

    async fn await_room(&mut self) -> Checked {
        let storage = self.storage();
        if self.held_bytes > storage.options().sizes.pending_bytes {
            let has_room =
                SimRuntime::timeout(Duration::from_secs(1), storage.room()).await.is_ok();
            self.check_health()?;
            verify(!has_room, || format!("a queue of {} bytes has room", self.held_bytes))?;
        }
        self.cover();
        storage.room().await;
        Ok(())
    }

    async fn change_format(&mut self) -> Checked {
        let format = *self.dice().pick(&[Format::Redb, Format::Segments, Format::Segments]);
        working("a conversion", self.storage().set_format(format).await)
    }

    fn defragment(&mut self) {
        self.defragmentations.push(transfers::start_defragmentation(self.storage()));
    }

    async fn await_defragmentations(&mut self) -> Checked {
        for defragmentation in std::mem::take(&mut self.defragmentations) {
            defragmentation.await?;
        }
        Ok(())
    }

    /// Receives the snapshot of a leader that is ahead, and installs or discards it.
    async fn install(&mut self) -> Checked {
        let mut ahead = self.examiner.model().clone();
        for _ in 0..=self.dice().below(3) {
            ahead.apply(&ahead.draw_entry(self.dice()));
            ahead.apply(&ahead.draw_removals(self.dice()));
            ahead.advance();
        }
        let leader = working("a new database", transfers::build(&ahead).await)?;
        let mut reader = working("a snapshot", leader.storage.snapshot().await)?;
        if self.dice().percent(60) {
            // A commit after the offer would outdate the base.
            self.flush().await?;
            reader.build_on(self.storage().snapshot_base());
        }
        let sent = transfers::send(reader, &self.storage(), self.dice()).await;
        leader.storage.stop().await;
        let writer = working("a snapshot", sent)?;
        if self.dice().percent(20) {
            return working("discarding a snapshot", writer.abort().await);
        }
        self.examiner.covered = ahead.index();
        self.examiner.installed.push(ahead.index());
        self.examiner.states.push(ahead.clone());
        working("an installation", writer.finish().await)?;
        (self.examiner.states, self.held_bytes) = (vec![ahead], 0);
        Ok(())
    }

    async fn open_view(&mut self) -> Checked {
        self.stage();
        self.flush().await?;
        let storage = self.storage();
        let pinned = working("a backup", storage.pinned().await)?;
        let reader = working("a snapshot", storage.snapshot().await)?;
        self.views.push((pinned, reader, self.examiner.model().clone(), storage.used_bytes()));
        Ok(())
    }

    /// No later change shows in a view.
    async fn read_views(&mut self) -> Checked {
        for (mut pinned, reader, due, used_bytes) in std::mem::take(&mut self.views) {
            for _ in 0..2 {
                let found = read_pinned(&mut pinned, self.dice()).await?;
                verify(found == due, || format!("a backup has {}", found.outline()))?;
            }
            let follower = working("a new database", transfers::build(&Content::default()).await)?;
            let storage = &follower.storage;
            let writer =
                working("a snapshot", transfers::send(reader, storage, self.dice()).await)?;
            working("an installation", writer.finish().await)?;
            let (found, used) = (working("a replay", replay(storage).await)?, storage.used_bytes());
            storage.stop().await;
            verify(found == due && used == used_bytes, || {
                format!("a snapshot of {used_bytes} bytes has {} in {used} bytes", found.outline())
            })?;
        }
        Ok(())
    }

    /// A copy that does not fit is removed, and the database works on.
    async fn fill_disk(&mut self) -> Checked {
        self.flush().await?;
        self.await_defragmentations().await?;
        let (storage, disk) = (self.storage(), self.examiner.bench.disk.clone());
        for _ in 0..3 {
            let capacity = disk.used_bytes() + self.dice().below(2 * storage.size().0);
            disk.set_faults(|it| it.capacity_bytes = Some(capacity));
            match storage.defragment().await {
                Err(Error::Full { .. }) => {}
                result => working("a defragmentation on a full disk", result)?,
            }
            disk.set_faults(|it| it.capacity_bytes = None);
            wait(REST_MILLIS).await;
            self.check_health()?;
            self.examiner.check_files(&storage, !self.views.is_empty())?;
        }
        self.read().await
    }
}
