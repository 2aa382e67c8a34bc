//! What is known of the files of one backup, and which of them are usable.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};

use super::file::State;
use super::{Archive, Chain, FileName, Time};
use crate::{Backup, Examined};

const PARALLEL_READS: usize = 8;

/// A file counts as good until it has been read. The methods that read return whether they have learned anything.
pub(super) struct Contents {
    pub(super) backup: Backup,
    pub(super) snapshot: Option<Examined>,
    /// A file comes after its predecessor.
    names: Vec<FileName>,
    verdicts: BTreeMap<FileName, Result<(), String>>,
    /// The snapshot that each first file describes.
    described: BTreeMap<FileName, State>,
    /// The chain that reaches furthest comes last. Never empty.
    pub(super) chains: Vec<Chain>,
    /// Describes the damaged files. A file that does not belong to any chain is foreign instead.
    pub(super) damage: Vec<String>,
    /// The last revision of the changes that follow another snapshot of this name. Earlier releases overwrite the
    /// snapshot of an overlapping job, and so does a location that cannot refuse a write.
    pub(super) stray_end: Option<i64>,
}

impl Contents {
    pub(super) async fn list(archive: &impl Archive, backup: Backup) -> Result<Self, String> {
        let mut names = archive.list_changes(&backup).await?;
        // A listing is not atomic, so it may have a new file without its predecessor.
        if Chain::new(backup.clone(), names.clone()).is_cut {
            names = archive.list_changes(&backup).await?;
        }
        names.sort_by_key(|name| (name.revision, name.time));
        let (snapshot, verdicts, described, chains, damage, stray_end) = Default::default();
        let mut contents =
            Self { backup, snapshot, names, verdicts, described, chains, damage, stray_end };
        contents.judge();
        Ok(contents)
    }

    pub(super) fn main(&self) -> &Chain {
        self.chains.last().expect("a backup has a chain")
    }

    /// Whether the name of a file, usable or not, has a later time or revision.
    pub(super) fn goes_beyond(&self, time: Time, revision: i64) -> bool {
        self.names.iter().any(|name| name.time > time || name.revision > revision)
    }

    pub(super) fn has_changes(&self) -> bool {
        self.main().is_cut || !self.main().files.is_empty()
    }

    pub(super) fn snapshot_damage(&self) -> Option<&String> {
        self.snapshot.as_ref()?.as_ref().err()
    }

    /// Why a route through this backup has failed, if damage is the reason.
    pub(super) fn obstacle(&self) -> Option<String> {
        let first = self.damage.first()?;
        let needs =
            |damage| format!("the moment needs {}, which is damaged: {damage}", self.backup);
        Some(self.snapshot_damage().map_or_else(|| first.clone(), needs))
    }

    pub(super) async fn read_snapshot(&mut self, archive: &impl Archive) -> Result<bool, String> {
        if self.snapshot.is_some() {
            return Ok(false);
        }
        self.snapshot = Some(archive.examine(&self.backup).await?);
        self.judge();
        Ok(true)
    }

    /// Reads the files of changes, and the snapshot if there are any.
    pub(super) async fn read_all(&mut self, archive: &impl Archive) -> Result<bool, String> {
        let is_new = !self.names.is_empty() && self.read_snapshot(archive).await?;
        Ok(self.read_files(archive, self.names.clone()).await? || is_new)
    }

    /// Finds the foreign files that could pass for the end of a chain, or for a sign that a file is missing.
    pub(super) async fn read_ends(&mut self, archive: &impl Archive) -> Result<bool, String> {
        let ends = self.chains.iter().filter_map(|chain| chain.files.last());
        let ends = BTreeSet::from_iter(ends.chain(self.names.last()).copied());
        let is_new = self.read_files(archive, Vec::from_iter(ends)).await?;
        let has_bad = self.verdicts.values().any(Result::is_err);
        Ok((has_bad && self.read_files(archive, self.names.clone()).await?) || is_new)
    }

    pub(super) async fn read_files(
        &mut self,
        archive: &impl Archive,
        mut names: Vec<FileName>,
    ) -> Result<bool, String> {
        names.retain(|name| !self.verdicts.contains_key(name));
        if names.is_empty() {
            return Ok(false);
        }
        let ends = BTreeSet::from_iter(self.names.iter().map(|it| (it.checksum, it.revision)));
        let backup = &self.backup.clone();
        let mut reads = stream::iter(names)
            .map(
                |name| async move { archive.read_changes(backup, name).await.map(|it| (name, it)) },
            )
            .buffered(PARALLEL_READS);
        let mut outcome = Ok(true);
        while let Some(read) = reads.next().await {
            let Ok((name, content)) = read.map_err(|problem| outcome = Err(problem)) else { break };
            let verdict = name.decode(backup, content).and_then(|changes| {
                let before = ends.range((name.previous, i64::MIN)..=(name.previous, i64::MAX));
                let mut fits = before.map(|(_, revision)| changes.lead(*revision, name)).peekable();
                if name.is_first() {
                    self.described.insert(name, changes.state.clone());
                } else if fits.peek().is_some() && !fits.any(|fits| fits) {
                    return Err(name.misfit(backup));
                }
                Ok(())
            });
            self.verdicts.insert(name, verdict);
        }
        self.judge();
        outcome
    }

    fn judge(&mut self) {
        let (mut usable, mut bad, mut is_stray) = (Vec::new(), Vec::new(), BTreeMap::new());
        self.stray_end = None;
        for &name in &self.names {
            if let Some(Err(problem)) = self.verdicts.get(&name) {
                bad.push((name, problem));
                continue;
            }
            let strays = match (&self.snapshot, self.described.get(&name)) {
                (Some(Ok(snapshot)), Some(state)) => !snapshot.is_described_by(name, state),
                _ => is_stray.get(&name.previous) == Some(&true),
            };
            is_stray.insert(name.checksum, strays);
            if strays { self.stray_end = Some(name.revision) } else { usable.push(name) }
        }

        self.damage.clear();
        if let Some(damage) = self.snapshot_damage() {
            let (backup, is_cut) = (self.backup.clone(), !usable.is_empty());
            self.damage.extend(is_cut.then_some(format!("{backup} is damaged: {damage}")));
            self.chains = vec![Chain { backup, files: Vec::new(), is_cut }];
            return;
        }
        let mut chains = Chain::branches(&self.backup, usable);
        let main = chains.last_mut().expect("a backup has a chain");
        let end = main.files.last().map(|last| (last.revision, last.time));
        for (name, problem) in bad {
            let is_own = match name.is_first() {
                true => end.is_none(),
                false => is_stray.get(&name.previous) == Some(&false),
            };
            if is_own {
                main.is_cut |= Some((name.revision, name.time)) > end;
                self.damage.push(problem.clone());
            }
        }
        self.chains = chains;
    }
}
