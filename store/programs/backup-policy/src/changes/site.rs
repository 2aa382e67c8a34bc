//! The input and output that storing changes needs.

use bytes::Bytes;

use super::{Archive, Connection, FileName, Pieces, Summary};
use crate::{Backup, Examined, Outcome, Site};

/// A site whose [`Site::remove`] also removes the changes of the backup, after its snapshot.
/// A failed write may still take effect, even later.
pub trait ChangeSite: Site {
    fn connect(&self, member: &Self::Member) -> impl Outcome<Box<dyn Connection>>;
    /// Replaces the content of `to` with the pieces.
    fn collect(&self, pieces: Pieces, to: &Self::Scratch) -> impl Outcome<()>;
    fn summarize(&self, snapshot: &Self::Scratch) -> impl Outcome<Summary>;

    /// The files with the changes after `backup`, in any order.
    fn list_changes(&self, backup: &Backup) -> impl Outcome<Vec<FileName>>;
    fn read_changes(&self, backup: &Backup, name: FileName) -> impl Outcome<Bytes>;
    /// Stores the file atomically and durably.
    fn write_changes(&self, backup: &Backup, name: FileName, content: Bytes) -> impl Outcome<()>;
}

/// The backups of a site.
pub(super) struct Stored<'a, S>(pub(super) &'a S);

impl<S: ChangeSite> Archive for Stored<'_, S> {
    async fn has(&self, backup: &Backup) -> Result<bool, String> {
        Ok(self.0.list().await?.contains(backup))
    }

    async fn examine(&self, backup: &Backup) -> Result<Examined, String> {
        self.0.examine(backup).await?.ok_or_else(|| format!("this site cannot read {backup}"))
    }

    fn list_changes(&self, backup: &Backup) -> impl Outcome<Vec<FileName>> {
        self.0.list_changes(backup)
    }

    fn read_changes(&self, backup: &Backup, name: FileName) -> impl Outcome<Bytes> {
        self.0.read_changes(backup, name)
    }
}
