//! The drill that lets the oracle judge random requests under faults.
//!
//! A fault strikes while a change is in flight, or a member misses many changes. Members return with extreme settings.
//! Afterwards, each member must have the oracle's state. A change without an answer takes effect wholly or not at all.

use std::time::Duration;

use bytes::Bytes;
use detcd_api::Error;
use openraft_rt::AsyncRuntime;
use prost::Message;
use prost_reflect::MethodDescriptor;
use sim::SimRuntime;
use tonic::{Code, Status};

use super::examiner::{Examiner, FORGED_HEADER};
use super::{Earlier, tuning};
use crate::oracle::{Exchange, Oracle};
use crate::run::operator::drills::{Instructor, PATIENCE, raw};
use crate::run::operator::mistakes::{Checked, Trouble};
use crate::workload::methods::{self, METHODS};
use crate::workload::{Connection, Protocol};

const ROUNDS: usize = 5;
/// A follower that misses this many requests often needs a snapshot.
const MISSED_REQUESTS: usize = 60;
const DRAWS_MAX: usize = 300;

/// A request that changes the state.
struct Change {
    method: &'static MethodDescriptor,
    request: Bytes,
    user: Option<&'static str>,
    token: Option<String>,
    after: Oracle,
}

impl Change {
    fn violation(&self, problem: &str) -> Trouble {
        let request = raw::describe(self.method, &self.request, self.user);
        Trouble::Violation(format!("under a fault, {request}: {problem}"))
    }
}

impl Instructor {
    pub(in crate::run::operator::drills) async fn interruptions(&mut self) -> Checked {
        self.settle().await?;
        let (oracle, channels) = (self.clear(1).await?, self.channels_from(1).await?);
        let (mut examiner, mut earlier) =
            (Examiner::new(oracle, channels, None, false), Vec::new());
        examiner.protects_root = true;
        examiner.begin(self.dice.percent(60)).await?;
        for _ in 0..ROUNDS {
            if self.members.count() >= 3 && self.dice.percent(35) {
                self.ask_without_one(&mut examiner, &mut earlier).await?;
            } else {
                for _ in 0..self.dice.between(0..=30) {
                    self.ask_at_random(&mut examiner, &mut earlier).await?;
                }
                self.interrupt_change(&mut examiner, &mut earlier).await?;
            }
            for member in self.members.all() {
                examiner.reconnect(self.channels(&[member]).await?);
                examiner.take_inventory().await?;
            }
            examiner.reconnect(self.channels_from(1).await?);
        }
        examiner.finish()
    }

    async fn ask_without_one(&mut self, examiner: &mut Examiner, earlier: &mut Earlier) -> Checked {
        let absent = self.any_member();
        let others = self.followers_of(absent);
        let fault = self.dice.below(3);
        self.strike(absent, fault);
        self.settle_among(&others).await?;
        examiner.reconnect(self.channels(&others).await?);
        for _ in 0..MISSED_REQUESTS {
            self.ask_at_random(examiner, earlier).await?;
        }
        self.repair_with_new_settings();
        while self.dice.percent(40) {
            SimRuntime::sleep(self.dice.millis(0..=300)).await;
            self.members.cluster.power_loss(absent);
            self.repair_with_new_settings();
        }
        self.settle().await
    }

    async fn interrupt_change(
        &mut self,
        examiner: &mut Examiner,
        earlier: &mut Earlier,
    ) -> Checked {
        let Some(change) = self.draw_change(examiner, earlier).await? else { return Ok(()) };
        // The request may go to any member, so each must know the token.
        examiner.await_all_members().await?;
        let receiver = self.any_member();
        let connection = Connection::new(self.channel(receiver).await?, Protocol::default());
        let header = change.token.as_deref().map_or(FORGED_HEADER, |token| ("token", token));
        let path = methods::grpc_path(change.method);
        let calling = raw::call(&connection, &path, Some(header), change.request.clone(), PATIENCE);
        let (answer, ()) = tokio::join!(calling, self.strike_soon(receiver));
        let is_lost = answer.as_ref().is_err_and(leaves_outcome_open);
        if is_lost {
            // The receiver could still forward the request.
            self.members.cluster.kill(receiver);
            self.repair_with_new_settings();
        }
        self.settle().await?;
        if is_lost {
            return self.find_outcome(examiner, &change).await;
        }
        let (method, user, request) = (change.method.name(), change.user, &change.request[..]);
        let exchange = Exchange { method, user, request, answer: &answer, is_proxied: false };
        examiner.oracle.check(&exchange).map_err(|problem| change.violation(&problem))
    }

    /// Returns `None` if the state allows few changes.
    async fn draw_change(
        &mut self,
        examiner: &mut Examiner,
        earlier: &mut Earlier,
    ) -> Checked<Option<Change>> {
        for _ in 0..DRAWS_MAX {
            let name = self.dice.pick(&METHODS).name();
            let (method, request) = self.draw_request(Some(&[name]), examiner, earlier);
            let user = self.draw_user(method).filter(|it| examiner.oracle.password(it).is_some());
            let request = Bytes::from(request.encode_to_vec());
            if let Some(after) =
                examiner.oracle.after(method.name(), &request, user).filter(Oracle::admits_root)
            {
                let token = examiner.fresh_token(user).await?;
                return Ok(Some(Change { method, request, user, token, after }));
            }
        }
        Ok(None)
    }

    async fn strike_soon(&mut self, receiver: usize) {
        SimRuntime::sleep(Duration::from_micros(self.dice.between(0..=8_000))).await;
        let (leader, fault) = (self.members.leader().unwrap_or(receiver), self.dice.below(4));
        match self.dice.below(4) {
            0 => self.strike(receiver, fault),
            1 => self.members.all().for_each(|member| self.strike(member, fault)),
            _ => self.strike(leader, fault),
        }
        SimRuntime::sleep(self.dice.millis(0..=1_000)).await;
        self.repair_with_new_settings();
    }

    fn strike(&self, member: usize, fault: u64) {
        let cluster = &self.members.cluster;
        match fault {
            0 => cluster.kill(member),
            1 => cluster.power_loss(member),
            2 => cluster.isolate(member),
            _ => self
                .followers_of(member)
                .iter()
                .for_each(|it| cluster.reset_connections(member, *it)),
        }
    }

    fn repair_with_new_settings(&mut self) {
        let cluster = self.members.cluster.clone();
        cluster.heal_all();
        for member in cluster.members().filter(|member| !cluster.is_up(*member)) {
            cluster.restart_founder_with(member, |config| tuning::draw(&mut self.dice, config));
        }
    }

    /// Leaves the examiner with the oracle that describes the cluster.
    async fn find_outcome(&self, examiner: &mut Examiner, change: &Change) -> Checked {
        examiner.reconnect(self.channels(&[1]).await?);
        let Err(without) = examiner.take_inventory().await else { return Ok(()) };
        examiner.oracle = change.after.clone();
        examiner.reconnect(self.channels(&[1]).await?);
        examiner.take_inventory().await.map_err(|with| {
            change.violation(&format!("without its effect, {without}; with its effect, {with}"))
        })
    }
}

fn leaves_outcome_open(status: &Status) -> bool {
    // A snapshot ends the simple tokens of a member.
    Error::from_status(status).is_none_or(|error| error == Error::InvalidAuthToken)
        || [Code::Unavailable, Code::DeadlineExceeded, Code::Cancelled].contains(&status.code())
}
