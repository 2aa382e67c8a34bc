//! The interface to the members and to the place that holds the backups.

use detcd_api::etcdserverpb::{RangeRequest, RangeResponse};

use crate::Backup;
use crate::changes::Summary;

/// What a stored snapshot holds, or how it is damaged.
pub type Examined = Result<Summary, String>;

/// A future whose error is a sentence for the operator.
pub trait Outcome<T>: Future<Output = Result<T, String>> + Send {}

impl<T, F: Future<Output = Result<T, String>> + Send> Outcome<T> for F {}

/// Any call may fail, and its future may be dropped. Other jobs may use the same place at the same time.
pub trait Site: Sync {
    /// Identifies one endpoint.
    type Member: Send + Sync;
    /// Temporary storage for one snapshot. Dropping the value deletes the snapshot.
    type Scratch: Send + Sync;

    /// The endpoints with their names, in the order in which they are tried.
    fn members(&self) -> impl Outcome<Vec<(String, Self::Member)>>;
    fn read(&self, member: &Self::Member, request: RangeRequest) -> impl Outcome<RangeResponse>;
    fn scratch(&self) -> Result<Self::Scratch, String>;
    /// Replaces the content of `to` with a snapshot, and syncs it.
    fn download(&self, member: &Self::Member, to: &Self::Scratch) -> impl Outcome<()>;
    /// Checks that the snapshot can be restored, and returns its revision.
    fn verify(&self, snapshot: &Self::Scratch) -> impl Outcome<i64>;

    /// The backups, oldest first.
    fn list(&self) -> impl Outcome<Vec<Backup>>;
    /// Makes the snapshot in `from` a durable backup.
    fn store(&self, from: &Self::Scratch, backup: &Backup) -> impl Outcome<()>;
    /// Like [`Self::store`], but changes nothing and returns `false` if the name is taken.
    /// The default suits a place that cannot tell.
    fn store_if_free(&self, from: &Self::Scratch, backup: &Backup) -> impl Outcome<bool> {
        async move { self.store(from, backup).await.map(|()| true) }
    }
    /// Reads a backup. A job asks every few seconds, so remember the result while the file stays the same.
    /// With the default, `None`, the job trusts the names.
    fn examine(&self, _backup: &Backup) -> impl Outcome<Option<Examined>> {
        async { Ok(None) }
    }
    /// It is no error if the backup is already gone, because another job may have removed it.
    fn remove(&self, backup: &Backup) -> impl Outcome<()>;

    fn say(&self, result: &str);
    fn warn(&self, problem: &str);
}
