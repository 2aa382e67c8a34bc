//! Checks that a request is meant for this member.
//!
//! Another member may have taken over the address of the intended recipient. If it answered, the sender could count one
//! member twice towards a quorum.

use tonic::Status;

/// The ids of this member and its cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct Addressee {
    cluster_id: u64,
    member_id: u64,
}

impl Addressee {
    pub(super) fn new(cluster_id: u64, member_id: u64) -> Self {
        Self { cluster_id, member_id }
    }

    pub(super) fn ids(self) -> (u64, u64) {
        (self.cluster_id, self.member_id)
    }

    pub(super) fn check(self, cluster_id: u64, recipient: u64) -> Result<(), Status> {
        if self.cluster_id != cluster_id {
            tracing::warn!(
                mine = format!("{:x}", self.cluster_id),
                theirs = format!("{cluster_id:x}"),
                "cluster ID mismatch"
            );
            return Err(detcd_api::Error::ClusterIDMismatch.into());
        }
        if self.member_id != recipient {
            let text = format!(
                "this is member {:x}, and the request is meant for member {recipient:x}",
                self.member_id
            );
            tracing::warn!("{text}");
            return Err(Status::failed_precondition(text));
        }
        Ok(())
    }
}
