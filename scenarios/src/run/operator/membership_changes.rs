//! Executes the membership changes of a run one after another, in the role of an operator.
//!
//! The operator retries each requested change (an order) until it succeeds or is refused permanently. A refusal is
//! temporary while, for example, members are missing or not in sync. After an unknown outcome, a linearizable list of
//! the members shows whether the change happened. This list must contain every acknowledged change.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::Member;
use detcd_node::observer::Observation;
use openraft_rt::AsyncRuntime;
use sim::cluster::Newcomer;
use sim::random::Stream;
use sim::{SimRuntime, World};

use crate::dice::Dice;
use crate::plan::ClusterPlan;
use crate::run::checks::findings::Findings;
use crate::run::checks::prompt_removal;
use crate::run::cluster::members::Members;
use crate::run::cluster::quorum;
use crate::run::cluster::roster;
use crate::run::script_time::moment;
use crate::run::shared::Shared;
use crate::step::MembershipChangeKind;
use crate::workload::{Ask, Asked, Operator, StopSign};

/// Pause before the next attempt.
const RETRY: Duration = Duration::from_millis(300);
/// How long a request with an unknown outcome may still take effect: a member's request timeout is 5 s plus two
/// election timeouts (at most 2 s each), and the request may be queued equally long first.
const OPEN_FOR: Duration = Duration::from_secs(18);
/// The interval between checks for newly queued changes.
const TICK: Duration = Duration::from_millis(50);
/// How long clients keep sending requests to a removed member, to test that it refuses them.
const FAREWELL: Duration = Duration::from_secs(3);
/// The maximum number of attempts to move the leadership. The target may be down.
const MOVES_MAX: u32 = 3;

/// A membership change that the simulated operator must make.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Order {
    Add {
        newcomer: Newcomer,
        is_learner: bool,
    },
    Remove(usize),
    /// Removes a member that lost its disk, and adds another one in its place.
    Replace {
        member: usize,
        /// The new member, with the same address.
        newcomer: Newcomer,
        is_learner: bool,
    },
    Promote(usize),
    /// Moves the leadership to this member.
    MoveLeader(usize),
}

impl Order {
    fn kind(&self) -> MembershipChangeKind {
        match self {
            Self::Add { is_learner: true, .. } => MembershipChangeKind::AddLearner,
            Self::Add { .. } => MembershipChangeKind::AddMember,
            Self::Remove(_) => MembershipChangeKind::RemoveMember,
            Self::Replace { .. } => MembershipChangeKind::ReplaceMember,
            Self::Promote(_) => MembershipChangeKind::Promote,
            Self::MoveLeader(_) => MembershipChangeKind::MoveLeader,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    Done,
    Refused,
}

#[derive(Debug, Default)]
struct Inner {
    orders: VecDeque<Order>,
    is_busy: bool,
    /// Until this time, the operator waits because an earlier request may still take effect.
    waits_until: Option<Duration>,
    /// Whether the queue is closed, so that no more changes will be requested.
    is_over: bool,
    /// The expected membership after all acknowledged changes: maps each member ID to whether it is a learner. `None`
    /// before the first change.
    expected: Option<BTreeMap<u64, bool>>,
}

/// The queue of requested membership changes. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Changes {
    world: World,
    members: Members,
    findings: Findings,
    /// How soon a removed follower must stop.
    removal_limit: Duration,
    inner: Shared<Inner>,
}

impl Changes {
    pub(crate) fn new(members: Members, findings: Findings, cluster: &ClusterPlan) -> Self {
        let (world, removal_limit) = (members.world.clone(), prompt_removal::time_limit(cluster));
        Self { world, members, findings, removal_limit, inner: Shared::default() }
    }

    pub(crate) fn order(&self, order: Order) {
        self.inner.lock().orders.push_back(order);
    }

    /// Discards the changes that have not started, and closes the queue.
    pub(crate) fn drop_orders(&self) {
        let mut inner = self.inner.lock();
        let orders = std::mem::take(&mut inner.orders);
        inner.is_over = true;
        drop(inner);
        for order in orders {
            self.members
                .steps
                .count_skipped(order.kind(), "the change was still queued when the faults ended");
        }
    }

    /// Whether a refused change can never succeed: the learner to promote is down with a lost or damaged disk, or the
    /// change needs a replacement or promotion first and the queue is closed.
    fn is_hopeless(&self, ask: &Ask, error: Error) -> bool {
        let members = &self.members;
        let is_broken = |member| {
            (members.disks.is_lost(member) || members.disks.is_damaged(member))
                && !members.is_up(member)
        };
        if error == Error::LearnerNotReady {
            let is_meant =
                |member| matches!(ask, Ask::Promote(id) if members.id(member) == Some(*id));
            return members.all().any(|member| is_meant(member) && is_broken(member));
        }
        if !self.inner.lock().is_over {
            return false;
        }
        let is_let_go = |member| matches!(ask, Ask::Remove(id) if members.id(member) == Some(*id));
        let is_gone = |member| is_broken(member) && !is_let_go(member);
        match error {
            Error::Unhealthy | Error::MemberNotEnoughStarted => members.all().any(is_gone),
            Error::TooManyLearners => {
                let expected = self.inner.lock().expected.clone();
                expected.is_some_and(|all| all.into_values().any(|is_learner| is_learner))
            }
            _ => false,
        }
    }

    /// Whether no membership change is queued or in progress.
    pub(crate) fn is_idle(&self) -> bool {
        let inner = self.inner.lock();
        inner.orders.is_empty() && !inner.is_busy
    }

    /// If the operator is waiting out a request with an unknown outcome, the time when that wait ends.
    pub(crate) fn waits_until(&self) -> Option<Duration> {
        self.inner.lock().waits_until
    }

    async fn wait_until(&self, until: Duration) {
        self.inner.lock().waits_until = Some(until);
        self.world.until(until).await;
        self.inner.lock().waits_until = None;
    }

    /// Compares a member list with the expected membership. Returns a description if they differ.
    pub(crate) fn differs(&self, members: &[Member]) -> Option<String> {
        let expected = self.inner.lock().expected.clone()?;
        let listed = by_id(members);
        let is_different = listed != expected;
        let (listed, expected) = (self.words(&listed), self.words(&expected));
        is_different.then(|| format!("the member list is {listed}, expected {expected}"))
    }

    fn words(&self, members: &BTreeMap<u64, bool>) -> String {
        let word = |(id, is_learner): (&u64, &bool)| {
            let number = self.members.number(*id).map_or(format!("{id:x}"), |it| it.to_string());
            if *is_learner { format!("{number} (learner)") } else { number }
        };
        members.iter().map(word).collect::<Vec<_>>().join(", ")
    }

    /// Executes the queued changes until `stop` is set.
    pub(crate) async fn run(self, operator: Operator, stop: StopSign) {
        let source = self.world.streams().source(Stream::Workload, "operator");
        let mut working = ChangeExecutor { changes: self, operator, dice: Dice::new(source), stop };
        while !working.stop.is_raised() {
            let next = {
                let mut inner = working.changes.inner.lock();
                let next = inner.orders.pop_front();
                inner.is_busy = next.is_some();
                next
            };
            match next {
                Some(order) => working.carry_out(&order).await,
                None => SimRuntime::sleep(TICK).await,
            }
        }
    }
}

struct ChangeExecutor {
    changes: Changes,
    operator: Operator,
    dice: Dice,
    stop: StopSign,
}

impl ChangeExecutor {
    async fn carry_out(&mut self, order: &Order) {
        if let Order::Promote(member) = *order
            && !self.changes.members.roster.is_learner(member)
        {
            let reason = format!("member {member} was not a learner");
            self.changes.members.steps.count_skipped(order.kind(), &reason);
            return;
        }
        tracing::info!(target: "scenario", ?order, "membership change started");
        self.changes.members.steps.note_attempt(order.kind());
        let targets_the_leader =
            self.changes.members.leader().is_some_and(|leader| *order == Order::MoveLeader(leader));
        let end = match order {
            Order::Add { newcomer, is_learner } => self.add(newcomer, *is_learner).await,
            Order::Remove(member) => self.remove(*member).await,
            Order::Replace { member, newcomer, is_learner } => {
                self.replace(*member, newcomer, *is_learner).await
            }
            Order::Promote(member) => self.promote(*member).await,
            Order::MoveLeader(member) => self.move_leader(*member).await,
        };
        let members = &self.changes.members;
        if end == Some(End::Done) {
            members.roster.count_change();
        }
        if targets_the_leader {
            members.steps.count_skipped(order.kind(), "the member was already the leader");
        } else if end == Some(End::Done) {
            members.steps.count_executed(order.kind());
        } else {
            members
                .steps
                .count_skipped(order.kind(), "the change was refused, or its outcome is unknown");
        }
        tracing::info!(target: "scenario", ?order, ?end, "membership change ended");
        if end == Some(End::Done) && self.dice.percent(50) {
            self.update_any().await;
        }
    }

    /// An update of a member's URLs must change nothing else.
    async fn update_any(&mut self) -> Option<()> {
        let via = self.changes.members.endpoints.pick(&mut self.dice);
        let mut members = self.operator.list(via).await?;
        if members.iter().any(|it| it.is_learner) && self.dice.percent(50) {
            members.retain(|it| it.is_learner);
        }
        let before = self.dice.pick(&members);
        self.operator.update_with_same_urls(via, before).await.then_some(())?;
        let after = self.operator.list(via).await?;
        // A new member may publish its name meanwhile.
        let is_changed = !before.name.is_empty() && !after.contains(before);
        let changed = || is_changed.then(|| format!("the member list lacks {before:?}"));
        let problem = self.changes.differs(&after).or_else(changed)?;
        self.changes.findings.add("membership", format!("after an update, {problem}"));
        None
    }

    async fn add(&mut self, newcomer: &Newcomer, is_learner: bool) -> Option<End> {
        let ask = Ask::Add { peer_url: newcomer.peer_url.clone(), is_learner };
        let has = |members: &[Member]| added(members, newcomer).is_some();
        let end = self.until_certain(&ask, has).await?;
        if let Ok(members) = &end
            && let Some(id) = added(members, newcomer)
        {
            roster::join(&self.changes.members, newcomer, id);
            self.changes.members.roster.set_learner(newcomer.member, is_learner);
            return Some(End::Done);
        }
        Some(End::Refused)
    }

    async fn remove(&mut self, member: usize) -> Option<End> {
        let Some(id) = self.changes.members.id(member) else { return Some(End::Refused) };
        // The removal is skipped unless a quorum of the remaining voters has intact data. Without such a quorum, even a
        // correct store could lose committed writes.
        if !quorum::can_let_go(&self.changes.members, member) {
            return Some(End::Refused);
        }
        let is_gone = |members: &[Member]| members.iter().all(|listed| listed.id != id);
        let end = self.until_certain(&Ask::Remove(id), is_gone).await?;
        if end.is_err() {
            return Some(End::Refused);
        }
        self.say_farewell(member);
        Some(End::Done)
    }

    /// Replaces a member. The new member is added only after the removal of the old one is certain. Both have the same
    /// address, so the cluster would otherwise send the old member's entries to the new one, which would start with an
    /// empty disk under the old ID.
    async fn replace(
        &mut self,
        member: usize,
        newcomer: &Newcomer,
        is_learner: bool,
    ) -> Option<End> {
        match self.remove(member).await {
            Some(End::Done) => {
                self.changes.members.roster.count_change();
                self.add(newcomer, is_learner).await
            }
            other => {
                self.changes.members.roster.cancel_replacement(newcomer.member);
                other
            }
        }
    }

    /// Lets clients send requests to a removed member for a while. The member stops by itself when it learns that it
    /// was removed. A member that never started or lost its disk is retired at once.
    fn say_farewell(&self, member: usize) {
        let members = self.changes.members.clone();
        if !members.status(member).has_begun || members.disks.is_lost(member) {
            roster::retire(&members, member);
            return;
        }
        let (findings, limit) = (self.changes.findings.clone(), self.changes.removal_limit);
        drop(SimRuntime::spawn(prompt_removal::check(members.clone(), findings, member, limit)));
        members.after(FAREWELL, move |members| members.endpoints.remove(member));
    }

    async fn promote(&mut self, member: usize) -> Option<End> {
        let Some(id) = self.changes.members.id(member) else { return Some(End::Refused) };
        let votes =
            |members: &[Member]| members.iter().any(|listed| listed.id == id && !listed.is_learner);
        let members = self.changes.members.clone();
        let committed = members.all().map(|it| members.status(it).applied).max().unwrap_or(0);
        let end = self.until_certain(&Ask::Promote(id), votes).await?;
        if end.is_err() {
            return Some(End::Refused);
        }
        let stored = highest_stored(&members, member);
        if stored * 10 < committed * 9 {
            let text = format!("member {member} is promoted with {stored} of {committed} entries");
            self.changes.findings.add("promotion", text);
        }
        members.roster.set_learner(member, false);
        Some(End::Done)
    }

    /// Asks the leader to transfer leadership to `member`. If the request succeeds, checks that `member` became leader.
    async fn move_leader(&mut self, member: usize) -> Option<End> {
        let Some(id) = self.changes.members.id(member) else { return Some(End::Refused) };
        for _ in 0..MOVES_MAX {
            let Some(leader) = self.changes.members.leader() else {
                SimRuntime::sleep(RETRY).await;
                continue;
            };
            let asked_at = self.changes.world.true_time();
            match self.operator.ask(leader, &Ask::MoveLeader(id)).await {
                Asked::Done(_) => {
                    if !has_led(&self.changes.members, member, asked_at) && leader != member {
                        let text = format!(
                            "member {leader} acknowledged a leadership transfer requested at {}, \
                             but member {member} did not become leader",
                            moment(&self.changes.world, asked_at)
                        );
                        self.changes.findings.add("move-leader", text);
                    }
                    return Some(End::Done);
                }
                Asked::Refused(Error::NotLeader) | Asked::Unknown => {
                    SimRuntime::sleep(RETRY).await;
                }
                Asked::Refused(_) => return Some(End::Refused),
            }
        }
        None
    }

    /// Retries until the change is confirmed (`Ok` with the member list) or permanently refused (`Err`). `None` if the
    /// operator gave up or was stopped.
    async fn until_certain(
        &mut self,
        ask: &Ask,
        is_done: impl Fn(&[Member]) -> bool,
    ) -> Option<Result<Vec<Member>, Error>> {
        // The time when the last request with an unknown outcome ended.
        let mut open_since: Option<Duration> = None;
        while !self.stop.is_raised() {
            let via = self.changes.members.endpoints.pick(&mut self.dice);
            let asked = self.operator.ask(via, ask).await;
            let is_acknowledged = matches!(asked, Asked::Done(_));
            match asked {
                Asked::Done(_) => {}
                Asked::Unknown => open_since = Some(self.changes.world.true_time()),
                // These errors may mean that an earlier attempt succeeded. The member list below shows whether it did.
                Asked::Refused(
                    Error::PeerURLExist | Error::MemberNotFound | Error::MemberNotLearner,
                ) => {}
                Asked::Refused(error) if self.changes.is_hopeless(ask, error) => {
                    if let Some(since) = open_since {
                        // Waits until the earlier attempt can no longer take effect.
                        self.changes.wait_until(since + OPEN_FOR).await;
                        let members = self.await_list().await?;
                        if is_done(&members) {
                            self.note(&members);
                            return Some(Ok(members));
                        }
                    }
                    return Some(Err(error));
                }
                Asked::Refused(error) if passes(error) && open_since.is_none() => {
                    SimRuntime::sleep(RETRY).await;
                    continue;
                }
                Asked::Refused(error) if passes(error) => {}
                Asked::Refused(error) => return Some(Err(error)),
            }
            // An acknowledged change is not repeated. The cluster may refuse a second addition until the member runs.
            let listed = if is_acknowledged { self.await_list().await } else { self.list().await };
            let Some(members) = listed else { continue };
            if is_done(&members) {
                self.note(&members);
                return Some(Ok(members));
            }
            if is_acknowledged {
                let text = format!("a member list does not show the acknowledged change {ask:?}");
                self.changes.findings.add("membership", text);
                return None;
            }
            match asked_for_nothing(ask, &members) {
                Some(error) => return Some(Err(error)),
                None => SimRuntime::sleep(RETRY).await,
            }
        }
        None
    }

    /// `None` if the operator was stopped.
    async fn await_list(&mut self) -> Option<Vec<Member>> {
        loop {
            let listed = self.list().await;
            if listed.is_some() || self.stop.is_raised() {
                return listed;
            }
        }
    }

    async fn list(&mut self) -> Option<Vec<Member>> {
        for _ in 0..2 * self.changes.members.endpoints.count().max(1) {
            let via = self.changes.members.endpoints.pick(&mut self.dice);
            if let Some(members) = self.operator.list(via).await {
                return Some(members);
            }
            SimRuntime::sleep(RETRY).await;
        }
        None
    }

    fn note(&self, members: &[Member]) {
        let urls = members.iter().map(|member| member.peer_ur_ls.clone()).collect();
        self.changes.members.cluster.note_members(urls);
        self.changes.inner.lock().expected = Some(by_id(members));
    }
}

/// Whether a retry may succeed after this error.
fn passes(error: Error) -> bool {
    matches!(
        error,
        Error::Unhealthy
            | Error::MemberNotEnoughStarted
            | Error::LearnerNotReady
            | Error::TooManyLearners
            | Error::MemberExist
    )
}

/// Returns `MemberNotFound` if `ask` promotes a member that is not in `members`.
fn asked_for_nothing(ask: &Ask, members: &[Member]) -> Option<Error> {
    match ask {
        Ask::Promote(id) if members.iter().all(|member| member.id != *id) => {
            Some(Error::MemberNotFound)
        }
        _ => None,
    }
}

fn added(members: &[Member], newcomer: &Newcomer) -> Option<u64> {
    let is_it = |member: &&Member| member.peer_ur_ls.contains(&newcomer.peer_url);
    members.iter().find(is_it).map(|member| member.id)
}

fn by_id(members: &[Member]) -> BTreeMap<u64, bool> {
    members.iter().map(|member| (member.id, member.is_learner)).collect()
}

/// The highest index that the member has ever had in its log or a snapshot.
fn highest_stored(members: &Members, member: usize) -> u64 {
    use Observation::{Appended, Restored, SnapshotInstalled};
    let own = members.records().into_iter().filter(|record| record.member == member);
    own.fold(0, |highest, record| match record.observation {
        Appended { last: index, .. } | Restored { index, .. } | SnapshotInstalled { index, .. } => {
            highest.max(index)
        }
        _ => highest,
    })
}

/// Whether the member became leader at or after `since`.
fn has_led(members: &Members, member: usize, since: Duration) -> bool {
    members.records().iter().rev().take_while(|record| record.time >= since).any(|record| {
        let leads = matches!(record.observation, Observation::Role { is_leader: true, .. });
        record.member == member && leads
    })
}
