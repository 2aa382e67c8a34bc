//! What a move needs from the running etcd member, besides its files.

use bytes::Bytes;
use detcd_api::etcdserverpb::{RangeRequest, RangeResponse};
use detcd_etcd_format::FileMember;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;

/// Every call must reach the member that is being moved. An error is a message for the operator.
pub trait Etcd: Send + Sync {
    fn snapshot(&self) -> BoxStream<'_, Result<Bytes, String>>;
    /// Whether a snapshot can lack the changes of its last applied entry.
    fn has_unreliable_snapshots(&self) -> bool;
    fn range(&self, request: RangeRequest) -> BoxFuture<'_, Result<RangeResponse, String>>;
    /// Deletes a key, and returns the revision in the response.
    fn delete(&self, key: Bytes) -> BoxFuture<'_, Result<i64, String>>;
    fn is_running(&self) -> bool;
    /// Returns when etcd can no longer write or answer.
    fn kill(&self) -> BoxFuture<'_, Result<(), String>>;
    /// Whether detcd answers at the peer URLs of another member.
    fn has_moved<'a>(&'a self, member: &'a FileMember) -> BoxFuture<'a, bool>;
    fn report(&self, progress: Progress);
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    Copying,
    Converting,
    Comparing,
    /// The copy differs as described, so the conversion starts again one entry earlier.
    ReplayingLastEntry(String),
    /// This member is ready, but the listed ones are not.
    Waiting(Vec<FileMember>),
    /// This member is not ready at the moment, for the given reason.
    Delayed(String),
    Switching,
}
