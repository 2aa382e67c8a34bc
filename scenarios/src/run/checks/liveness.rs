//! Checks that the healed cluster serves requests, that its members converge, and that watches receive all events.
//!
//! Each check has a deadline in simulated time, and reports a missed deadline under its own name.

use std::time::Duration;

use detcd_node::runtime::Disk;
use detcd_node::wal::TORN_TAIL;
use jepsen_like::calls::{LASTING_TTL, Log};
use jepsen_like::history::{CompactRequest, LeaseRequest, LeaseResponse, Request, Response};
use jepsen_like::workload::everything;
use openraft_rt::AsyncRuntime;
use sim::cluster::Status;
use sim::{SimRuntime, World};

use super::findings::{Findings, seconds};
use super::recoverable;
use super::serving_check::serving_put;
use crate::plan::Plan;
use crate::run::actors::callers::Callers;
use crate::run::cluster::members::Members;
use crate::run::model_log::ModelLog;
use crate::run::operator::membership_changes::Changes;
use crate::workload::{Operator, Progress, Session, StopSign};

const POLL: Duration = Duration::from_millis(50);
/// The interval between checks for remaining leases. The store expires leases twice a second.
const LEASE_POLL: Duration = Duration::from_millis(250);
/// The interval between writes that advance the revision. They are needed because some watches start fifty revisions in
/// the future.
const WRITE_INTERVAL: Duration = Duration::from_millis(200);
/// The timeout of one request.
pub(crate) const ATTEMPT: Duration = Duration::from_secs(2);

pub(crate) struct Liveness {
    pub(crate) world: World,
    pub(crate) members: Members,
    /// The queue of membership changes. `operator` is set only if the plan has such changes.
    pub(crate) changes: Changes,
    pub(crate) operator: Option<Operator>,
    pub(crate) session: Session,
    pub(crate) findings: Findings,
    pub(crate) model: ModelLog,
    pub(crate) callers: Option<Callers>,
    /// The time limit of a request. It includes the waits for the disk that tiny sizes cause.
    pub(crate) patience: Duration,
    /// The members that must run and serve.
    pub(crate) healed: Vec<usize>,
    /// When the cluster was healed.
    pub(crate) asked_from: Duration,
    /// The time limit of each check.
    pub(crate) limit: Duration,
    /// Whether the plan may have left a NOSPACE alarm active.
    pub(crate) may_lack_space: bool,
    /// Whether the plan may have left a CORRUPT alarm active.
    pub(crate) may_be_corrupt: bool,
    /// Callers may leave a NOSPACE alarm behind.
    pub(crate) has_callers: bool,
}

impl Liveness {
    /// Executes all checks and stops at the first failure.
    pub(crate) async fn run(
        &mut self,
        plan: &Plan,
        progress: &Progress,
        hurry: &StopSign,
    ) -> Option<()> {
        let deadline = self.ask();
        self.healed = self.members.serving();
        let everybody: Vec<usize> = self.members.all().collect();
        self.leader(&everybody, deadline).await?;
        self.membership(self.step_deadline()).await?;
        if plan.cluster.self_repair {
            self.rejoins(self.step_deadline()).await?;
        }
        self.healed = self.members.serving();
        // Checkpoints keep a slow member behind, so the leases must end first. Later checks then see no leases.
        if plan.has_callers() && plan.cluster.lags_behind_checkpoints() {
            self.leader(&everybody, self.step_deadline()).await?;
            if let Some(leader) = self.members.leader().filter(|it| self.healed.contains(it)) {
                self.serves(leader, self.step_deadline()).await?;
            }
            self.leases_end(plan, self.step_deadline()).await?;
        }
        for member in self.members.serving() {
            self.serves(member, self.step_deadline()).await?;
        }
        self.blocks_are_repaired(plan).await?;
        if let Some(callers) = self.callers.take() {
            callers.sweep().await;
        }
        if plan.has_leases() {
            self.leases_end(plan, self.step_deadline()).await?;
        }
        let serving = || self.members.serving();
        self.converge(serving, self.step_deadline()).await?;
        hurry.raise();
        let deadline =
            self.step_deadline() + plan.cluster.speeds.slack() * self.awaited_writes(progress);
        self.watches(progress, deadline, plan.cluster.speeds.bandwidth.is_some()).await;
        self.final_reads().await?;
        self.automatic_compaction(plan).await?;
        self.physical_compaction(plan).await?;
        // Members with damaged disks need not serve, but they must replicate the log while they run.
        let members = self.members.clone();
        let running = || Vec::from_iter(members.all().filter(|member| members.is_up(*member)));
        self.converge(running, self.step_deadline()).await?;
        self.bounded(plan).await;
        self.blocking_calls();
        self.settled_disk(plan).await;
        if !plan.cluster.quick_end {
            self.calm(plan).await;
            // Those writes wait only for serving members, so a damaged and slow one may now be far behind.
            let applied = running().into_iter().map(|member| self.members.status(member).applied);
            let backlog = applied.clone().max().unwrap_or(0) - applied.min().unwrap_or(0);
            let extra = plan.cluster.speeds.slack() * u32::try_from(backlog).unwrap_or(0);
            self.converge(running, self.step_deadline() + extra).await?;
        }
        if plan.cluster.overwrites > 0 {
            self.stay_level(&plan.cluster).await;
        }
        Some(())
    }

    /// Starts the time limit for the recovery, and returns its deadline.
    pub(crate) fn ask(&mut self) -> Duration {
        self.asked_from = self.world.true_time();
        self.asked_from + self.limit
    }

    /// Each check gets the whole time limit, because the checks before it may have used most of it on slow machines.
    pub(crate) fn step_deadline(&self) -> Duration {
        self.world.true_time() + self.limit
    }

    /// The newest revision that a client has seen.
    pub(super) fn revision(&self) -> i64 {
        self.session.recorder().knowledge(|known| known.revision)
    }

    /// Requests a physical compaction, and returns whether `member` has answered within `limit`.
    pub(super) async fn compact(&mut self, member: usize, revision: i64, limit: Duration) -> bool {
        let request = Request::Compact(CompactRequest { revision, physical: true });
        let is_compacted = self.session.call(member, request, limit).await.is_some();
        if is_compacted {
            self.session.recorder().knowledge(|it| it.compacted = it.compacted.max(revision));
        }
        is_compacted
    }

    /// Waits until one of these members is leader.
    pub(crate) async fn leader(&self, among: &[usize], deadline: Duration) -> Option<()> {
        while self.world.true_time() < deadline {
            if self.members.leader().is_some_and(|leader| among.contains(&leader)) {
                return Some(());
            }
            self.restart();
            SimRuntime::sleep(POLL).await;
        }
        self.missed("liveness: leader", format!("none of the members {among:?} is leader"))
    }

    /// Starts stopped members that must run. A member with a failed disk may stop even after everything was healed.
    /// `Run::finish` checks whether the stop was allowed.
    pub(crate) fn restart(&self) {
        for member in
            self.healed.iter().filter(|member| !self.members.status(**member).is_removed())
        {
            self.end_doubt(*member);
            self.members.processes.restart(*member);
        }
    }

    /// Takes the file `wal-torn-tail` away, as the manual advises if a member waits for a voter that stays away.
    fn end_doubt(&self, member: usize) {
        let host = self.members.host(member);
        let is_overdue = self.world.true_time() > self.asked_from + self.limit / 3;
        let is_in_doubt = || host.disk().names().iter().any(|name| name == TORN_TAIL);
        let is_absent = |other| {
            let has_no_data = self.members.cluster.look(other, 0).is_none();
            other != member && (!self.healed.contains(&other) || has_no_data)
        };
        if is_overdue && is_in_doubt() && self.members.all().any(is_absent) {
            self.members.processes.kill(member);
            let disk = host.disk().mount();
            disk.remove(TORN_TAIL).and_then(|()| disk.sync_dir()).expect("the disk is healed");
        }
    }

    /// Writes through a member, and then makes a linearizable read.
    pub(crate) async fn serves(&mut self, member: usize, deadline: Duration) -> Option<()> {
        // A learner accepts no writes, and only serializable reads.
        let is_learner = self.members.roster.is_learner(member);
        let mut is_written = is_learner;
        while self.world.true_time() < deadline {
            self.restart();
            if let Some(leader) = self.members.leader().filter(|_| is_learner) {
                self.session.log_in(leader, self.patience).await;
            }
            let request =
                if is_written { everything(is_learner, 0) } else { serving_put(&self.session) };
            let response = self.session.call(member, request, self.patience).await;
            match response {
                Some(Response::Range(_)) => return Some(()),
                Some(_) => is_written = true,
                None => {
                    if (self.may_lack_space || self.may_be_corrupt || self.has_callers)
                        && !is_written
                    {
                        self.clear_alarms(member).await;
                    }
                    SimRuntime::sleep(POLL).await;
                }
            }
        }
        let what = if is_written { "answers no read" } else { "acknowledges no write" };
        self.missed("liveness: service", format!("member {member} {what}"))
    }

    /// Waits until all leases expire, because no client renews them. Revokes the callers' lasting leases.
    async fn leases_end(&mut self, plan: &Plan, deadline: Duration) -> Option<()> {
        let mut left = "no member answered".to_owned();
        while self.world.true_time() < deadline {
            let member = self.members.leader().unwrap_or(1);
            let leases = plan.has_callers().then(|| self.model.look(|it| it.tables.leases.clone()));
            for (&id, _) in
                leases.iter().flat_map(|it| it.iter()).filter(|(_, ttl)| **ttl >= LASTING_TTL)
            {
                self.session
                    .call(member, Request::Lease(LeaseRequest::Revoke { id }), self.patience)
                    .await;
            }
            let request = Request::Lease(LeaseRequest::List);
            match self.session.call(member, request, self.patience).await {
                Some(Response::Lease(LeaseResponse::List { leases, .. })) => {
                    let Some(first) = leases.first() else { return Some(()) };
                    left = format!("{} leases have not expired, including {first}", leases.len());
                }
                _ => left = "the request to list the leases fails".to_owned(),
            }
            SimRuntime::sleep(LEASE_POLL).await;
        }
        self.missed("liveness: leases", left)
    }

    /// Waits until these members have the same applied index and state. The list of members is read again for each
    /// attempt.
    pub(crate) async fn converge(
        &self,
        members: impl Fn() -> Vec<usize>,
        deadline: Duration,
    ) -> Option<()> {
        loop {
            let state = |member| (member, self.members.status(member));
            let states = Vec::from_iter(members().into_iter().map(state));
            let position = |(_, status): &(usize, Status)| (status.applied, status.digest);
            if states.windows(2).all(|pair| position(&pair[0]) == position(&pair[1])) {
                return Some(());
            }
            if self.world.true_time() >= deadline {
                let words = states.iter().map(|(member, Status { applied, digest, .. })| {
                    format!("member {member} is at index {applied} with state {digest:016x}")
                });
                return self.missed("liveness: convergence", Vec::from_iter(words).join(", "));
            }
            SimRuntime::sleep(POLL).await;
        }
    }

    /// The number of writes needed to reach the highest revision that a watch waits for. On slow machines, these writes
    /// take longer than the recovery, so the caller extends the deadline.
    fn awaited_writes(&self, progress: &Progress) -> u32 {
        let newest = self.revision();
        let furthest = progress.behind(i64::MAX).into_iter().map(|(_, next)| next).max();
        furthest.and_then(|next| u32::try_from(next - newest).ok()).unwrap_or(0)
    }

    /// Waits until every watch has received all events.
    ///
    /// A watch without events learns its position only from progress notifications. The store sends no notifications on
    /// a stream that has a watch for a future revision. Therefore, this function slowly writes keys to create new
    /// revisions.
    ///
    /// Over links with little bandwidth, a large backlog takes longer than any fixed limit. With `has_thin_links`, the
    /// limit therefore starts again whenever the backlog shrinks.
    async fn watches(
        &mut self,
        progress: &Progress,
        mut deadline: Duration,
        has_thin_links: bool,
    ) -> Option<()> {
        let mut least_backlog = i64::MAX;
        let mut next_write = self.world.true_time() + WRITE_INTERVAL;
        let newest = self.revision();
        loop {
            let behind = progress.behind(newest);
            let Some((watch, next)) = behind.first() else { return Some(()) };
            let backlog = behind.iter().map(|(_, next)| newest + 1 - next).sum();
            if has_thin_links && backlog < least_backlog {
                (least_backlog, deadline) = (backlog, deadline.max(self.step_deadline()));
            }
            if self.world.true_time() >= deadline {
                let count = behind.len();
                let text = format!(
                    "watch {watch} still waits for revision {next} while the store is at {newest} \
                     ({count} watches are behind)"
                );
                return self.missed("liveness: watch", text);
            }
            if self.world.true_time() >= next_write {
                next_write += WRITE_INTERVAL;
                let member = self.members.leader().unwrap_or_default();
                self.session.call(member, serving_put(&self.session), self.patience).await;
            }
            SimRuntime::sleep(POLL).await;
        }
    }

    /// Reads the final state from every member, at the current and at older revisions.
    async fn final_reads(&mut self) -> Option<()> {
        let (newest, compacted) =
            self.session.recorder().knowledge(|known| (known.revision, known.compacted));
        let oldest = compacted.max(1);
        for member in self.members.serving() {
            for serializable in [false, true] {
                let request = everything(serializable, 0);
                self.session.call(member, request, self.patience).await;
            }
            // A few older revisions, including the oldest readable one.
            for part in 0..4 {
                let revision = oldest + (newest - oldest) * part / 4;
                self.reads_old_revision(member, revision).await?;
            }
        }
        Some(())
    }

    /// Waits until a member returns a revision, or has compacted it. The history checkers judge the answers.
    async fn reads_old_revision(&mut self, member: usize, revision: i64) -> Option<()> {
        // The deadline allows two attempts, because the first may use its whole limit on a dead connection.
        let deadline = self.step_deadline() + self.limit;
        while self.session.call(member, everything(true, revision), self.limit).await.is_none() {
            let view = self.members.cluster.look(member, 0);
            if view.is_some_and(|view| view.compact_revision > revision) {
                break;
            }
            if self.world.true_time() >= deadline {
                let text = format!("member {member} does not return revision {revision}");
                return self.missed("liveness: service", text);
            }
            self.restart();
            if let Some(leader) = self.members.leader() {
                self.session.log_in(leader, self.patience).await;
            }
            SimRuntime::sleep(POLL).await;
        }
        Some(())
    }

    pub(crate) fn missed<T>(&self, name: &str, what: String) -> Option<T> {
        let healed = self.healed.iter().copied().collect();
        let shown = match recoverable::could_recover(&self.members, &healed) {
            Ok(why) => format!("recovery was possible: {why}"),
            Err(why) => format!("recovery may have been impossible: {why}"),
        };
        let waited = self.world.true_time() - self.asked_from;
        let message = format!("{} after healing, {what}; {shown}", seconds(waited));
        self.findings.add_since(self.asked_from, name, message);
        None
    }
}
