//! The input and output that storing changes needs.

use bytes::Bytes;

use super::{Connection, FileName, Pieces, Summary};
use crate::{Backup, Outcome, Site};

/// A site whose [`Site::remove`] also removes the changes of the backup. A failed write may still take effect, even later.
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
