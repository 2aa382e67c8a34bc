//! Raises the CORRUPT alarm for members that stay fenced, and ends it when they no longer are.
//!
//! The leader raises it, because a member with another history cannot propose anything.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{MutexGuard, PoisonError};

use detcd_machine::{AlarmCommand, AlarmKind, Command, Requester};
use detcd_runtime::Runtime;
use openraft_rt::Instant;

use super::Comparison;
use super::survey::Survey;
use super::verdict::Verdict;
use crate::divergence::alarm_for;

/// The alarm stops all writes, so a majority first gets this many election timeouts to settle the dispute.
const RAISE_AFTER: u32 = 2;
/// A member ends its own alarm for this many election timeouts after its fence, because the leader may raise it late.
const END_WITHIN: u32 = 15;

/// The members that the last survey found fenced or with another history, including this one.
pub(super) type Sightings = BTreeSet<u64>;

impl<R: Runtime> Comparison<R> {
    fn sightings(&self) -> MutexGuard<'_, Sightings> {
        self.sightings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn sight(&self, survey: &Survey, verdict: &Verdict) {
        let own = verdict.is_fenced.then(|| self.member.replica.member_id());
        *self.sightings() = survey.odd_members().chain(own).collect();
    }

    pub(super) async fn keep_alarms(&self) {
        let (replica, own) = (&self.member.replica, self.member.replica.member_id());
        let timeout = replica.config().election_timeout();
        let mut since = BTreeMap::<u64, R::Instant>::new();
        let (mut checked, mut fenced_at) =
            (BTreeSet::new(), replica.is_fenced().then(R::Instant::now));
        loop {
            // Any client can raise an alarm, and so can etcd's checks. Both change the applied index.
            self.surveyed.notified().await;
            let (sighted, raised) = (self.sightings().clone(), self.raised());
            since.retain(|id, _| sighted.contains(id));
            if replica.leader() == Some(own) {
                if !raised.is_subset(&checked) {
                    replica.evidence().change(|findings| findings.checks_wanted += 1);
                }
                checked.clone_from(&raised);
                for id in sighted.difference(&raised) {
                    if since.entry(*id).or_insert_with(R::Instant::now).elapsed()
                        >= RAISE_AFTER * timeout
                    {
                        tracing::error!(
                            member = format!("{id:x}"),
                            "the data of the members differs"
                        );
                        self.propose_alarm(AlarmCommand::Activate(alarm_for(*id))).await;
                    }
                }
            }
            let is_recent = fenced_at.is_some_and(|at| at.elapsed() < END_WITHIN * timeout);
            if replica.is_fenced() {
                fenced_at = Some(R::Instant::now());
            } else if is_recent && raised.contains(&own) {
                self.propose_alarm(AlarmCommand::Deactivate(alarm_for(own))).await;
                // The proposal may have failed.
                fenced_at = Some(R::Instant::now());
                replica.evidence().suspect();
            }
        }
    }

    /// The members that the replicated CORRUPT alarms name.
    fn raised(&self) -> BTreeSet<u64> {
        self.member.replica.state().with_machine(|machine| {
            let corrupt = machine.alarms().filter(|alarm| alarm.kind == AlarmKind::Corrupt);
            corrupt.map(|alarm| alarm.member).collect()
        })
    }

    async fn propose_alarm(&self, command: AlarmCommand) {
        let proposing = self.member.replica.propose(Requester::Member, Command::Alarm(command));
        if let Err(error) = proposing.await {
            tracing::warn!(%error, "cannot change the CORRUPT alarm");
        }
    }
}
