//! Compares the answers to random membership changes with a model, while members start and stop.

use std::collections::BTreeSet;
use std::sync::mpsc;

use detcd_api::Error;
use detcd_api::etcdserverpb::*;
use futures_util::future::{join, join_all};
use sim::Cluster;
use sim::cluster::Newcomer;

use crate::membership_model::{Entry, HEALTH_MS, Model};
use crate::operator::*;

/// The leader notices within this time that a member has started or stopped.
const NOTICE_MS: u64 = 1_200;
const UNKNOWN_ID: u64 = 1;

/// Member 1 stays the leader.
struct Workload<'a> {
    op: &'a Operator,
    model: Model,
    answers: mpsc::Sender<String>,
}

impl Workload<'_> {
    async fn step(&mut self) {
        let (member, other) = (pick(&self.model.members), pick(&self.model.members));
        let id = if below(12) == 0 { UNKNOWN_ID } else { member.id };
        match below(12) {
            0..4 if self.model.members.len() < 6 => self.add(other).await,
            0..6 => self.remove(id).await,
            6 => self.update(id, other.machine.peer_url).await,
            7..9 => self.promote(id).await,
            _ => self.start_or_stop(member).await,
        }
        let list = MemberListRequest { linearizable: true };
        let listed = self.voter().await.cluster().member_list(list).await.unwrap().into_inner();
        let listed = (listed.members.into_iter())
            .map(|it| (it.id, it.is_learner, !it.name.is_empty(), it.peer_ur_ls.concat()));
        let expected = (self.model.members.iter())
            .map(|it| (it.id, it.is_learner, it.has_started, it.machine.peer_url.clone()));
        assert_eq!(BTreeSet::from_iter(listed), BTreeSet::from_iter(expected));
    }

    /// Connects to a running voter at a moment when no member is about to become healthy.
    async fn voter(&mut self) -> Api {
        let is_close = |since: u64| self.op.now_ms().abs_diff(since + HEALTH_MS) < NOTICE_MS;
        let starts = Vec::from_iter(self.model.members.iter().filter_map(|it| it.up_since_ms));
        while self.model.is_strict && starts.iter().copied().any(is_close) {
            wait(NOTICE_MS / 4).await;
        }
        self.model.now_ms = self.op.now_ms();
        let mut voters = self.model.members.clone();
        voters.retain(|it| !it.is_learner && it.up_since_ms.is_some());
        self.op.api(pick(&voters).machine.member).await
    }

    /// Returns whether the change was accepted.
    fn judge(&self, request: &str, error: Option<Error>, expected: Option<Error>) -> bool {
        assert_eq!(error, expected, "{request} in {:#x?}", self.model);
        self.answers.send(format!("{request} {error:?}")).unwrap();
        error.is_none()
    }

    fn entry(&mut self, id: u64) -> &mut Entry {
        self.model.members.iter_mut().find(|it| it.id == id).unwrap()
    }

    async fn add(&mut self, other: Entry) {
        let (mut machine, is_learner) = (self.op.newcomer(), pick(&[false, true]));
        if below(10) == 0 {
            // A member's id follows from its URL and the time in seconds.
            wait(NOTICE_MS).await;
            machine.peer_url = other.machine.peer_url;
        }
        let added = add(&self.voter().await, &machine.peer_url, is_learner).await;
        let expected = self.model.add(&machine.peer_url, is_learner);
        if self.judge("add", added.clone().err(), expected) {
            let id = added.unwrap().member.unwrap().id;
            let entry = Entry { id, machine, is_learner, has_started: false, up_since_ms: None };
            self.model.members.push(entry.clone());
            if pick(&[false, true]) {
                self.start_or_stop(entry).await;
            }
        }
    }

    async fn remove(&mut self, id: u64) {
        let (mut api, expected) = (self.voter().await, self.model.remove(id));
        if expected.is_none() {
            if id == self.op.id(1) || !self.model.has_quorum_without(id, true) {
                return;
            }
            // A member that removes itself may stop before it answers.
            api = self.op.api(1).await;
        }
        if self.judge("remove", remove(&api, id).await.err(), expected) {
            if let Some(member) = self.op.member(id) {
                self.op.restart(member);
                self.op.await_removal(member).await;
            }
            self.model.members.retain(|it| it.id != id);
        }
    }

    async fn update(&mut self, id: u64, url: String) {
        let request = MemberUpdateRequest { id, peer_ur_ls: vec![url.clone()] };
        let answer = self.voter().await.cluster().member_update(request).await;
        self.judge("update", answer.err().map(known), self.model.update(id, &url));
    }

    async fn promote(&mut self, id: u64) {
        let api = self.voter().await;
        if self.model.member(id).is_some_and(|it| it.has_started && it.up_since_ms.is_none()) {
            let entries = self.op.state(1).applied;
            join_all((0..=entries / 8).map(|_| put(&api, "lag", 0))).await;
        }
        wait(100).await;
        let answer = api.cluster().member_promote(MemberPromoteRequest { id }).await;
        if self.judge("promote", answer.err().map(known), self.model.promote(id)) {
            self.entry(id).is_learner = false;
            // As in etcd, the member refuses most calls until it has applied its promotion.
            wait(100).await;
        }
    }

    async fn start_or_stop(&mut self, entry: Entry) {
        let (Entry { id, machine, .. }, cluster) = (&entry, &self.op.cluster);
        if entry.up_since_ms.is_some() {
            if machine.member == 1 || !self.model.has_quorum_without(*id, false) {
                return;
            }
            cluster.kill(machine.member);
        } else if entry.has_started {
            cluster.restart(machine.member);
        } else {
            let urls = self.model.members.iter().map(|it| vec![it.machine.peer_url.clone()]);
            cluster.note_members(urls.collect());
            cluster.join(machine, *id);
            self.op.await_role(machine.member, entry.is_learner).await;
        }
        let up_since_ms = entry.up_since_ms.xor(Some(self.op.now_ms()));
        *self.entry(entry.id) = Entry { has_started: true, up_since_ms, ..entry.clone() };
        wait(NOTICE_MS).await;
    }
}

#[test]
fn random_changes_get_the_answers_of_the_model() {
    let (sender, answers) = mpsc::channel();
    for seed in 0..8 {
        let (is_strict, learners_max) = (seed % 3 > 0, 1 + seed as usize / 4);
        let config = settings(1 + seed as usize % 4, |it| {
            (it.strict_reconfig_check, it.max_learners) = (is_strict, learners_max);
        });
        let answers = sender.clone();
        operate(seed, config, async move |op| {
            op.ready().await;
            let founder = |member| {
                let peer_url = op.founder_config(member).initial_advertise_peer_urls.concat();
                let (id, machine) = (op.id(member), Newcomer { member, peer_url });
                Entry { id, machine, is_learner: false, has_started: true, up_since_ms: Some(0) }
            };
            let members = op.members().map(founder).collect();
            let model = Model { members, is_strict, learners_max, now_ms: 0 };
            wait(HEALTH_MS + NOTICE_MS).await;
            let mut workload = Workload { op, model, answers };
            for _ in 0..40 {
                workload.step().await;
            }
        });
    }
    let answers = BTreeSet::from_iter(answers.try_iter());
    assert!(answers.len() >= 16, "the workload reaches only {answers:#?}");
}

async fn add_voter(op: &Operator, through: usize) -> Option<Error> {
    add(&op.api(through).await, &absent_url(1), false).await.err()
}

/// The model leaves the leader some time to notice a fault. The leader must not need it (G63, K8).
#[test]
fn an_addition_is_refused_from_the_moment_when_a_member_stops() {
    operate_each(0..8, defaults(3, |_| {}), async |op, seed| {
        op.ready().await;
        wait(10_000).await;
        [Cluster::kill, Cluster::power_loss][seed as usize % 2](op, 2);
        assert_eq!(add_voter(op, 1).await, Some(Error::Unhealthy));
        op.restart(2);
        for (through, due) in [(1, Some(Error::Unhealthy)), (3, None)] {
            wait(4_000).await;
            assert_eq!(add_voter(op, through).await, due);
        }
    });
}

/// A new leader counts a follower as available as soon as the follower has answered.
#[test]
fn an_addition_is_refused_as_soon_as_a_new_leader_loses_a_follower() {
    operate_each(0..4, defaults(5, |_| {}), async |op, _| {
        op.ready().await;
        wait(10_000).await;
        op.kill(1);
        assert!(within(REACTION_MS, || op.leader().is_some_and(|it| it != 1)).await);
        wait(150).await;
        let leader = op.leader().unwrap();
        op.kill(if leader == 2 { 3 } else { 2 });
        assert_eq!(add_voter(op, leader).await, Some(Error::Unhealthy));
    });
}

#[test]
fn max_learners_limits_the_learners() {
    operate(1, settings(3, |it| it.max_learners = 2), async |op| {
        let api = op.ready().await;
        let add = async |number| add(&api, &absent_url(number), true).await;
        let (first, _) = (add(1).await.unwrap(), add(2).await.unwrap());
        assert_eq!(add(3).await.err(), Some(Error::TooManyLearners));
        remove(&api, first.member.unwrap().id).await.unwrap();
        add(3).await.unwrap();
    });
}

#[test]
fn with_the_strict_check_a_new_cluster_refuses_all_changes_for_five_seconds() {
    for seed in 0..8 {
        let is_strict = seed % 4 > 0;
        operate(seed, defaults(3, |it| it.strict_reconfig_check = is_strict), async move |op| {
            op.ready().await;
            for millis in [0, 4_500, 5_500] {
                wait(millis.max(op.now_ms()) - op.now_ms()).await;
                let due = (is_strict && millis < HEALTH_MS).then_some(Error::Unhealthy);
                for (through, is_learner) in op.members().flat_map(|it| [(it, false), (it, true)]) {
                    // A member's id follows from its URL and the time in seconds.
                    let url = absent_url(2 * through + usize::from(is_learner));
                    let api = op.api(through).await;
                    let added = add(&api, &url, is_learner).await;
                    assert_eq!(added.as_ref().err(), due.as_ref());
                    let id = added.map_or(op.id(1 + below(3)), |it| it.member.unwrap().id);
                    assert_eq!(remove(&api, id).await.err(), due);
                }
            }
        });
    }
}

#[test]
fn a_removal_ends_the_wait_of_a_stopping_member_for_its_requests() {
    operate(1, settings(3, |_| {}), async |op| {
        let (api, stopping) = (op.ready().await, op.api(2).await);
        op.isolate(2);
        let write = async { stopping.kv().put(PutRequest::new("a", "")).await };
        let stop = async {
            wait(10).await;
            op.terminate(2);
            remove(&api, op.id(2)).await.unwrap();
            op.heal_all();
            assert!(within(3_000, || !op.is_up(2)).await);
        };
        assert!(join(write, stop).await.0.is_err());
    });
}

#[test]
fn a_former_leader_does_not_acknowledge_a_transfer_to_a_dead_successor() {
    operate_each(0..6, settings(3, |_| {}), async |op, _| {
        let api = op.ready().await;
        op.isolate(1);
        op.await_service(2).await;
        let successor = if op.status(2).await.leader == op.id(2) { 2 } else { 3 };
        op.kill(successor);
        let request = MoveLeaderRequest { target_id: op.id(successor) };
        let transfer = async { api.maintenance().move_leader(request).await.map_err(known) };
        let heal = async {
            wait(10).await;
            op.heal_all();
        };
        assert_eq!(join(transfer, heal).await.0.err(), Some(Error::TimeoutLeaderTransfer));
    });
}

/// As in etcd's `TestReproduce20340`, the others do not stay long enough to answer the member's regular question.
#[test]
fn one_refused_call_stops_a_removed_member() {
    operate_each(0..6, defaults(3, |_| {}), async |op, _| {
        let api = op.ready().await;
        wait(10_000).await;
        op.isolate(2);
        wait(1_000).await;
        remove(&api, op.id(2)).await.unwrap();
        op.heal_all();
        wait(400).await;
        [1, 3].into_iter().for_each(|member| op.kill(member));
        assert!(within(3_000, || op.state(2).is_removed()).await);
    });
}
