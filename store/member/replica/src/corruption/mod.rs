//! etcd's checks: they compare hashes of the key space, and raise the CORRUPT alarm.

mod at_start;
mod compare;
mod peer_hashes;

use std::time::Duration;

use detcd_machine::{Alarm, AlarmCommand, AlarmKind, Command, Requester};
use detcd_runtime::Runtime;
use detcd_state::HashAnswer;

pub use self::at_start::{Difference, Standing};
use self::compare::Verdict;
use self::peer_hashes::{PeerHash, peer_hashes};
use crate::Replica;

pub struct Checker<R: Runtime> {
    pub replica: Replica<R>,
}

impl<R: Runtime> Checker<R> {
    /// Adds this member's hash to those of the other members.
    fn with_own(&self, answer: Option<HashAnswer>, mut peers: Vec<PeerHash>) -> Vec<PeerHash> {
        let member_id = self.replica.member_id();
        let is_voter =
            self.replica.cluster().members().iter().any(|it| it.id == member_id && !it.is_learner);
        assert!(peers.iter().all(|it| it.member_id != member_id), "this member's hash counts once");
        peers.push(PeerHash { member_id, is_voter, answer });
        peers
    }

    /// Whether a majority of the voters agrees on data that differs from this member's.
    #[deprecated(note = "members compare their data all the time; use `Fencing::fence`")]
    pub async fn is_outvoted(&self) -> bool {
        self.replica.fencing().fence().is_some_and(|fence| fence.is_outvoted)
    }

    /// Whether another member has other data, and no majority shares this member's.
    #[deprecated(note = "members compare their data all the time; use `Fencing::fence`")]
    pub async fn is_disputed(&self) -> Option<bool> {
        Some(self.replica.fencing().is_fenced())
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
        let Ok(before) = self.replica.state().newest_hash().await else { return };
        let peers = peer_hashes(&self.replica, before.hash.span.revision).await;
        if self.replica.read_barrier().await.is_err() {
            return;
        }
        let Ok(after) = self.replica.state().newest_hash().await else { return };
        let own = self.replica.member_id();
        if let Some(mut id) = compare::damaged(own, (&before, &after), &peers) {
            // etcd blames a follower even if only the leader differs.
            if compare::outvoted(&self.with_own(Some(before), peers)).contains(&own) {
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
                    if !outvoted.is_empty() {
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
        self.replica.leadership().leader() == Some(self.replica.member_id())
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
