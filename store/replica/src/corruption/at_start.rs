//! `InitialCorruptCheck`: compares the data of a starting member with that of the other members.

use std::time::Duration;

use detcd_machine::{Alarm, AlarmKind, SpanHash};
use detcd_runtime::Runtime;
use detcd_runtime::tasks::Tasks;

use super::peer_hashes::{peer_hash, peer_hashes, peer_hashes_within};
use super::{Checker, compare};

/// Each comparison makes all members read their data.
const COMPARISONS_MAX: u32 = 5;
/// The longest pause between two checks of a wrong member, in election timeouts.
const PAUSE_MAX: u32 = 64;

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
        let local = self.replica.hash_at(0).await.map_err(|error| error.to_string())?;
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

    /// Waits at least ten election timeouts for a majority, because other members may still be starting.
    /// If the majority confirms this member, a task follows each wrong member until its repair.
    pub async fn standing(&self, tasks: &Tasks<R>) -> Standing {
        for attempt in 0..COMPARISONS_MAX {
            R::sleep(attempt * self.replica.config().election_timeout()).await;
            if let Some((local, members)) = self.newest_hashes().await
                && compare::is_disputed(&local, &members) == Some(false)
            {
                let outvoted = compare::outvoted(&members);
                let hashes = members.iter().filter_map(|it| Some((it.member_id, it.hash()?)));
                for (id, wrong) in hashes.filter(|(id, _)| outvoted.contains(id)) {
                    tracing::error!(
                        member = format!("{id:x}"),
                        "a member's data differs from the majority's"
                    );
                    self.replica.suspects().insert(id);
                    tasks.until_stop(Self { replica: self.replica.clone() }.follow(id, wrong));
                }
                return Standing::Confirmed;
            }
            if self.is_outvoted().await {
                return Standing::Outvoted;
            }
            tracing::warn!(
                "the data of the members differs, and no majority agrees; start all members"
            );
        }
        Standing::Undecided
    }

    /// Reports the member until it has the majority's data or is removed.
    async fn follow(self, member: u64, mut wrong: SpanHash) {
        let mut pause = 1;
        while self.replica.members().iter().any(|it| it.id == member) {
            self.report(member, wrong).await;
            R::sleep(pause * self.replica.config().election_timeout()).await;
            pause = PAUSE_MAX.min(2 * pause);
            match self.hash_beside_majority(member).await {
                Some((theirs, right)) if theirs == right => break,
                // A compaction makes the earlier hash useless.
                Some((theirs, right)) if theirs.span == right.span => wrong = theirs,
                _ => {}
            }
        }
        self.replica.suspects().remove(&member);
    }

    /// The hashes of the member and of a majority at the member's revision, which this member may lack.
    async fn hash_beside_majority(&self, member: u64) -> Option<(SpanHash, SpanHash)> {
        let revision = self.hash_of(member, 0).await?.span.revision;
        // The others must have applied the revision.
        R::sleep(2 * self.replica.heartbeat()).await;
        let peers = peer_hashes_within(&self.replica, revision, self.patience()).await;
        let theirs = peers.iter().find(|it| it.member_id == member)?.hash()?;
        let members = self.with_own(self.replica.hash_at(revision).await.ok(), peers);
        Some((theirs, compare::confirmed(&members)?.hash))
    }

    async fn hash_of(&self, member: u64, revision: i64) -> Option<SpanHash> {
        let asking = peer_hash(&self.replica, member, revision);
        Some(R::timeout(self.patience(), asking).await.ok()??.hash)
    }

    fn patience(&self) -> Duration {
        PAUSE_MAX * self.replica.config().election_timeout()
    }

    /// Raises the CORRUPT alarm, so that the member repairs itself.
    async fn report(&self, member: u64, wrong: SpanHash) {
        let (replica, revision) = (&self.replica, wrong.span.revision);
        let is_raised = || replica.alarms().contains(&Alarm { kind: AlarmKind::Corrupt, member });
        if replica.read_barrier().await.is_err() || is_raised() {
            return;
        }
        // The member may have rejoined by now, and nothing would end a late alarm.
        if self.hash_of(member, revision).await == Some(wrong) && !is_raised() {
            self.alarm(member, revision).await;
        }
    }
}

fn names(ids: &[u64]) -> String {
    ids.iter().map(|id| format!("{id:x}")).collect::<Vec<_>>().join(", ")
}
