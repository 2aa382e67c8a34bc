//! Starts a member without data between two impostors, which describe random clusters. A model of the rules for
//! founding and joining says whether the member starts, waits or stops, and in which terms it must not vote.

use std::time::Duration;

use detcd_api::peer::{DescribeReply, DescribeRequest, MemberDescription};
use detcd_node::config::ClusterState;
use detcd_node::raft::plausibility::NUMBER_MAX;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use prost::Message;
use sim::SimRuntime;

use crate::run::operator::drills::lab::{Experiment, Lab, settings, wait};
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};
use crate::run::shared::Shared;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "members without data",
    settings: |_| settings(3, |_| {}),
    perform: |lab| perform(lab).boxed(),
};

const CASES: usize = 32;
const PEERS: [usize; 2] = [2, 3];
/// Longer than a founder listens for former peers.
const DECISION: Duration = Duration::from_millis(500);
/// Only a lookup shows that this URL differs from the address in `--initial-cluster`.
const NAMED: &str = "http://elsewhere:2380";
const LOST_DATA: Outcome = Outcome::Stops("has already been bootstrapped");

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// The member joins this cluster, and votes only after this term.
    Starts {
        cluster_id: u64,
        term: u64,
    },
    Waits,
    /// The member exits without an error.
    IsRemoved,
    /// The member exits with an error that contains this text.
    Stops(&'static str),
}

impl Outcome {
    fn starts(self) -> bool {
        matches!(self, Self::Starts { .. })
    }
}

/// What the starting member knows from its flags.
struct Flags {
    cluster_id: u64,
    /// The first one is the starting member.
    members: Vec<MemberDescription>,
}

impl Flags {
    fn own<'a>(&self, reply: &'a DescribeReply) -> Option<&'a MemberDescription> {
        reply.members.iter().find(|it| it.id == self.members[0].id)
    }

    /// The member gets the first round of replies once, and the second one from then on.
    fn outcome(&self, joins: bool, rounds: &[[DescribeReply; 2]; 2]) -> Outcome {
        let [first, mut second] = rounds.clone().map(|round| -> Vec<_> {
            round.into_iter().filter(|reply| reply.term < NUMBER_MAX).collect()
        });
        let judge = if joins { Self::joining } else { Self::founding };
        let early = judge(self, &first);
        if !joins {
            // A founder does not forget that the cluster exists.
            let proof = first.iter().find(|it| it.established && it.cluster_id == self.cluster_id);
            second.extend(proof.cloned());
        }
        if early == Outcome::Waits { judge(self, &second) } else { early }
    }

    fn founding(&self, replies: &[DescribeReply]) -> Outcome {
        let replies = || replies.iter().filter(|it| it.cluster_id == self.cluster_id);
        if replies().any(|it| it.sender_removed) {
            return Outcome::IsRemoved;
        }
        let term = replies().map(|it| it.term).max().unwrap_or(0);
        let starts = Outcome::Starts { cluster_id: self.cluster_id, term };
        match replies().find(|it| it.confirmed).map(|leader| self.own(leader)) {
            Some(Some(own)) if own.name.is_empty() && !own.has_log => starts,
            Some(Some(_)) => LOST_DATA,
            Some(None) => Outcome::IsRemoved,
            None if replies().any(|it| it.established) => Outcome::Waits,
            None if replies().any(|it| self.is_founder(it.member_id)) => starts,
            None => Outcome::Waits,
        }
    }

    fn is_founder(&self, id: u64) -> bool {
        self.members[1..].iter().any(|it| it.id == id)
    }

    fn joining(&self, replies: &[DescribeReply]) -> Outcome {
        let judge = |reply: &DescribeReply| {
            let urls = |all: &[MemberDescription]| -> Vec<_> {
                all.iter().map(|it| it.peer_urls.clone()).collect()
            };
            match self.own(reply).filter(|_| urls(&reply.members) == urls(&self.members)) {
                Some(own) if own.name.is_empty() && !own.has_log && !own.votes => {
                    Outcome::Starts { cluster_id: reply.cluster_id, term: reply.term }
                }
                Some(_) => LOST_DATA,
                None => Outcome::Stops("error validating peerURLs"),
            }
        };
        // The only running voter of two needs no confirmation, because it is part of every quorum.
        let is_only_voter = |reply: &&DescribeReply| {
            let voters: Vec<_> = reply.members.iter().filter(|it| !it.is_learner).collect();
            let fits = |it: &&MemberDescription| (it.id == reply.member_id) != it.name.is_empty();
            let is_voter = voters.iter().any(|it| it.id == reply.member_id);
            voters.len() == 2 && is_voter && voters.iter().all(fits)
        };
        let mut outcomes = replies.iter().filter(is_only_voter).map(judge);
        let unconfirmed = outcomes.find(|it| it.starts()).unwrap_or(Outcome::Waits);
        replies.iter().find(|it| it.confirmed).map_or(unconfirmed, judge)
    }
}

impl Lab {
    /// The replies describe one membership. At most one of them comes from a leader.
    fn draw_replies(&mut self, flags: &Flags, leader_percent: u64) -> [DescribeReply; 2] {
        let (dice, mut members) = (&mut self.dice, flags.members.clone());
        members[0].name = if dice.percent(15) { "own".to_owned() } else { String::new() };
        (members[0].has_log, members[0].votes) = (dice.percent(25), dice.percent(15));
        members[1].name = "second".to_owned();
        members[2].is_learner = dice.percent(50);
        match dice.below(12) {
            0 => _ = members.remove(0),
            1 => members[2].peer_urls = vec!["http://10.0.9.1:2380".to_owned()],
            _ => {}
        }
        let leader = if dice.percent(leader_percent) { dice.index(2) } else { 2 };
        let is_removed = dice.percent(8);
        [0, 1].map(|place| {
            let established = place == leader || dice.percent(35);
            let is_stranger = !established && dice.percent(30);
            DescribeReply {
                cluster_id: flags.cluster_id ^ u64::from(dice.percent(15)),
                member_id: if is_stranger {
                    *dice.pick(&[flags.members[0].id, 7])
                } else {
                    flags.members[1 + place].id
                },
                established,
                confirmed: place == leader,
                sender_removed: is_removed && established && (place == leader || leader > 1),
                members: if established { members.clone() } else { Vec::new() },
                term: if dice.percent(8) { NUMBER_MAX } else { dice.between(2..=9) },
                ..Default::default()
            }
        })
    }

    async fn expect_outcome(&self, due: Outcome, case: &str) -> Checked {
        let has_data = || !self.members.host(1).disk().names().is_empty();
        if let Outcome::Stops(reason) = due {
            self.await_refusal(1, case, reason).await?;
        } else if due == Outcome::IsRemoved {
            SimRuntime::sleep(DECISION).await;
            self.await_exit(1).await?;
        } else if !within(DECISION, has_data).await {
            let lines = sim::log::lines();
            wait(300).await;
            require(sim::log::lines() == lines, || format!("with {case}, the log fills up"))?;
            require(self.members.host(1).is_running(), || {
                format!("with {case}, the member exits")
            })?;
        }
        require(has_data() == due.starts(), || format!("with {case}, the outcome is not {due:?}"))
    }

    /// The member may have voted in the reported term before it lost its disk.
    async fn expect_votes(&self, cluster_id: u64, term: u64, case: &str) -> Checked {
        let mut caller = self.caller(1, self.id(2)).await?;
        caller.cluster_id = cluster_id;
        self.await_answers(&caller).await?;
        let votes = [caller.gets_vote(term).await?, caller.gets_vote(term + 1).await?];
        require(votes == [false, true], || {
            format!("with {case}, the member votes {votes:?} in term {term} and the next one")
        })
    }
}

async fn perform(mut lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    let describe = |member| MemberDescription {
        id: lab.id(member),
        peer_urls: cluster.founder_config(member).initial_advertise_peer_urls,
        ..Default::default()
    };
    let flags = Flags { cluster_id: lab.cluster_id(), members: (1..=3).map(describe).collect() };
    let current = Shared::<[[DescribeReply; 2]; 2]>::default();
    for (place, member) in PEERS.into_iter().enumerate() {
        let current = current.clone();
        lab.impersonate(member, move |method, request| {
            match request.transcode_to::<DescribeRequest>() {
                Ok(request) if method.name() == "Describe" && request.linearizable => {
                    let [next, later] = &mut *current.lock();
                    vec![std::mem::replace(&mut next[place], later[place].clone()).encode_to_vec()]
                }
                _ => Vec::new(),
            }
        });
    }
    cluster.lose_disk(1);
    cluster.restart_founder_with(1, |it| it.initial_advertise_peer_urls = vec![NAMED.to_owned()]);
    lab.expect_outcome(Outcome::Stops("--initial-advertise-peer-urls"), "another URL").await?;
    for _ in 0..CASES {
        cluster.lose_disk(1);
        // The last requests of the earlier process arrive meanwhile.
        wait(20).await;
        let replies = [lab.draw_replies(&flags, 25), lab.draw_replies(&flags, 50)];
        let joins = lab.dice.percent(50);
        let due = flags.outcome(joins, &replies);
        let state = if joins { ClusterState::Existing } else { ClusterState::New };
        let case = format!("the state {state:?} and {replies:?}");
        *current.lock() = replies;
        cluster.restart_founder_with(1, |it| it.initial_cluster_state = state);
        lab.expect_outcome(due, &case).await?;
        if let Outcome::Starts { cluster_id, term } = due {
            lab.expect_votes(cluster_id, term, &case).await?;
        }
    }
    Ok(())
}
