//! Sends requests to all members after the faults, and checks that an intact quorum brings the others back.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_node::observer::Observation;
use futures_util::future::join_all;
use jepsen_like::workload::everything;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::volumes::Cause;
use super::{Accidents, POLL};
use crate::plan::Plan;
use crate::run::checks::findings::seconds;
use crate::run::checks::serving_check::serving_put;
use crate::workload::Session;

const ATTEMPT: Duration = Duration::from_secs(1);
/// The pause between two rounds of requests, and before a supervisor starts a stopped member again.
const PAUSE: Duration = Duration::from_millis(400);
/// How long requests go on after the members have had time to notice a conflict.
const AFTERMATH: Duration = Duration::from_secs(3);

impl Accidents {
    /// Waits until all founders serve. Before that, the cluster may not know that they have run.
    pub(in crate::run) async fn founders_serve(&self, limit: Duration) {
        let deadline = self.now() + limit;
        while let Some(member) =
            self.members.all().find(|member| self.members.cluster.look(*member, 0).is_none())
        {
            if self.now() >= deadline {
                let message = format!("member {member} does not start, although it had no fault");
                return self.findings.add("liveness: service", message);
            }
            SimRuntime::sleep(POLL).await;
        }
    }

    /// Takes back the volumes of other members. Nothing else needs an operator.
    pub(in crate::run) fn correct_mix_ups(&self) {
        for member in self.members.all() {
            if self.copy(member).volume.owner.is_some_and(|owner| owner != member) {
                self.stop_and_copy(member);
                let own = self.shelf.lock().displaced.remove(&member);
                self.attach(member, own.expect("a foreign volume has displaced another one"));
                self.members.log.note(&format!("member {member} gets its previous volume back"));
            }
        }
    }

    /// `sessions` has one session for each member.
    pub(in crate::run) async fn recover(
        &self,
        plan: &Plan,
        mut sessions: Vec<Session>,
        limit: Duration,
    ) {
        let (healed, mut asked_from) = (self.now(), self.now());
        loop {
            self.members.all().for_each(|member| self.members.processes.restart(member));
            let asking = self.members.all().zip(&mut sessions).map(|(member, it)| ask(member, it));
            let serving: BTreeSet<usize> = join_all(asking).await.into_iter().flatten().collect();
            self.ledger.lock().update();
            let (now, due) = (self.now(), self.must_serve(plan));
            if due.is_empty() {
                asked_from = now;
            }
            let missing: Vec<_> = due.difference(&serving).collect();
            let is_late = !missing.is_empty() && now >= asked_from + limit;
            if is_late && !self.waits_for_operator(plan, &missing, now - limit / 2).await {
                let message = format!(
                    "the members {missing:?} do not serve, although a quorum has been intact and \
                     connected for {}",
                    seconds(now - asked_from)
                );
                return self.findings.add_since(asked_from, "liveness: accidents", message);
            }
            let conflicts = self.ledger.lock().conflicts.clone();
            let is_settled = conflicts.is_empty() && serving.len() == self.members.count();
            let newest = conflicts.iter().map(|conflict| conflict.from).fold(healed, Duration::max);
            let is_over = now >= (newest + self.grace + AFTERMATH).min(healed + limit);
            if is_settled || is_late || (is_over && missing.is_empty()) {
                for conflict in conflicts.into_iter().filter(|it| it.from + self.grace <= now) {
                    self.expect_alarm(conflict).await;
                }
                return;
            }
            SimRuntime::sleep(PAUSE).await;
        }
    }

    /// A changed value is left to the operator if no repair may replace it, or if the members cannot tell it from the
    /// true one. An alarm must then say so, or an error of each `missing` member after `since`.
    async fn waits_for_operator(&self, plan: &Plan, missing: &[&usize], since: Duration) -> bool {
        // As in etcd, the alarm for the whole cluster outlasts the value that has caused it.
        let was_changed = !self.ledger.lock().changed_values.is_empty();
        let names_no_member = |alarm: &str| !alarm.contains("memberID");
        if was_changed
            && !plan.cluster.corruption_checks.is_zero()
            && self.shows_alarm(names_no_member).await
        {
            return true;
        }
        let has_wrong_values = self.members.all().any(|it| !self.ledger.lock().has_true_values(it));
        let is_undecidable = {
            let ledger = self.ledger.lock();
            // A member that lags may need a snapshot, and is no second opinion afterwards.
            let applied = BTreeSet::from_iter(ledger.volumes.all().map(|(_, it)| it.applied));
            ledger.has_copies || applied.len() > 1
        };
        // etcd's checks blame the whole cluster while they see no majority, which prevents repairs.
        let may_repair = plan.cluster.self_repair && plan.cluster.corruption_checks.is_zero();
        // As in etcd, `InitialCorruptCheck` stops a member at any difference, even if its own data is right.
        let are_stopped = !plan.cluster.self_repair
            && missing.iter().all(|member| self.has_stopped_at_difference(**member, since));
        let is_disputed = has_wrong_values
            && (is_undecidable || !may_repair)
            && (are_stopped || self.shows_alarm(|_| true).await);
        is_disputed
            || (was_changed && !plan.cluster.self_repair && self.blame_only_emptied(missing).await)
    }

    /// Whether each of `members` reports a CORRUPT alarm, and all those alarms blame members with emptied volumes.
    /// Without self-repair, a member with an emptied volume cannot end its alarm.
    async fn blame_only_emptied(&self, members: &[&usize]) -> bool {
        let is_emptied = |it: &usize| self.ledger.lock().volumes.of(*it).has(Cause::Emptied);
        let ids = self.members.all().filter(is_emptied).filter_map(|it| self.members.id(it));
        let names = Vec::from_iter(ids.map(|id| format!("memberID:{id} ")));
        let names_emptied = |alarm: &String| names.iter().any(|name| alarm.contains(name));
        let answers = join_all(members.iter().map(|member| self.alarms(**member))).await;
        let mut shown = answers.into_iter().map(Option::unwrap_or_default);
        shown.all(|alarms| !alarms.is_empty() && alarms.iter().all(names_emptied))
    }

    /// Whether the member is down or starting, and its initial check has failed after `since`.
    fn has_stopped_at_difference(&self, member: usize, since: Duration) -> bool {
        let records = self.members.records();
        let mut own = records.iter().rev().filter(|it| it.member == member && it.time >= since);
        let verdict = own.find_map(|record| match &record.observation {
            Observation::Failed { reason } => Some(reason.contains("data inconsistency")),
            _ => None,
        });
        verdict == Some(true) && self.members.cluster.look(member, 0).is_none()
    }

    /// With one history, valid elections and an intact quorum, all members with true values must serve, or without
    /// self-repair the intact ones.
    fn must_serve(&self, plan: &Plan) -> BTreeSet<usize> {
        let ledger = self.ledger.lock();
        let is_possible = ledger.histories.split.is_none()
            && ledger.invalid_elections.is_empty()
            && ledger.volumes.are_quorum(|member, _| ledger.is_intact(member));
        let is_due = |member: &usize| match plan.cluster.self_repair {
            true => ledger.has_true_values(*member),
            false => ledger.is_intact(*member),
        };
        self.members.all().filter(|member| is_possible && is_due(member)).collect()
    }
}

/// Returns the member if it answers a read from its own state, a write and a linearizable read.
async fn ask(member: usize, session: &mut Session) -> Option<usize> {
    let mut serves = true;
    for request in [everything(true, 0), serving_put(session), everything(false, 0)] {
        serves &= session.call(member, request, ATTEMPT).await.is_some();
    }
    serves.then_some(member)
}
