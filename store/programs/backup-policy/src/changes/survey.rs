//! Decides what can be restored. `list`, `verify`, `restore` and `undo` all ask it, so they agree.

use std::time::Duration;

use bytes::Bytes;

use super::catalog::{SKEW_MAX, UNKNOWN_MAX};
use super::contents::Contents;
use super::{Catalog, FileName, Moment, Route, Time};
use crate::{Backup, Examined, Outcome};

/// Reads a location.
pub trait Archive: Sync {
    /// Whether the snapshot still exists.
    fn has(&self, backup: &Backup) -> impl Outcome<bool>;
    fn examine(&self, backup: &Backup) -> impl Outcome<Examined>;
    /// The files with the changes after `backup`, in any order.
    fn list_changes(&self, backup: &Backup) -> impl Outcome<Vec<FileName>>;
    fn read_changes(&self, backup: &Backup, name: FileName) -> impl Outcome<Bytes>;
}

/// The backups of one label. The names of their files propose what can be restored, and the contents decide.
///
/// A failed read is an error, and never a reason to use other files. It may hit only one member, which would then
/// restore other data than its peers.
pub struct Survey<'a, A> {
    archive: &'a A,
    /// Oldest first.
    backups: Vec<Contents>,
    now: Time,
}

#[derive(Clone, Copy)]
enum Part<'a> {
    Snapshot,
    Files(&'a [FileName]),
    Ends,
    All,
}

impl<'a, A: Archive> Survey<'a, A> {
    /// Reads only names. Ages count up to `now`, however long the later reads take.
    pub async fn new(archive: &'a A, mut names: Vec<Backup>, now: Time) -> Result<Self, String> {
        names.sort();
        let mut backups = Vec::new();
        // A chain reaches its successor's snapshot before the successor gets a file, so this order sees no false gap.
        for backup in names.into_iter().rev() {
            backups.push(Contents::list(archive, backup).await?);
        }
        backups.reverse();
        Ok(Self { archive, backups, now })
    }

    /// The files that are not known to be useless. After [`Self::check_changes`] for every backup, [`Self::route`]
    /// finds each revision and time of this catalog.
    pub fn catalog(&self) -> Catalog {
        Catalog(self.backups.iter().flat_map(|it| it.chains.clone()).collect())
    }

    /// Returns the snapshot's revision or its damage. `None` if the backup was removed meanwhile.
    pub async fn check_snapshot(
        &mut self,
        backup: &Backup,
    ) -> Result<Option<Result<i64, String>>, String> {
        self.read(backup, Part::Snapshot).await?;
        let examined = self.find(backup).and_then(|it| it.snapshot.clone());
        Ok(examined.map(|examined| examined.map(|summary| summary.revision)))
    }

    /// Reads the changes of a backup, and the snapshot that they need. Returns the last revision that they restore.
    pub async fn check_changes(&mut self, backup: &Backup) -> Result<Option<i64>, String> {
        self.read(backup, Part::All).await?;
        Ok(self.find(backup).and_then(|it| it.main().files.last()).map(|last| last.revision))
    }

    /// Fails unless exactly this moment can be restored. Every file of the route has been read, and fits the others.
    pub async fn route(&mut self, moment: Moment) -> Result<Route, String> {
        let mut tried = None;
        // Each round reads a file for the first time.
        loop {
            match self.propose(moment) {
                Ok(route) if !self.read_route(&route).await? => return Ok(route),
                Ok(route) => tried = Some(route.backup),
                Err(_) if self.read_doubtful(moment).await? => {}
                Err(problem) => {
                    let damage = tried.and_then(|backup| self.find(&backup)?.obstacle());
                    return Err(damage.unwrap_or(problem));
                }
            }
        }
    }

    /// The time of the newest snapshot or stored state that can be restored, and its age.
    /// Dates in the future do not count, because they would hide that the job has stopped.
    pub async fn newest(&mut self) -> Result<Option<(Time, Duration)>, String> {
        loop {
            let catalog = self.catalog();
            let ends = catalog.times().into_iter().map(|range| *range.end());
            let end = ends.filter(|end| self.has_passed(*end)).max();
            let snapshots = self.backups.iter().filter(|it| it.snapshot_damage().is_none());
            let snapshot = snapshots.map(to_snapshot).rfind(|route| self.has_passed(route.time));
            let stored = end.map(|end| catalog.route(Moment::Time(end))).transpose()?;
            let Some(route) = snapshot.into_iter().chain(stored).max_by_key(|it| it.time) else {
                return Ok(None);
            };
            if !self.read_route(&route).await? {
                return Ok(Some((route.time, self.now.since(route.time))));
            }
        }
    }

    /// Leaves out the backups before `first`.
    pub fn skip_to(&mut self, first: &Backup) {
        self.backups.retain(|it| it.backup >= *first);
    }

    /// Describes the changes that are missing, or known to be damaged or useless.
    pub fn problems(&self) -> Vec<String> {
        let (catalog, mut problems) = (self.catalog(), Vec::new());
        let spans = catalog.spans();
        for contents in &self.backups {
            let cut = contents.main().cut().filter(|_| contents.damage.is_empty());
            problems.extend(cut.map(|cut| format!("gap: {cut}")));
            problems.extend(contents.damage.iter().cloned());
            let is_lost = |end: &i64| !spans.iter().any(|span| span.contains(end));
            let lost = contents.stray_end.filter(is_lost);
            problems.extend(lost.map(|end| format!("gap: {}", replaced(contents, end))));
        }
        problems.extend(
            catalog.gaps().iter().map(|gap| {
                format!("gap: revisions {} to {} are not stored", gap.start(), gap.end())
            }),
        );
        problems
    }

    /// Describes the known files that would have led further than `route`, if they were usable.
    pub fn passed_over(&self, route: &Route) -> Vec<String> {
        let mut notes = Vec::new();
        for contents in &self.backups {
            let backup = &contents.backup;
            let damage = contents.snapshot_damage().filter(|_| *backup > route.backup);
            notes.extend(damage.map(|damage| format!("skipping the damaged {backup}: {damage}")));
            let end = contents.stray_end.filter(|end| *end > route.revision);
            notes.extend(end.map(|end| replaced(contents, end)));
        }
        notes
    }

    fn propose(&self, moment: Moment) -> Result<Route, String> {
        let mut catalog = self.catalog();
        if moment != Moment::Latest {
            return catalog.route(moment);
        }
        catalog.check_dates(self.now)?;
        // A job that is killed after it has stored a snapshot leaves it without changes.
        let is_bare = |it: &&Contents| !it.has_changes() && it.snapshot_damage().is_none();
        let bare = self.backups.iter().rfind(is_bare);
        catalog.0.retain(|chain| chain.is_cut || !chain.files.is_empty());
        let stored = match (catalog.route(moment), bare) {
            (Ok(stored), Some(bare)) if Time::from(bare.backup.time) >= stored.time => Some(stored),
            (Err(_), Some(bare)) if catalog.0.is_empty() || self.may_supersede(bare) => None,
            (stored, _) => return stored,
        };
        let bare = bare.expect("both arms have a snapshot");
        let snapshot = to_snapshot(bare);
        match stored {
            _ if bare.snapshot.is_none() => Ok(snapshot),
            _ if !self.has_passed(snapshot.time) => Err(super::catalog::in_future(&bare.backup)),
            // A snapshot is dated at the end of its download, during which the changes go on.
            Some(stored) if stored.revision > snapshot.revision => {
                if snapshot.time.since(stored.time) <= UNKNOWN_MAX {
                    return Ok(stored);
                }
                Err(format!(
                    "{} is newer than the stored changes but has a lower revision; \
                     restore it by its name, or give revision {}",
                    bare.backup, stored.revision
                ))
            }
            _ => Ok(snapshot),
        }
    }

    /// Whether the snapshot is newer than all other files, as far as it has been read.
    fn may_supersede(&self, snapshot: &Contents) -> bool {
        let Route { time, revision, .. } = to_snapshot(snapshot);
        let revision = if snapshot.snapshot.is_some() { revision } else { i64::MAX };
        self.backups
            .iter()
            .all(|it| it.backup <= snapshot.backup && !it.goes_beyond(time, revision))
    }

    async fn read_route(&mut self, route: &Route) -> Result<bool, String> {
        // A chain that does not fit its snapshot shows in the first file.
        let first = &route.files[..route.files.len().min(1)];
        Ok(self.read(&route.backup, Part::Snapshot).await?
            || self.read(&route.backup, Part::Files(first)).await?
            || self.read(&route.backup, Part::Files(&route.files)).await?)
    }

    /// Reads the files whose names could cause a wrong refusal.
    async fn read_doubtful(&mut self, moment: Moment) -> Result<bool, String> {
        let (catalog, mut is_new) = (self.catalog(), false);
        for chain in &catalog.0 {
            let holds = |revision| chain.revisions().is_some_and(|it| it.contains(&revision));
            let is_holder = matches!(moment, Moment::Revision(revision) if holds(revision));
            is_new |=
                self.read(&chain.backup, if is_holder { Part::All } else { Part::Ends }).await?;
        }
        Ok(is_new)
    }

    /// Returns whether it has learned anything.
    async fn read(&mut self, backup: &Backup, part: Part<'_>) -> Result<bool, String> {
        let Some(place) = self.backups.iter().position(|it| it.backup == *backup) else {
            return Ok(false);
        };
        let (contents, archive) = (&mut self.backups[place], self.archive);
        let outcome = match part {
            Part::Snapshot => contents.read_snapshot(archive).await,
            Part::Files(names) => contents.read_files(archive, names.to_vec()).await,
            Part::Ends => contents.read_ends(archive).await,
            Part::All => contents.read_all(archive).await,
        };
        // Retention removes the snapshot first.
        if outcome.is_err() && archive.has(backup).await == Ok(false) {
            self.backups.remove(place);
            return Ok(true);
        }
        outcome
    }

    fn find(&self, backup: &Backup) -> Option<&Contents> {
        self.backups.iter().find(|it| it.backup == *backup)
    }

    fn has_passed(&self, time: Time) -> bool {
        time.since(self.now) <= SKEW_MAX
    }
}

/// The revision is 0 until the snapshot has been read.
fn to_snapshot(Contents { backup, snapshot, .. }: &Contents) -> Route {
    let revision = snapshot.iter().flatten().next().map_or(0, |summary| summary.revision);
    let time = backup.time.into();
    Route { backup: backup.clone(), files: Vec::new(), revision, time, is_in_gap: false }
}

fn replaced(Contents { backup, .. }: &Contents, end: i64) -> String {
    format!(
        "{backup} has replaced another snapshot, whose changes up to revision {end} are useless"
    )
}
