//! `InitialCorruptCheck`: compares the data of a starting member with that of the other members.

use detcd_runtime::Runtime;
use detcd_runtime::tasks::Tasks;

use super::peer_hashes::peer_hashes;
use super::{Checker, compare};

/// How a member's data relates to that of a majority of the voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    Confirmed,
    Outvoted,
    Undecided,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The members with other data.
    pub members: Vec<u64>,
    pub message: String,
}

impl<R: Runtime> Checker<R> {
    /// Fails at any [difference](Self::difference), as in etcd.
    pub async fn check_at_start(&self) -> Result<(), String> {
        self.difference().await?.map_or(Ok(()), |it| Err(it.message))
    }

    /// Describes which members have other data than this member. Members that do not answer are skipped.
    pub async fn difference(&self) -> Result<Option<Difference>, String> {
        let local = self.replica.state().newest_hash().await.map_err(|error| error.to_string())?;
        let peers = peer_hashes(&self.replica, local.hash.span.revision).await;
        let unequal = compare::unequal(&local, &peers);
        if unequal.is_empty() {
            let compared = peers.iter().filter(|peer| peer.hash() == Some(local.hash)).count();
            match compared {
                0 => tracing::warn!("no other member has data to compare with"),
                _ => tracing::info!(compared, "the data is equal to that of the other members"),
            }
            return Ok(None);
        }
        let (id, peers) = (self.replica.member_id(), names(&unequal));
        let message = format!(
            "{id:x} found data inconsistency with peers: at revision {}, the data differs from that of {peers}; \
             compare the members with `detcdctl endpoint hashkv --cluster`, then remove the damaged member and add \
             it anew",
            local.hash.span.revision
        );
        Ok(Some(Difference { members: unequal, message }))
    }

    #[deprecated(note = "members compare their data all the time; use `Fencing::fence`")]
    pub async fn standing(&self, _tasks: &Tasks<R>) -> Standing {
        match self.replica.fencing().fence() {
            None => Standing::Confirmed,
            Some(fence) if fence.is_outvoted => Standing::Outvoted,
            Some(_) => Standing::Undecided,
        }
    }
}

fn names(ids: &[u64]) -> String {
    ids.iter().map(|id| format!("{id:x}")).collect::<Vec<_>>().join(", ")
}
