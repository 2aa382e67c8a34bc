//! `InitialCorruptCheck`: compares the data of a starting member with that of the other members.

use std::sync::atomic::Ordering::SeqCst;

use detcd_machine::{Alarm, AlarmKind};
use detcd_runtime::Runtime;

use super::peer_hashes::{peer_hash, peer_hashes};
use super::{Checker, compare};
use crate::Replica;

/// Each comparison makes all members read their data.
const COMPARISONS_MAX: u32 = 5;

/// How a member's data relates to that of a majority of the voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    Confirmed,
    Outvoted,
    Undecided,
}

impl<R: Runtime> Replica<R> {
    /// A quarantined member takes no part in Raft. Otherwise a wrong member could get its vote, send it a snapshot,
    /// and so create a majority for the wrong data.
    pub fn set_quarantined(&self, is_quarantined: bool) {
        self.inner.is_quarantined.store(is_quarantined, SeqCst);
        self.inner.leadership.raft.runtime_config().elect(!is_quarantined);
    }

    pub(crate) fn is_quarantined(&self) -> bool {
        self.inner.is_quarantined.load(SeqCst)
    }
}

impl<R: Runtime> Checker<R> {
    /// Fails at any [difference](Self::difference), as in etcd.
    pub async fn check_at_start(&self) -> Result<(), String> {
        self.difference().await?.map_or(Ok(()), Err)
    }

    /// Describes which members have other data than this member. Members that do not answer are skipped.
    pub async fn difference(&self) -> Result<Option<String>, String> {
        let local = self.replica.hash_at(0).await.map_err(|error| error.to_string())?;
        let peers = peer_hashes(&self.replica, local.hash.span.revision).await;
        let unequal = compare::unequal(&local, &peers);
        if unequal.is_empty() {
            let compared = peers.iter().filter(|peer| peer.answer.is_some()).count();
            match compared {
                0 => tracing::warn!("no other member has data to compare with"),
                _ => tracing::info!(compared, "the data is equal to that of the other members"),
            }
            return Ok(None);
        }
        let (id, peers) = (self.replica.member_id(), names(&unequal));
        Ok(Some(format!(
            "{id:x} found data inconsistency with peers: at revision {}, the data differs from that of {peers}; \
             compare the members with `detcdctl endpoint hashkv --cluster`, then remove the damaged member and add \
             it anew",
            local.hash.span.revision
        )))
    }

    /// Waits at least ten election timeouts for a majority, because other members may still be starting.
    pub async fn standing(&self) -> Standing {
        for attempt in 0..COMPARISONS_MAX {
            R::sleep(attempt * self.replica.config().election_timeout()).await;
            if self.is_outvoted().await {
                return Standing::Outvoted;
            }
            if self.is_disputed().await == Some(false) {
                return Standing::Confirmed;
            }
            tracing::warn!(
                "the data of the members differs, and no majority agrees; start all members"
            );
        }
        Standing::Undecided
    }

    /// Raises the CORRUPT alarm for the members that differ from a majority, so that they repair themselves.
    pub async fn report_outvoted(self) {
        let replica = &self.replica;
        for attempt in 0..COMPARISONS_MAX {
            R::sleep(attempt * attempt * replica.config().election_timeout()).await;
            while replica.read_barrier().await.is_err() {
                R::sleep(replica.heartbeat()).await;
            }
            let Some((local, members)) = self.newest_hashes().await else { continue };
            if members.iter().all(|it| it.answer.is_some_and(|it| it.hash == local.hash)) {
                return;
            }
            let (outvoted, revision) = (compare::outvoted(&members), local.hash.span.revision);
            for wrong in members.iter().filter(|it| outvoted.contains(&it.member_id)) {
                // The member may have rejoined while a slow peer answered. Nothing would end a late alarm.
                let again = peer_hash(replica, wrong.member_id, revision).await;
                let alarm = Alarm { kind: AlarmKind::Corrupt, member: wrong.member_id };
                if again.map(|it| it.hash) == wrong.answer.map(|it| it.hash)
                    && !replica.alarms().contains(&alarm)
                {
                    self.alarm(wrong.member_id, revision).await;
                }
            }
        }
    }
}

fn names(ids: &[u64]) -> String {
    ids.iter().map(|id| format!("{id:x}")).collect::<Vec<_>>().join(", ")
}
