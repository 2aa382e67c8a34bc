//! Compares key-space hashes across members, to detect corruption that a member's own checksums miss.

mod at_start;
mod compare;
mod peer_hashes;
mod quarantine;

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_machine::{Alarm, AlarmCommand, AlarmKind, Command, Requester};
use detcd_runtime::Runtime;
use detcd_state::HashAnswer;
use openraft_rt::Instant as _;

pub use self::at_start::{Difference, Standing};
use self::compare::Verdict;
use self::peer_hashes::{PeerHash, peer_hashes, peer_hashes_within};
pub(crate) use self::quarantine::Quarantine;
use crate::Replica;

pub struct Checker<R: Runtime> {
    pub replica: Replica<R>,
}

impl<R: Runtime> Checker<R> {
    /// Adds this member's hash to those of the other members.
    fn with_own(&self, answer: Option<HashAnswer>, mut peers: Vec<PeerHash>) -> Vec<PeerHash> {
        let member_id = self.replica.member_id();
        let is_voter = self.replica.members().iter().any(|it| it.id == member_id && !it.is_learner);
        peers.push(PeerHash { member_id, is_voter, answer });
        peers
    }

    /// Whether a majority of the voters agrees on data that differs from this member's.
    pub async fn is_outvoted(&self) -> bool {
        let Ok(newest) = self.replica.hash_at(0).await else { return false };
        let compactions =
            self.replica.state().with_machine(|it| it.compaction_hashes().collect::<Vec<_>>());
        for hash in [newest.hash].into_iter().chain(compactions) {
            if self.is_outvoted_on(HashAnswer { hash, ..newest }).await {
                return true;
            }
        }
        // A majority may lack this member's revision: others lag, or wrong data made a transaction write only here.
        let peers = peer_hashes(&self.replica, 0).await;
        let reached: BTreeSet<_> =
            peers.iter().filter_map(|peer| Some(peer.hash()?.span.revision)).collect();
        for revision in reached.into_iter().filter(|it| *it < newest.hash.span.revision) {
            if let Ok(local) = self.replica.hash_at(revision).await
                && self.is_outvoted_on(local).await
            {
                return true;
            }
        }
        false
    }

    async fn is_outvoted_on(&self, local: HashAnswer) -> bool {
        let peers = peer_hashes(&self.replica, local.hash.span.revision).await;
        compare::outvoted(&self.with_own(Some(local), peers)).contains(&self.replica.member_id())
    }

    /// False if a majority shares this member's data. Otherwise true if any member differs, and else `None`.
    pub async fn is_disputed(&self) -> Option<bool> {
        let (local, members) = self.newest_hashes().await?;
        compare::is_disputed(&local, &members)
    }

    /// This member's newest hash, and the hashes of all members for the same revision.
    async fn newest_hashes(&self) -> Option<(HashAnswer, Vec<PeerHash>)> {
        let begin = R::Instant::now();
        let local = self.replica.hash_at(0).await.ok()?;
        let limit = self.replica.config().request_timeout() + 4 * begin.elapsed();
        // The followers must have applied the revision.
        R::sleep_until(begin + 2 * self.replica.heartbeat()).await;
        let peers = peer_hashes_within(&self.replica, local.hash.span.revision, limit).await;
        Some((local, self.with_own(Some(local), peers)))
    }

    /// Compares hashes at the current revision every `interval` while this member is the leader.
    pub async fn check_regularly(&self, interval: Duration) {
        loop {
            R::sleep(interval).await;
            if self.leads() {
                self.check_newest().await;
            }
        }
    }

    async fn check_newest(&self) {
        let Ok(before) = self.replica.hash_at(0).await else { return };
        let peers = peer_hashes(&self.replica, before.hash.span.revision).await;
        if self.replica.read_barrier().await.is_err() {
            return;
        }
        let Ok(after) = self.replica.hash_at(0).await else { return };
        let own = self.replica.member_id();
        if let Some(mut id) = compare::damaged(own, (&before, &after), &peers) {
            // etcd blames a follower even if only the leader differs. A repair needs the right member.
            if self.replica.config().self_repair
                && compare::outvoted(&self.with_own(Some(before), peers)).contains(&own)
            {
                id = own;
            }
            self.alarm(id, before.hash.span.revision).await;
        }
    }

    /// Compares the hashes of compactions while this member is the leader.
    pub async fn check_compactions(&self, interval: Duration) {
        let mut checked = 0;
        loop {
            R::sleep(interval).await;
            if self.leads() {
                self.check_new_compactions(&mut checked).await;
                tracing::info!("checked-revision" = checked, "finished compaction hash check");
            }
        }
    }

    /// Compares the members' hashes for the compactions after revision `checked`, newest first. Stops at the first
    /// compaction on which all members agree, or for which a member is found corrupt.
    async fn check_new_compactions(&self, checked: &mut i64) {
        let (revision, hashes) = self.replica.state().with_machine(|machine| {
            (machine.revision(), machine.compaction_hashes().collect::<Vec<_>>())
        });
        for hash in hashes.into_iter().filter(|hash| hash.span.revision > *checked) {
            let local = HashAnswer { revision, hash };
            let peers = peer_hashes(&self.replica, hash.span.revision).await;
            match compare::compaction(self.replica.member_id(), &local, &peers) {
                Verdict::Unknown => continue,
                Verdict::Equal => *checked = hash.span.revision,
                Verdict::Damaged(mut ids) => {
                    // etcd counts learners too, and may then blame the whole cluster. That alarm prevents every repair.
                    let outvoted = compare::outvoted(&self.with_own(Some(local), peers));
                    if self.replica.config().self_repair && !outvoted.is_empty() {
                        ids = outvoted;
                    }
                    for id in ids {
                        self.alarm(id, hash.span.revision).await;
                    }
                }
            }
            return;
        }
    }

    fn leads(&self) -> bool {
        self.replica.leader() == Some(self.replica.member_id())
    }

    async fn alarm(&self, member: u64, revision: i64) {
        tracing::error!(
            member = format!("{member:x}"),
            revision,
            "the data of the members differs"
        );
        let alarm = Alarm { kind: AlarmKind::Corrupt, member };
        let raise = Command::Alarm(AlarmCommand::Activate(alarm));
        if let Err(error) = self.replica.propose(Requester::Member, raise).await {
            tracing::warn!(%error, "failed to raise the CORRUPT alarm");
        }
    }
}
