//! Executes drills, which check promises that hold only in a healthy cluster: how soon it reacts, and which requests it
//! refuses. Under faults, any delay and any error is allowed, so the history checkers cannot check these promises.

mod alarms;
mod catch_up;
mod churn;
mod costs;
mod export;
mod idle;
mod isolation;
pub(crate) mod lab;
mod latency;
mod leadership;
mod leases;
mod lockout;
mod login;
mod monitoring;
mod newcomer;
mod oracle;
mod pages;
mod proxy;
mod random_requests;
mod raw;
mod recipes;
mod requests;
mod rogue_peer;
mod rogue_snapshots;
mod rude_clients;
mod scaling;
mod side_effects;
mod streams;
mod takeover;
mod watches;

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::AuthStatusRequest;
use detcd_node::grpc::Channel;
use openraft_rt::AsyncRuntime;
use sim::{ClientHost, SimRuntime};

use self::requests::answer;
use super::mistakes::{Checked, Trouble};
use crate::dice::Dice;
use crate::plan::{ClusterPlan, Drill};
use crate::run::cluster::links::Link;
use crate::run::cluster::members::Members;
use crate::run::shared::Shared;
use crate::step::Degradation;
use crate::workload::{Connection, Protocol};

const POLL: Duration = Duration::from_millis(10);
/// The time limit of a request.
const PATIENCE: Duration = Duration::from_secs(3);
/// A connection may still wait for a retransmission after the faults. So a drill that measures time fails only if this
/// many attempts fail.
const ATTEMPTS: u32 = 3;
/// Longer than any interval between two commits of the database.
const COMMIT_TIME: Duration = Duration::from_millis(1_100);
const RESTART_PERCENT: u64 = 15;

pub(crate) struct Instructor {
    pub(crate) members: Members,
    pub(crate) client: ClientHost,
    pub(crate) dice: Dice,
    pub(crate) plan: ClusterPlan,
    /// Describes the forms that the drills have taken.
    pub(crate) variants: Shared<Vec<String>>,
}

impl Instructor {
    /// Must run on the machine `client`. Unless the drill `is_last`, the cluster serves again afterwards.
    pub(crate) async fn conduct(mut self, drill: Drill, is_last: bool) -> Checked {
        let members = &self.members;
        let is_whole =
            members.all().eq(members.serving()) && members.all().all(|it| members.is_up(it));
        if !is_whole || !members.roster.learners().is_empty() {
            return Err(Trouble::Unsuitable);
        }
        let seen = members.cluster.observed().look_from(0, <[_]>::len);
        let result = self.attempts(drill).await;
        if result.is_ok() && !drill.is_last() && self.dice.percent(RESTART_PERCENT) {
            self.restart_from_database().await?;
        }
        // No later attempt excuses a stop or a wrong state.
        side_effects::check_records(self.members.cluster.observed().records_from(seen), drill)?;
        if !is_last && matches!(result, Ok(()) | Err(Trouble::Unsuitable)) {
            self.repair();
            for member in self.members.all() {
                self.await_service(member).await?;
            }
        }
        result
    }

    /// Lets a member load its state from the disk, which shows whether the drill's changes were stored.
    async fn restart_from_database(&mut self) -> Checked {
        self.repair();
        SimRuntime::sleep(COMMIT_TIME).await;
        let member = self.any_member();
        self.members.cluster.kill(member);
        if member <= self.members.cluster.founders() && self.dice.percent(50) {
            return self.restart_with_new_url(member).await;
        }
        self.repair();
        self.settle().await
    }

    fn repair(&self) {
        self.members.cluster.heal_all();
        self.members.all().for_each(|member| self.members.cluster.restart(member));
    }

    async fn attempts(&mut self, drill: Drill) -> Checked {
        let dice = self.dice.clone();
        for attempt in 1..ATTEMPTS {
            match self.attempt(drill).await {
                Err(Trouble::Violation(_)) if drill.is_timed() => {}
                result => return result,
            }
            self.dice = dice.clone();
            self.repair();
            SimRuntime::sleep(self.plan.election_timeout * 5 * attempt).await;
        }
        self.attempt(drill).await
    }

    async fn attempt(&mut self, drill: Drill) -> Checked {
        let before = sim::log::warnings();
        self.perform(drill).await?;
        side_effects::check_warnings(&before, drill)
    }

    async fn perform(&mut self, drill: Drill) -> Checked {
        match drill {
            Drill::Failover => self.failover().await,
            Drill::Transfer => self.transfer().await,
            Drill::Isolation => self.isolation().await,
            Drill::Crowd => self.crowd().await,
            Drill::Learner => self.learner().await,
            Drill::Degraded => self.degraded().await,
            Drill::Idle => self.idle().await,
            Drill::Downgrade => self.downgrade().await,
            Drill::Latency => self.latency().await,
            Drill::FlakyLinks => self.flaky_links().await,
            Drill::Outage => self.outage().await,
            Drill::Monitoring => self.monitoring().await,
            Drill::Alarm => self.alarm().await,
            Drill::CatchUp => self.catch_up().await,
            Drill::Export => self.export().await,
            Drill::RandomRequests => self.random_requests().await,
            Drill::Oracle => self.oracle().await,
            Drill::RoguePeer => self.rogue_peer().await,
            Drill::Costs => self.costs().await,
            Drill::Newcomer => self.newcomer().await,
            Drill::Lockout => self.lockout().await,
            Drill::Recipes => self.recipes().await,
            Drill::Pages => self.pages().await,
            Drill::RudeClients => self.rude_clients().await,
            Drill::Leases => self.leases().await,
            Drill::Churn => self.churn().await,
            Drill::Scaling => self.scaling().await,
            Drill::Streams => self.streams().await,
            Drill::Proxy => self.proxy().await,
            Drill::Takeover => self.takeover().await,
            _ => Box::pin(self.in_lab(drill)).await,
        }
    }

    /// The leader comes first, so that the next attempt of a drill gets a member with the same role.
    fn any_member(&mut self) -> usize {
        let (mut serving, leader) = (self.members.serving(), self.members.leader());
        serving.sort_by_key(|member| Some(*member) != leader);
        *self.dice.pick(&serving)
    }

    fn followers_of(&self, leader: usize) -> Vec<usize> {
        self.members.all().filter(|member| *member != leader).collect()
    }

    fn heartbeats_in(&self, span: Duration) -> u64 {
        span.div_duration_f64(self.plan.heartbeat).ceil() as u64
    }

    /// Waits until a member serves, which may take a retransmission after the faults or an election after a start.
    /// `AuthStatus` is linearizable, and needs no user.
    async fn await_service(&self, member: usize) -> Checked {
        let serves = async {
            loop {
                if let Ok(client) = self.connect(member).await
                    && answer(client.auth().auth_status(AuthStatusRequest {})).await.is_ok()
                {
                    return;
                }
                SimRuntime::sleep(self.plan.heartbeat).await;
            }
        };
        let served =
            SimRuntime::timeout(PATIENCE * ATTEMPTS + self.plan.election_timeout * 10, serves)
                .await;
        served.map_err(|_| Trouble::Violation(format!("member {member} does not serve")))
    }

    /// Waits until all members serve under a leader that will stay. A second election may follow the first.
    async fn settle(&self) -> Checked {
        self.settle_among(&self.members.all().collect::<Vec<_>>()).await
    }

    async fn settle_among(&self, members: &[usize]) -> Checked {
        for pause in [Duration::ZERO, 3 * self.plan.election_timeout] {
            SimRuntime::sleep(pause).await;
            for member in members {
                self.await_service(*member).await?;
            }
        }
        Ok(())
    }

    async fn channel(&self, member: usize) -> Checked<Channel> {
        let connected = self.client.connect(member, PATIENCE).await;
        connected.map_err(|_| Trouble::Violation(format!("member {member} accepts no connection")))
    }

    /// A small window stalls a stream soon after the client has stopped reading it.
    async fn connect_with_window(&self, member: usize, bytes: u32) -> Checked<Client<Channel>> {
        let channel = self.client.connect_with_window(member, PATIENCE, bytes).await;
        let refusal = |_| Trouble::Violation(format!("member {member} accepts no connection"));
        Ok(Client::new(channel.map_err(refusal)?, http::Uri::from_static("http://member")))
    }

    fn delay_links_of(&self, member: usize, delay: Duration) {
        for other in self.followers_of(member) {
            let delay = Degradation::Delay(delay..=delay);
            self.members.links.degrade_link(Link::between(member, other), &delay);
        }
    }

    async fn connect_as_peer(&self, member: usize) -> Checked<Connection> {
        let channel = self.client.connect_as_peer(member).await;
        let refusal = |_| Trouble::Violation(format!("member {member} accepts no peer"));
        Ok(Connection::new(channel.map_err(refusal)?, Protocol::default()))
    }

    async fn connect(&self, member: usize) -> Checked<Client<Channel>> {
        Ok(Client::new(self.channel(member).await?, http::Uri::from_static("http://member")))
    }
}

/// Whether `is_done` becomes true in time.
async fn within(limit: Duration, is_done: impl Fn() -> bool + Send) -> bool {
    let waiting = async move {
        while !is_done() {
            SimRuntime::sleep(POLL).await;
        }
    };
    SimRuntime::timeout(limit, waiting).await.is_ok()
}
