//! Raises the CORRUPT alarm for members that stay fenced, and ends it for members that turn out to be right.
//!
//! The leader raises it, because a member with another history cannot propose anything.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{MutexGuard, PoisonError};

use detcd_machine::{AlarmCommand, AlarmKind, Command, Requester};
use detcd_runtime::Runtime;
use detcd_state::CheckProgress;
use openraft_rt::Instant;

use super::Comparison;
use super::survey::Survey;
use super::verdict::Verdict;
use crate::divergence::alarm_for;

/// The alarm stops all writes, so a majority first gets this many election timeouts to settle the dispute.
const RAISE_AFTER: u32 = 2;
/// A member remembers a conflict for this many election timeouts after the conflict and its alarms have ended. The
/// leader may raise an alarm late, and etcd's checks may blame a member that turns out to be right.
const END_WITHIN: u32 = 15;

/// What the last survey has found.
#[derive(Debug, Clone, Default)]
pub(super) struct Sightings {
    /// The members that are fenced or have another history, including this one.
    odd: BTreeSet<u64>,
    /// The other members that have this member's data and are not fenced.
    agreeing: BTreeSet<u64>,
    check_index: u64,
    has_conflict: bool,
}

impl<R: Runtime> Comparison<R> {
    fn sightings(&self) -> MutexGuard<'_, Sightings> {
        self.sightings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn sight(&self, survey: &Survey, verdict: &Verdict) {
        let own = verdict.is_fenced.then(|| self.member.replica.member_id());
        *self.sightings() = Sightings {
            odd: survey.odd_members().chain(own).collect(),
            agreeing: survey.agreeing_members().collect(),
            check_index: survey.check_index,
            has_conflict: verdict.has_conflict,
        };
    }

    pub(super) async fn keep_alarms(&self) {
        let (replica, own) = (&self.member.replica, self.member.replica.member_id());
        let timeout = replica.config().election_timeout();
        let mut since = BTreeMap::<u64, R::Instant>::new();
        let (mut checked, mut conflict_at) = (BTreeSet::new(), R::Instant::now());
        let (mut checked_alarm, mut has_asked) = (0, false);
        let is_member = |id: &u64| replica.cluster().members().iter().any(|it| it.id == *id);
        loop {
            // Any client can raise an alarm, and so can etcd's checks. Both change the applied index.
            self.surveyed.notified().await;
            let (Sightings { odd: sighted, agreeing, check_index, has_conflict }, raised) =
                (self.sightings().clone(), self.raised());
            since.retain(|id, _| sighted.contains(id));
            if replica.leadership().leader() == Some(own) {
                // An alarm may be raised again for a new difference, which the last check has not seen. The new check
                // waits for the open disputes, because it would restart their comparison.
                let last_alarm = replica.state().last_corrupt_alarm();
                let is_unexplained = last_alarm > checked_alarm && sighted.is_empty();
                if is_unexplained || !raised.is_subset(&checked) {
                    checked_alarm = last_alarm;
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
            let is_fenced = replica.fencing().is_fenced();
            if !replica.evidence().findings().has_recent_conflict {
                conflict_at = R::Instant::now();
                continue;
            }
            // Request surveys even in an idle cluster, because only a survey wakes this loop and stores the findings.
            self.is_unsettled.store(true, Relaxed);
            // Without a leader, the member cannot know the alarms. A blamed member may take any time to answer.
            if has_conflict
                || is_fenced
                || replica.leadership().present_leader().is_none()
                || raised.iter().any(is_member)
            {
                conflict_at = R::Instant::now();
            } else if conflict_at.elapsed() >= END_WITHIN * timeout {
                replica.evidence().change(|findings| findings.has_recent_conflict = false);
            }
            if is_fenced {
                continue;
            }
            if raised.contains(&own) {
                self.end_alarm(own).await;
            }
            // A blamed member may have missed the conflict. Only a check after the alarm shows that its data is right.
            let blamed = &raised & &agreeing;
            if check_index > replica.state().last_corrupt_alarm() {
                for id in &blamed {
                    self.end_alarm(*id).await;
                }
            }
            // After a restart, this member cannot tell whether its last check came after the alarm. The leader requests
            // only one check per alarm, so this member must request another.
            let is_forgotten = replica.state().check_progress() == CheckProgress::Done { index: 0 };
            let needs_check = is_forgotten && !blamed.is_empty() && sighted.is_empty();
            if needs_check && !has_asked {
                replica.evidence().change(|findings| findings.checks_wanted += 1);
            }
            has_asked = needs_check;
        }
    }

    /// The members that the replicated CORRUPT alarms name.
    fn raised(&self) -> BTreeSet<u64> {
        self.member.replica.state().with_machine(|machine| {
            let corrupt = machine.alarms().filter(|alarm| alarm.kind == AlarmKind::Corrupt);
            corrupt.map(|alarm| alarm.member).collect()
        })
    }

    async fn end_alarm(&self, member: u64) {
        self.propose_alarm(AlarmCommand::Deactivate(alarm_for(member))).await;
        // The proposal may have failed.
        self.member.replica.evidence().suspect();
    }

    async fn propose_alarm(&self, command: AlarmCommand) {
        let proposing = self.member.replica.propose(Requester::Member, Command::Alarm(command));
        if let Err(error) = proposing.await {
            tracing::warn!(%error, "cannot change the CORRUPT alarm");
        }
    }
}
