//! Creates a complete database in an empty directory, for example from a snapshot file.

use std::sync::Arc;

use bytes::Bytes;
use detcd_config::Sizes;
use detcd_machine::{MetaKey, Revision, RowRef, SortedRestorer};
use detcd_runtime::Disk;

use super::error::Error;
use super::files::{Claim, NamedFile, Registry, draft_name, sync_dir};
use super::history::{Appender, History, KeyMerge, Limits};
use super::last_applied::{Identity, LastApplied};
use super::open;
use super::restore::refused;
use super::root::{Format, Root};
use super::view::{Meta, View};

/// A database under construction. It is marked as if it had been installed from a leader's snapshot, because only then
/// may a member start with a database that is ahead of its log. [`finish`](Self::finish) gives the root its final name.
pub struct StateBuilder<'a> {
    disk: &'a dyn Disk,
    identity: Identity,
    draft: Claim,
    rows: Appender,
    meta: Meta,
}

impl<'a> StateBuilder<'a> {
    /// Creates the database for the member `identity`. All methods of this type block the thread.
    pub fn new(disk: &'a dyn Disk, identity: Identity) -> Result<Self, Error> {
        open::clear(disk)?;
        let registry = Arc::<Registry>::default();
        let draft = registry.claim(draft_name(registry.new_id()));
        NamedFile::create(disk, &draft.name)?;
        sync_dir(disk)?;
        let rows = Appender::new(History::default(), registry, Limits::new(&Sizes::default()));
        Ok(Self { disk, identity, draft, rows, meta: Meta::default() })
    }

    pub fn meta(&mut self, meta: impl IntoIterator<Item = (MetaKey, Bytes)>) {
        meta.into_iter().for_each(|(key, value)| self.meta.set(key, Some(&value)));
    }

    /// Adds a row. Rows must be added in the order of their revisions.
    pub fn row(&mut self, revision: Revision, row: RowRef<'_>) -> Result<(), Error> {
        self.rows.row(self.disk, revision, row)
    }

    /// Fails if a member could not start with the added rows and the metadata `meta`.
    pub fn verify(&mut self, meta: Vec<(MetaKey, Bytes)>) -> Result<(), Error> {
        self.rows.sync(self.disk)?;
        let (sizes, mut restorer) = (Sizes::default(), SortedRestorer::new(meta).map_err(refused)?);
        let mut merge = KeyMerge::new(&self.rows.history, Limits::new(&sizes))?;
        while !merge.is_finished() {
            restorer.rows(&merge.take(sizes.chunk_bytes)?).map_err(refused)?;
        }
        restorer.finish().map(drop).map_err(refused)
    }

    /// Stores `last_applied`, makes the database durable, and gives the root its final name.
    pub fn finish(mut self, last_applied: &LastApplied) -> Result<(), Error> {
        self.rows.sync(self.disk)?;
        let view = View::received(self.rows.history, self.meta, last_applied.clone());
        Root::draft(self.disk, &self.draft, Format::Segments, self.identity, &view)?;
        self.draft.publish(self.disk)
    }
}
