//! Compares the answers to random membership changes with a model, while members start and stop.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_api::{Client, Error};
use detcd_node::config::ClusterState;
use detcd_node::grpc::Channel;
use detcd_node::runtime::Runtime;
use futures_util::FutureExt;
use futures_util::future::{join_all, try_join_all};
use openraft_rt::AsyncRuntime;
use sim::cluster::Newcomer;
use sim::{ClusterConfig, SimRuntime};
use tonic::Status;

use super::admission::{Admission, Refusal, Seat};
use super::{Experiment, Lab, put, settings, wait};
use crate::dice::Dice;
use crate::run::cluster::roster;
use crate::run::operator::drills::leases::{grant, time_left};
use crate::run::operator::drills::requests::{
    HEALTH_INTERVAL, accepted, answer, refused, succeed, urls,
};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENTS: [Experiment; 7] = [
    Experiment {
        name: "growing clusters",
        settings: |_| {
            settings(1, |it| (it.heartbeat_interval_ms, it.election_timeout_ms) = (200, 1_000))
        },
        perform: |lab| growing_cluster(lab).boxed(),
    },
    Experiment {
        name: "lagging learners",
        settings: |_| settings(2, |it| (it.strict_reconfig_check, it.max_learners) = (false, 2)),
        perform: |lab| lagging_learners(lab).boxed(),
    },
    Experiment {
        name: "strict checks",
        settings: |dice| draw_settings(dice, true),
        perform: |lab| random_changes(lab).boxed(),
    },
    Experiment {
        name: "lax checks",
        settings: |dice| draw_settings(dice, false),
        perform: |lab| random_changes(lab).boxed(),
    },
    Experiment {
        name: "simultaneous changes",
        settings: |dice| draw_settings(dice, false),
        perform: |lab| simultaneous_changes(lab).boxed(),
    },
    Experiment {
        name: "repeated additions",
        settings: |_| settings(1, |it| (it.strict_reconfig_check, it.max_learners) = (false, 2)),
        perform: |lab| repeated_additions(lab).boxed(),
    },
    Experiment {
        name: "late strictness",
        settings: |_| settings(1, |it| it.strict_reconfig_check = false),
        perform: |lab| late_strictness(lab).boxed(),
    },
];

const STEPS: usize = 36;
const SEATS_MAX: usize = 6;
/// The time in which the leader notices that a member has started or stopped.
const NOTICE: Duration = Duration::from_millis(1_200);
/// No member has this id.
const NOBODY: u64 = 1;

fn draw_settings(dice: &mut Dice, is_strict: bool) -> ClusterConfig {
    settings(1 + dice.index(4), |config| {
        (config.strict_reconfig_check, config.max_learners) = (is_strict, 1 + dice.index(2));
    })
}

struct Operator {
    lab: Lab,
    model: Admission,
    /// The count of addresses that members without machines have used.
    absent: u8,
}

async fn random_changes(lab: Lab) -> Checked {
    let mut operator = Operator::new(lab).await?;
    for _ in 0..STEPS {
        let seat = operator.lab.dice.pick(&operator.model.seats).clone();
        let id = if operator.lab.dice.percent(8) { NOBODY } else { seat.id };
        match operator.lab.dice.weighted(&[8, 5, 2, 4, 5]) {
            0 => operator.add(&seat).await?,
            1 => operator.remove(id).await?,
            2 => operator.update(id).await?,
            3 => operator.promote(id).await?,
            _ => operator.start_or_stop(seat).await?,
        }
        operator.check_list().await?;
    }
    Ok(())
}

/// Tries the changes at the limits of the rules, for each size of the cluster and each count of absent voters.
async fn growing_cluster(lab: Lab) -> Checked {
    let mut operator = Operator::new(lab).await?;
    for size in 1..=4 {
        if size > 1 {
            let machine = operator.lab.members.cluster.newcomer();
            let seat = operator.add_machine(machine, false).await?;
            let seat = seat.expect("the model lets a healthy cluster grow");
            operator.start_or_stop(seat).await?;
            operator.try_changes().await?;
            operator.rest().await;
        }
        operator.try_changes().await?;
        while operator.add_absent(false).await?.is_some() {
            operator.try_changes().await?;
        }
        for seat in operator.model.seats.clone().split_off(size) {
            operator.remove(seat.id).await?;
        }
        if size > 2 {
            // A follower stops, and starts again.
            for _ in 0..2 {
                operator.start_or_stop(operator.model.seats[size - 1].clone()).await?;
                operator.try_changes().await?;
            }
            operator.rest().await;
        }
    }
    operator.check_list().await
}

impl Operator {
    async fn new(lab: Lab) -> Checked<Self> {
        lab.ready().await?;
        let seat = |member| {
            let peer_url = lab.members.cluster.founder_config(member).initial_advertise_peer_urls;
            let machine = Newcomer { member, peer_url: peer_url.concat() };
            let up_since = Some(lab.now());
            Seat { id: lab.id(member), machine, is_learner: false, has_started: true, up_since }
        };
        let (is_strict, learners_max) = (lab.config.strict_reconfig_check, lab.config.max_learners);
        let model =
            Admission { seats: lab.members.all().map(seat).collect(), is_strict, learners_max };
        let operator = Self { lab, model, absent: 0 };
        operator.rest().await;
        Ok(operator)
    }

    /// Tries both kinds of addition, and each removal that the leader must refuse. The members stay the same.
    async fn try_changes(&mut self) -> Checked {
        for is_learner in [true, false] {
            if let Some(seat) = self.add_absent(is_learner).await? {
                self.remove(seat.id).await?;
            }
        }
        for seat in self.model.seats.clone() {
            if self.model.remove(seat.id, self.lab.now()).is_some() {
                self.remove(seat.id).await?;
            }
        }
        Ok(())
    }

    /// Adds a member that never starts.
    async fn add_absent(&mut self, is_learner: bool) -> Checked<Option<Seat>> {
        self.absent += 1;
        self.add_machine(Newcomer { member: 0, peer_url: urls(self.absent).concat() }, is_learner)
            .await
    }

    /// Returns the new seat if the leader accepts the addition.
    async fn add_machine(&mut self, machine: Newcomer, is_learner: bool) -> Checked<Option<Seat>> {
        let mut cluster = self.voter().await?.cluster();
        let due = self.model.add(&machine.peer_url, is_learner, self.lab.now());
        let add = MemberAddRequest { peer_ur_ls: vec![machine.peer_url.clone()], is_learner };
        let case = format!("{add:?}");
        let seat = self.judge(&case, answer(cluster.member_add(add)).await, due)?.map(|added| {
            let id = added.member.unwrap_or_default().id;
            Seat { id, machine, is_learner, has_started: false, up_since: None }
        });
        self.model.seats.extend(seat.clone());
        Ok(seat)
    }

    /// Waits until all running members are healthy.
    async fn rest(&self) {
        if self.model.is_strict {
            SimRuntime::sleep(HEALTH_INTERVAL + NOTICE).await;
        }
    }

    /// Connects to a running voter at a moment when no member is about to become healthy.
    async fn voter(&mut self) -> Checked<Client<Channel>> {
        let ages = || self.model.seats.iter().flat_map(|it| Some(self.lab.now() - it.up_since?));
        while self.model.is_strict && ages().any(|age| age.abs_diff(HEALTH_INTERVAL) < NOTICE) {
            SimRuntime::sleep(NOTICE / 4).await;
        }
        let mut voters = self.model.seats.clone();
        voters.retain(|seat| !seat.is_learner && seat.up_since.is_some());
        let member = self.lab.dice.pick(&voters).machine.member;
        self.lab.connect(member).await
    }

    /// Returns the response if the change was accepted.
    fn judge<T>(&self, case: &str, given: Result<T, Status>, due: Refusal) -> Checked<Option<T>> {
        let error = given.as_ref().err().map(Status::message);
        require(error == due.map(|it| it.message()), || {
            let (now, model) = (self.lab.now(), &self.model);
            format!("{case} gives {error:?} instead of {due:?} at {now:?} in {model:x?}")
        })?;
        Ok(given.ok())
    }

    async fn add(&mut self, other: &Seat) -> Checked {
        if self.model.seats.len() >= SEATS_MAX {
            return Ok(());
        }
        let mut machine = self.lab.members.cluster.newcomer();
        if self.lab.dice.percent(10) {
            // A member's id follows from its URL and the time in seconds.
            SimRuntime::sleep(NOTICE).await;
            machine.peer_url.clone_from(&other.machine.peer_url);
        }
        let is_learner = self.lab.dice.percent(45);
        if let Some(seat) = self.add_machine(machine, is_learner).await?
            && self.lab.dice.percent(50)
        {
            self.start_or_stop(seat).await?;
        }
        Ok(())
    }

    async fn remove(&mut self, id: u64) -> Checked {
        let mut cluster = self.voter().await?.cluster();
        let due = self.model.remove(id, self.lab.now());
        let is_leader = self.lab.id(self.lab.leader_among(1)?) == id;
        if due.is_none() && (is_leader || !self.model.has_quorum(NOBODY, id)) {
            return Ok(());
        }
        if due.is_none() {
            // A member that removes itself may stop before it answers.
            cluster = self.lab.connect(self.lab.leader_among(1)?).await?.cluster();
        }
        let given = answer(cluster.member_remove(MemberRemoveRequest { id })).await;
        self.judge(&format!("removing {id:x}"), given, due)?;
        let Some(seat) = self.model.seat(id).filter(|_| due.is_none()).cloned() else {
            return Ok(());
        };
        self.model.seats.retain(|seat| seat.id != id);
        if seat.has_started {
            self.lab.members.cluster.restart(seat.machine.member);
            self.lab.await_removal(seat.machine.member).await?;
            roster::retire(&self.lab.members, seat.machine.member);
        }
        Ok(())
    }

    async fn update(&mut self, id: u64) -> Checked {
        let url = self.lab.dice.pick(&self.model.seats).machine.peer_url.clone();
        let (mut cluster, due) = (self.voter().await?.cluster(), self.model.update(id, &url));
        let update = MemberUpdateRequest { id, peer_ur_ls: vec![url] };
        let case = format!("{update:x?}");
        self.judge(&case, answer(cluster.member_update(update)).await, due).map(drop)
    }

    async fn promote(&mut self, id: u64) -> Checked {
        let client = self.voter().await?;
        if self.model.seat(id).is_some_and(|seat| seat.has_started && seat.up_since.is_none()) {
            let entries = self.lab.members.status(self.lab.leader_among(1)?).applied;
            try_join_all((0..=entries / 8).map(|_| put(&client, "lag", 0))).await?;
        }
        SimRuntime::sleep(self.lab.plan.heartbeat).await;
        let given = answer(client.cluster().member_promote(MemberPromoteRequest { id })).await;
        if self.judge(&format!("promoting {id:x}"), given, self.model.promote(id))?.is_some() {
            self.change(id, |seat| seat.is_learner = false);
            // As in etcd, the member refuses most calls until it has applied its promotion.
            SimRuntime::sleep(self.lab.plan.heartbeat).await;
        }
        Ok(())
    }

    fn change(&mut self, id: u64, change: impl Fn(&mut Seat)) {
        self.model.seats.iter_mut().filter(|seat| seat.id == id).for_each(change);
    }

    async fn start_or_stop(&mut self, seat: Seat) -> Checked {
        let (member, cluster) = (seat.machine.member, self.lab.members.cluster.clone());
        if seat.up_since.is_some() {
            if self.lab.members.leader() == Some(member) || !self.model.has_quorum(seat.id, NOBODY)
            {
                return Ok(());
            }
            cluster.kill(member);
            self.change(seat.id, |seat| seat.up_since = None);
        } else {
            if seat.has_started {
                cluster.restart(member);
            } else {
                self.join_with_wrong_flags(member).await?;
                let urls = self.model.seats.iter().map(|it| vec![it.machine.peer_url.clone()]);
                self.lab.join(&seat.machine, seat.id, urls.collect(), seat.is_learner).await?;
            }
            let now = self.lab.now();
            self.change(seat.id, |seat| (seat.has_started, seat.up_since) = (true, Some(now)));
        }
        SimRuntime::sleep(NOTICE).await;
        Ok(())
    }

    async fn join_with_wrong_flags(&mut self, member: usize) -> Checked {
        let leader = self.lab.leader_among(1)?;
        let flag = |it: &Seat| format!("n{}={}", it.machine.member, it.machine.peer_url);
        let (mut right, mut others) = (Vec::new(), Vec::new());
        for seat in &self.model.seats {
            let is_needed = [member, leader].contains(&seat.machine.member);
            if is_needed { &mut right } else { &mut others }.push(flag(seat));
        }
        let (case, reason) = match self.lab.dice.below(3) {
            0 if others.pop().is_some() => ("a wrong URL", "no match found"),
            _ => ("a needless member", "member count is unequal"),
        };
        let flags = [right, others, vec![format!("stranger={}", urls(1).concat())]].concat();
        self.lab.members.cluster.restart_founder_with(member, |config| {
            config.initial_cluster_state = ClusterState::Existing;
            config.initial_cluster = flags.join(",");
        });
        self.lab.await_refusal(member, case, reason).await
    }

    async fn check_list(&mut self) -> Checked {
        let mut cluster = self.voter().await?.cluster();
        let list = MemberListRequest { linearizable: true };
        let listed = succeed("the members", cluster.member_list(list)).await?.members;
        let is_right = |member: &Member| {
            self.model.seat(member.id).is_some_and(|seat| {
                (seat.is_learner, seat.has_started) == (member.is_learner, !member.name.is_empty())
                    && member.peer_ur_ls == [seat.machine.peer_url.clone()]
            })
        };
        require(listed.len() == self.model.seats.len() && listed.iter().all(is_right), || {
            format!("the cluster lists {listed:x?} instead of {:x?}", self.model.seats)
        })
    }
}

/// The leader makes one change after the other, and its queue has room again afterwards.
async fn simultaneous_changes(lab: Lab) -> Checked {
    lab.ready().await?;
    let client = lab.connect(lab.members.count()).await?;
    let add = async |host| {
        let add = MemberAddRequest { peer_ur_ls: urls(host), is_learner: true };
        answer(client.cluster().member_add(add)).await
    };
    for _ in 0..3 {
        // These requests exceed the queue of 64 changes.
        let answers = join_all((1..=100).map(add)).await;
        let added: Vec<u64> =
            answers.iter().flatten().flat_map(|it| Some(it.member.as_ref()?.id)).collect();
        let count = |error: Error| {
            let errors = answers.iter().filter_map(|it| it.as_ref().err());
            errors.filter(|status| status.message() == error.message()).count()
        };
        let (full, busy) = (count(Error::TooManyLearners), count(Error::RequestTooManyRequests));
        let is_right = added.len() == lab.config.max_learners
            && added.len() + full + busy == answers.len()
            && full >= 60;
        require(is_right, || {
            format!("of 100 learners, {} are added, {full} refused and {busy} shed", added.len())
        })?;
        let remove = async |id| {
            succeed("a removal", client.cluster().member_remove(MemberRemoveRequest { id })).await
        };
        try_join_all(added.into_iter().map(remove)).await?;
        SimRuntime::sleep(NOTICE).await;
    }
    Ok(())
}

/// Additions of one URL within a second get the same member id. No membership change may extend a lease.
async fn repeated_additions(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let (lease, _) = grant(&client, Duration::from_secs(60)).await?;
    SimRuntime::sleep(HEALTH_INTERVAL).await;
    let add = async |host, is_learner| {
        let add = MemberAddRequest { peer_ur_ls: urls(host), is_learner };
        answer(client.cluster().member_add(add)).await.map(|it| it.member.unwrap_or_default().id)
    };
    for is_learner in [true, false] {
        let into_second = Duration::from_nanos(SimRuntime::wall_clock().subsec_nanos().into());
        SimRuntime::sleep(Duration::from_millis(1_100) - into_second).await;
        let id = accepted("an addition", add(1, is_learner).await)?;
        refused("the same addition", add(1, is_learner).await, Error::MemberExist)?;
        succeed("a removal", client.cluster().member_remove(MemberRemoveRequest { id })).await?;
        refused("adding a removed id", add(1, is_learner).await, Error::MemberNotFound)?;
    }
    let left = time_left(&client, lease).await?;
    require(left < 55, || format!("membership changes extend a lease to {left} s"))
}

/// A cluster grows without `--strict-reconfig-check`, and restarts with it.
async fn late_strictness(lab: Lab) -> Checked {
    let mut cluster = lab.ready().await?.cluster();
    let learner = lab.grow(true).await?;
    for host in [2, 3] {
        let add = MemberAddRequest { peer_ur_ls: urls(host), is_learner: false };
        succeed("an addition", cluster.member_add(add)).await?;
    }
    lab.members.cluster.kill(1);
    lab.members.cluster.restart_founder_with(1, |it| it.strict_reconfig_check = true);
    lab.await_service(1).await?;
    SimRuntime::sleep(HEALTH_INTERVAL + NOTICE).await;
    let (mut cluster, id) = (lab.connect(1).await?.cluster(), lab.id(learner));
    let promoted = answer(cluster.member_promote(MemberPromoteRequest { id })).await;
    refused("a promotion among absent voters", promoted, Error::MemberNotEnoughStarted)
}

/// A learner is ready for its promotion while it has exactly nine tenths of the leader's log, and no longer.
async fn lagging_learners(mut lab: Lab) -> Checked {
    let (client, tenth) = (lab.ready().await?, lab.dice.between(4..=8));
    let learners = [lab.grow(true).await?, lab.grow(true).await?];
    wait(500).await;
    let fill_log = async |last| {
        while lab.members.status(1).applied < last {
            put(&client, "a", 0).await?;
        }
        wait(200).await;
        Checked::Ok(())
    };
    // The first learner lacks one entry more.
    for (learner, last) in learners.into_iter().zip([9 * tenth - 1, 9 * tenth]) {
        fill_log(last).await?;
        lab.members.cluster.kill(learner);
    }
    fill_log(10 * tenth).await?;
    let promote = async |member| {
        answer(client.cluster().member_promote(MemberPromoteRequest { id: lab.id(member) })).await
    };
    refused("a promotion below nine tenths", promote(learners[0]).await, Error::LearnerNotReady)?;
    accepted("a promotion at nine tenths", promote(learners[1]).await).map(drop)
}
