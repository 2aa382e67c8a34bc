//! Checks that a request is meant for this member.
//!
//! Another member may have taken over the address of the intended recipient. If it answered, the sender could count one
//! member twice towards a quorum.

use std::sync::{Arc, Mutex, PoisonError};

use tonic::Status;

use crate::reminder::Reminder;
use crate::runtime::Runtime;

/// The ids of this member and its cluster.
#[derive(Clone)]
pub(super) struct Addressee<R: Runtime> {
    cluster_id: u64,
    member_id: u64,
    /// A misconfigured peer retries several times a second.
    warnings: Arc<Mutex<Reminder<R>>>,
}

impl<R: Runtime> Addressee<R> {
    pub(super) fn new(cluster_id: u64, member_id: u64) -> Self {
        Self { cluster_id, member_id, warnings: Arc::default() }
    }

    pub(super) fn ids(&self) -> (u64, u64) {
        (self.cluster_id, self.member_id)
    }

    pub(super) fn check(&self, cluster_id: u64, recipient: u64) -> Result<(), Status> {
        if self.cluster_id != cluster_id {
            if self.is_warning_due() {
                tracing::warn!(
                    mine = format!("{:x}", self.cluster_id),
                    theirs = format!("{cluster_id:x}"),
                    "cluster ID mismatch"
                );
            }
            return Err(detcd_api::Error::ClusterIDMismatch.into());
        }
        if self.member_id != recipient {
            let text = format!(
                "this is member {:x}, and the request is meant for member {recipient:x}",
                self.member_id
            );
            if self.is_warning_due() {
                tracing::warn!("{text}");
            }
            return Err(Status::failed_precondition(text));
        }
        Ok(())
    }

    fn is_warning_due(&self) -> bool {
        self.warnings.lock().unwrap_or_else(PoisonError::into_inner).is_due()
    }
}
