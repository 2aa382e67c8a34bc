//! Sends client requests to a follower whose leader answers by a script, and then falls silent.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_api::peer::entry::Payload;
use detcd_api::peer::{self, MembershipRefusal, PeerError};
use detcd_api::{Client, Error};
use detcd_node::grpc::Channel;
use futures_util::future::{BoxFuture, join, try_join_all};
use futures_util::{FutureExt, stream};
use openraft_rt::AsyncRuntime;
use prost::Message;
use sim::SimRuntime;
use tonic::Status;

use super::peer_calls::StandIn;
use super::scripted_leader::Script;
use super::{Experiment, Lab, REACTION, settings, wait};
use crate::run::operator::drills::isolation::watch_with_leader;
use crate::run::operator::drills::requests::{answer, refused, versions};
use crate::run::operator::mistakes::{Checked, require};
use crate::run::shared::Shared;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "forwarded requests",
    settings: |_| settings(3, |_| {}),
    perform: |lab| perform(lab).boxed(),
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    SmallPut,
    LargePut,
    Read,
    Renewal,
    TimeToLive,
    Removal,
    /// The validation of a downgrade.
    Validation,
}

const KINDS: [Kind; 6] =
    [Kind::SmallPut, Kind::LargePut, Kind::Read, Kind::Renewal, Kind::TimeToLive, Kind::Removal];
/// The follower answers these requests only after it has applied the leader's index.
const INDEXED: [Kind; 4] = [Kind::SmallPut, Kind::Read, Kind::Removal, Kind::Validation];
const REFUSALS: [(MembershipRefusal, Error); 8] = [
    (MembershipRefusal::MemberExists, Error::MemberExist),
    (MembershipRefusal::PeerUrlExists, Error::PeerURLExist),
    (MembershipRefusal::NotEnoughStarted, Error::MemberNotEnoughStarted),
    (MembershipRefusal::NotFound, Error::MemberNotFound),
    (MembershipRefusal::NotLearner, Error::MemberNotLearner),
    (MembershipRefusal::LearnerNotReady, Error::LearnerNotReady),
    (MembershipRefusal::TooManyLearners, Error::TooManyLearners),
    (MembershipRefusal::Unhealthy, Error::Unhealthy),
];

struct Follower {
    lab: Lab,
    client: Client<Channel>,
    leader: StandIn,
    script: Shared<Script>,
}

async fn perform(lab: Lab) -> Checked {
    lab.ready().await?;
    calls_to_silent_member(&lab).await?;
    let (leader, client) = (lab.stand_in(2).await?, lab.connect(2).await?);
    [3, 1].into_iter().for_each(|member| lab.members.cluster.kill(member));
    // The follower takes its leader for dead meanwhile.
    wait(100).await;
    let script = lab.script(1);
    script.lock().index = leader.next_id().index - 1;
    let follower = Follower { lab, client, leader, script };
    wait(10).await;
    let checks = async {
        follower.refuses_pre_vote().await?;
        // The stream to the dead leader has ended, and the follower opens the next one only after a second.
        wait(1_000).await;
        follower.errors().await?;
        follower.routes().await?;
        follower.waits_for_index().await
    };
    follower.leader.during(checks.boxed()).await?;
    follower.brief_silence().await?;
    follower.timeouts().await
}

/// Only the leader calls a member that fails its appends, once per heartbeat interval. It opens new connections for
/// that only while the member does not answer.
async fn calls_to_silent_member(lab: &Lab) -> Checked {
    let (silent, before) = (lab.script(3), lab.members.network().dials());
    wait(2_200).await;
    let (probes, dials) = (silent.lock().probes, lab.members.network().dials() - before);
    require((17..=23).contains(&probes) && dials < 12, || {
        format!("a silent member gets {probes} calls on {dials} connections")
    })?;
    // The old connections wait for TCP's next retry after this cut.
    lab.members.cluster.isolate(3);
    wait(1_700).await;
    lab.members.cluster.heal_all();
    silent.lock().probes = 0;
    wait(250).await;
    let probes = silent.lock().probes;
    require(probes > 0, || "the leader does not call a member that is back".to_owned())
}

fn delete(range_end: &'static str, prev_kv: bool) -> RequestOp {
    DeleteRangeRequest { key: "a".into(), range_end: range_end.into(), prev_kv }.into()
}

impl Follower {
    /// Succeeds if the client gets the leader's answer.
    async fn ask(&self, kind: Kind) -> Result<(), Status> {
        let client = &self.client;
        let put = async |bytes| client.kv().put(PutRequest::new("a", vec![0; bytes])).await;
        let asking = async {
            match kind {
                Kind::SmallPut => put(0).await.map(drop),
                Kind::LargePut => put(40_000).await.map(drop),
                Kind::Read => client.kv().range(RangeRequest::key("a")).await.map(drop),
                Kind::Renewal => {
                    let requests = stream::iter([LeaseKeepAliveRequest { id: 1 }]);
                    let mut responses =
                        client.lease().lease_keep_alive(requests).await?.into_inner();
                    responses
                        .message()
                        .await?
                        .map(drop)
                        .ok_or_else(|| Status::unknown("no renewal"))
                }
                Kind::TimeToLive => {
                    let request = LeaseTimeToLiveRequest { id: 1, keys: false };
                    client.lease().lease_time_to_live(request).await.map(drop)
                }
                Kind::Validation => {
                    let action = downgrade_request::DowngradeAction::Validate.into();
                    let request = DowngradeRequest { action, version: versions().1 };
                    client.maintenance().downgrade(request).await.map(drop)
                }
                Kind::Removal => {
                    client.cluster().member_remove(MemberRemoveRequest { id: 1 }).await.map(drop)
                }
            }
        };
        match SimRuntime::timeout(REACTION, asking.boxed()).await {
            Ok(Err(status)) if status.message() == Error::KeyNotFound.message() => Ok(()),
            // etcd sends this error without its usual prefix.
            Ok(Err(status)) if status.message() == "context deadline exceeded" => {
                Err(Error::DeadlineExceeded.into())
            }
            given => given.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer"))),
        }
    }

    /// A follower refuses an answer that names an entry from before its request. So the leader commits a new entry
    /// meanwhile, unless the script names one already.
    async fn with_new_entry<T>(&self, asking: BoxFuture<'_, T>) -> Checked<T> {
        let next = self.leader.next_id().index;
        let applied = self.lab.members.status(2).applied;
        if self.script.lock().index > applied {
            return Ok(asking.await);
        }
        self.script.lock().index = next;
        let committing = async {
            wait(15).await;
            self.leader.append(Payload::Blank(peer::Empty {})).await?;
            self.leader.commit().await
        };
        let (given, committed) = join(asking, committing).await;
        committed.map(|()| given)
    }

    /// Returns the time that the request has taken.
    async fn expect(&self, case: &str, kind: Kind, due: Option<Error>) -> Checked<Duration> {
        let (begin, is_put) = (self.lab.now(), matches!(kind, Kind::SmallPut | Kind::LargePut));
        let given = match due {
            None if is_put => self.with_new_entry(self.ask(kind).boxed()).await?.err(),
            _ => self.ask(kind).await.err(),
        };
        require(given.as_ref().map(Status::message) == due.map(|it| it.message()), || {
            format!("with {case}, {kind:?} gives {given:?} instead of {due:?}")
        })?;
        Ok(self.lab.now() - begin)
    }

    fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.script.lock().requests)
    }

    /// The leader has refuted its death, so the follower must not help to depose it.
    async fn refuses_pre_vote(&self) -> Checked {
        let (caller, term) = (self.leader.caller.named(self.lab.id(3), ""), self.leader.vote.term);
        let request = peer::VoteRequest {
            vote: Some(peer::Vote { term: term + 1, node_id: caller.sender, committed: false }),
            last_log_id: Some(self.leader.next_id()),
            leadership_transfer: false,
            cluster_id: caller.cluster_id,
            recipient: caller.recipient,
        };
        let given = caller.call::<peer::VoteResponse>("PreVote", request.encode_to_vec()).await;
        let is_refused = given.as_ref().map_or_else(
            |it| it.message().contains("still hears from its leader"),
            |it| !it.granted,
        );
        require(is_refused, || {
            format!("a follower with a leader answers a pre-vote with {given:?}")
        })
    }

    /// The follower repeats a request only if the leader has not executed it, or if a second execution does no harm.
    async fn errors(&self) -> Checked {
        for kind in KINDS {
            let unknown = match kind {
                // The follower waits for the entry, which never comes.
                Kind::SmallPut | Kind::LargePut => Some(Error::Timeout),
                Kind::Removal => Some(Error::TimeoutDueToLeaderFail),
                _ => None,
            };
            for (error, due) in [
                (PeerError::NotLeader, None),
                (PeerError::LeaderChanged, unknown),
                (PeerError::Stopped, unknown),
                (PeerError::Unspecified, unknown),
                (PeerError::Timeout, None),
                (PeerError::TooManyRequests, Some(Error::RequestTooManyRequests)),
            ] {
                self.script.lock().error = Some(error);
                let time = self.expect(&format!("the error {error:?}"), kind, due).await?;
                let requests = self.take_requests();
                // A retry comes after a pause.
                let pause = match due {
                    None => Duration::from_millis(20),
                    Some(Error::Timeout) => self.lab.config.request_timeout(),
                    Some(_) => Duration::ZERO,
                };
                let is_right = requests.len() == 1 + usize::from(due.is_none())
                    && (pause..pause + Duration::from_millis(180)).contains(&time);
                require(is_right, || {
                    format!("with the error {error:?}, {kind:?} sends {requests:?} in {time:?}")
                })?;
            }
        }
        for (refusal, error) in REFUSALS {
            self.script.lock().refusal = Some(refusal);
            self.expect(&format!("{refusal:?}"), Kind::Removal, Some(error)).await?;
        }
        Ok(())
    }

    /// Only small commands share the stream. No answer is large, because the follower reads its lists itself.
    async fn routes(&self) -> Checked {
        let txn = |success, failure| TxnRequest { compare: Vec::new(), success, failure };
        let operations: [(RequestOp, bool); 7] = [
            (PutRequest::new("a", vec![0; 30_000]).into(), true),
            (PutRequest::new("a", vec![0; 33_000]).into(), false),
            (RangeRequest::key("a").into(), true),
            (RangeRequest::between("a", "b").into(), true),
            (delete("", true), true),
            (delete("b", false), true),
            (delete("b", true), true),
        ];
        let expect_route = |case: String, is_shared| {
            let (given, due) = (self.take_requests(), ["Forward", "ForwardMany"]);
            require(given == [due[usize::from(is_shared)]], || format!("{case} takes {given:?}"))
        };
        self.take_requests();
        for (number, (operation, is_shared)) in operations.into_iter().enumerate() {
            if let Some(request_op::Request::RequestDeleteRange(delete)) = &operation.request {
                _ = answer(self.client.kv().delete_range(delete.clone())).await;
                expect_route(format!("{delete:?}"), is_shared)?;
            }
            let write = || RequestOp::from(PutRequest::new("z", ""));
            let nested = request_op::Request::RequestTxn(txn(vec![], vec![operation.clone()]));
            for operation in [operation, RequestOp { request: Some(nested) }] {
                _ = answer(self.client.kv().txn(txn(vec![write(), operation], vec![]))).await;
                expect_route(format!("a transaction with operation {number}"), is_shared)?;
            }
        }
        Ok(())
    }

    async fn waits_for_index(&self) -> Checked {
        const DELAY: Duration = Duration::from_millis(300);
        self.script.lock().index = self.leader.next_id().index;
        let committing = async {
            self.leader.append(Payload::Blank(peer::Empty {})).await?;
            SimRuntime::sleep(DELAY).await;
            self.leader.commit().await
        };
        let asking = try_join_all(INDEXED.map(|kind| self.expect("a late commit", kind, None)));
        let (times, committed) = join(asking, committing).await;
        let times = committed.and(times)?;
        require(times.iter().all(|time| *time >= DELAY), || {
            format!("{INDEXED:?} take {times:?}, although the commit takes {DELAY:?}")
        })
    }

    /// The follower begins its calls after two heartbeat intervals, and misses its leader after two election timeouts.
    /// It ends no watch before the third timeout without a leader.
    async fn brief_silence(&self) -> Checked {
        let mut watch = self.leader.during(watch_with_leader(&self.client).boxed()).await?;
        self.leader.during(wait(2_000).map(Ok).boxed()).await?;
        self.leader.heartbeat().await?;
        let (begin, before) = (self.lab.now(), std::mem::take(&mut self.script.lock().probes));
        require(before <= 2, || format!("a follower calls its live leader {before} times"))?;
        for (millis, probes, has_leader) in
            [(150, 0..=0, true), (260, 1..=2, true), (900, 6..=9, true), (1_100, 8..=11, false)]
        {
            SimRuntime::sleep(
                (begin + Duration::from_millis(millis)).saturating_sub(self.lab.now()),
            )
            .await;
            let (given, leader) = (self.script.lock().probes, self.lab.id(1));
            let shown = self.lab.status_of(2).await?.leader;
            require(probes.contains(&given) && (shown == leader) == has_leader, || {
                format!("after {millis} ms of silence, {given} calls came and {shown:x} leads")
            })?;
        }
        self.script.lock().index = self.leader.next_id().index;
        let asking = try_join_all(KINDS.map(|kind| self.expect("a returning leader", kind, None)));
        let returning = async {
            wait(700).await;
            self.leader.append(Payload::Blank(peer::Empty {})).await?;
            self.leader.commit().await
        };
        let (times, returned) = join(asking, returning).await;
        let times = returned.and(times)?;
        require(times.iter().all(|time| (700..850).contains(&time.as_millis())), || {
            format!("{KINDS:?} take {times:?}, although the leader returns after 700 ms")
        })?;
        require(watch.message().now_or_never().is_none(), || {
            "a brief loss of the leader ends a watch".to_owned()
        })
    }

    /// The requests must fail after `limit`.
    async fn expect_late(
        &self,
        case: &str,
        kinds: &[Kind],
        error: Error,
        limit: Duration,
    ) -> Checked {
        let asking: Vec<_> =
            kinds.iter().map(|kind| self.expect(case, *kind, Some(error))).collect();
        let times = try_join_all(asking).await?;
        require(times.iter().all(|it| (limit..limit * 11 / 10).contains(it)), || {
            format!("with {case}, {kinds:?} take {times:?} instead of {limit:?}")
        })
    }

    /// The error tells whether the follower still has a leader, and whether it has sent the request.
    async fn timeouts(&self) -> Checked {
        let limit = self.lab.config.request_timeout();
        self.script.lock().index = self.leader.next_id().index;
        let mut watch = self.leader.during(watch_with_leader(&self.client).boxed()).await?;
        self.leader
            .during(self.expect_late("no commit", &INDEXED, Error::Timeout, limit).boxed())
            .await?;
        self.expect_late("a lost leader", &INDEXED, Error::Timeout, limit).await?;
        let ending = watch.message().now_or_never().unwrap_or(Ok(None));
        refused("a watch without a leader", ending, Error::NoLeader)?;
        self.take_requests();
        let (puts, leases) = ([Kind::SmallPut, Kind::LargePut], [Kind::Renewal, Kind::TimeToLive]);
        try_join_all([
            self.expect_late("no leader", &puts, Error::DeadlineExceeded, limit),
            self.expect_late("no leader", &leases, Error::NoLeader, limit),
            self.expect_late("no leader", &[Kind::Read, Kind::Removal], Error::Timeout, limit),
        ])
        .await?;
        let requests = self.take_requests();
        require(requests.is_empty(), || format!("a follower without a leader sends {requests:?}"))?;

        // A query that a silent leader has accepted ends like one that found no leader.
        self.leader.heartbeat().await?;
        self.lab.members.host(1).pause();
        try_join_all([
            self.expect_late("a paused leader", &leases, Error::NoLeader, limit),
            self.expect_late("a paused leader", &[Kind::Read], Error::Timeout, limit),
        ])
        .await
        .map(drop)
    }
}
