//! An impostor takes the place of a follower, and gives the leader one kind of response after the other.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{MoveLeaderRequest, PutRequest, RangeRequest};
use detcd_api::peer::append_response::{Matched, Result as Answer};
use detcd_api::peer::{AppendRequest, AppendResponse, LogId, Vote, VoteRequest, VoteResponse};
use detcd_node::grpc::Channel;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use prost::Message;
use sim::SimRuntime;
use sim::log::Transcript;

use super::{Experiment, Lab, REACTION, in_background, put, settings, wait};
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};
use crate::run::shared::Shared;

pub(super) const IMPOSSIBLE: Experiment = Experiment {
    name: "impossible responses",
    settings: |_| settings(3, |_| {}),
    perform: |lab| impossible_responses(lab).boxed(),
};
pub(super) const HIGHER_VOTES: Experiment = Experiment {
    name: "higher votes",
    settings: |_| settings(3, |_| {}),
    perform: |lab| higher_votes(lab).boxed(),
};
pub(super) const BALLOTS: Experiment = Experiment {
    name: "responses to candidates",
    settings: |_| settings(3, |_| {}),
    perform: |lab| ballots(lab).boxed(),
};

const IMPOSTOR: usize = 3;
const SECOND: Duration = Duration::from_secs(1);
/// No term or index reaches this number.
const NUMBER_MAX: u64 = 1 << 62;
const BROKEN_RULES: &str = "a member broke Raft's rules";

/// Forges one response from the leader's vote and the last log id in the request.
type Forge = fn(Vote, LogId) -> Option<Answer>;

/// The leader's log ends at most one entry after the request.
const FORGES: [(&str, Forge); 11] = [
    ("no result", |_, _| None),
    ("a match beyond the log", |_, id| matched(LogId { index: id.index + 2, ..id })),
    ("a match far beyond the log", |_, id| matched(LogId { index: u64::MAX, ..id })),
    ("a match of a later term", |_, id| matched(LogId { term: id.term + 1, ..id })),
    ("a conflict at another entry", |_, _| Some(Answer::Conflict(LogId::default()))),
    ("a conflict beyond the log", |_, id| {
        Some(Answer::Conflict(LogId { index: id.index + 2, ..id }))
    }),
    ("a conflict of a later term", |_, id| {
        Some(Answer::Conflict(LogId { term: id.term + 1, ..id }))
    }),
    ("an unearned vote", |vote, _| Some(Answer::HigherVote(Vote { term: vote.term + 1, ..vote }))),
    ("a huge term", |_, _| higher_vote(NUMBER_MAX)),
    ("the last term", |_, _| higher_vote(u64::MAX)),
    (OLD_MATCH, |_, _| matched(LogId::default())),
];
/// Any five include a response that names a wrong entry, which the leader must log.
const FORGES_PER_RUN: usize = 5;
/// This could answer an earlier heartbeat, so the leader may count it as contact.
const OLD_MATCH: &str = "a match of the first entry";

fn matched(id: LogId) -> Option<Answer> {
    Some(Answer::Matched(Matched { log_id: Some(id) }))
}

fn higher_vote(term: u64) -> Option<Answer> {
    Some(Answer::HigherVote(Vote { term, node_id: 7, committed: false }))
}

/// The kinds of a leader's append requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Heartbeat,
    Entries,
    /// Asks whether the follower still follows, before a read.
    Confirmation,
}

/// The forged response, and the only kind of request that gets it. Other requests succeed.
type Script = Shared<Option<(Forge, Option<Kind>)>>;

impl Lab {
    fn follow_script(&self) -> Script {
        let script = Script::new(None);
        let current = script.clone();
        self.impersonate(IMPOSTOR, move |method, request| {
            let append =
                (method.name() == "Append").then(|| request.transcode_to::<AppendRequest>());
            let Some(Ok(append)) = append else { return Vec::new() };
            let last = append.entries.last().and_then(|entry| entry.log_id).or(append.prev_log_id);
            let kind = match (last, append.entries.is_empty()) {
                (None, _) => Kind::Confirmation,
                (_, true) => Kind::Heartbeat,
                _ => Kind::Entries,
            };
            let result = match current.lock().filter(|(_, only)| only.is_none_or(|it| it == kind)) {
                Some((forge, _)) => {
                    forge(append.vote.unwrap_or_default(), last.unwrap_or_default())
                }
                None => Some(Answer::Matched(Matched { log_id: last })),
            };
            vec![AppendResponse { result }.encode_to_vec()]
        });
        script
    }
}

async fn is_read_served(client: &Client<Channel>) -> bool {
    let read =
        SimRuntime::timeout(SECOND / 2, client.kv().range(RangeRequest::key("a")).boxed()).await;
    matches!(read, Ok(Ok(_)))
}

/// The leader needs the impostor for its quorum. An impossible response ends no term, commits no entry, confirms no
/// read, and is no contact. With honest responses, the leader then serves again.
async fn impossible_responses(mut lab: Lab) -> Checked {
    let (client, transcript) = (lab.ready().await?, Transcript::begin());
    let (script, term) = (lab.follow_script(), lab.status_of(1).await?.raft_term);
    // The honest follower still gives the leader a quorum.
    *script.lock() = Some((lab.dice.pick(&FORGES).1, None));
    put(&client, "a", 0).await?;
    // The impostor may get its request only after the quorum is complete.
    wait(100).await;
    *script.lock() = None;
    lab.members.cluster.kill(2);
    for (case, forge) in lab.dice.shuffled(FORGES.to_vec()).into_iter().take(FORGES_PER_RUN) {
        wait(300).await;
        let revision = put(&client, "a", 0).await?;
        succeed("a read", client.kv().range(RangeRequest::key("a"))).await?;
        *script.lock() = Some((forge, None));
        let mut kv = client.kv();
        in_background(async move { kv.put(PutRequest::new("a", "")).await });
        require(!is_read_served(&client).await, || format!("{case} confirms a read"))?;
        SimRuntime::sleep(2 * lab.plan.election_timeout).await;
        let status = lab.status_of(1).await?;
        require(status.raft_term == term, || format!("{case} ends the term"))?;
        require(lab.members.status(1).revision == revision, || format!("{case} commits an entry"))?;
        require(status.leader == 0 || case == OLD_MATCH, || format!("{case} counts as contact"))?;
        *script.lock() = None;
        let has_committed = within(REACTION, || lab.members.status(1).revision > revision).await;
        require(has_committed, || format!("after {case}, an honest follower commits no entry"))?;
    }
    let count = |text| {
        transcript.lines(BROKEN_RULES).iter().filter(|it| it["reason"].contains(text)).count()
    };
    require(count("does not name") > 0 && count("has lost entries") == 0, || {
        format!("the leader logs {:?} for impossible responses", transcript.lines(BROKEN_RULES))
    })?;

    // The real follower lacks the entries that the impostor has acknowledged.
    lab.members.cluster.kill(IMPOSTOR);
    lab.members.cluster.restart_founder_with(IMPOSTOR, |_| {});
    lab.await_service(IMPOSTOR).await?;
    require(count("has lost entries") == 1, || "the leader does not report lost entries".to_owned())
}

/// A leader steps down at a higher vote, even if that answers an earlier heartbeat. Such a vote confirms no read.
async fn higher_votes(mut lab: Lab) -> Checked {
    const HIGHER: Forge = |vote, _| higher_vote(vote.term + 1);
    let client = lab.ready().await?;
    let script = lab.follow_script();
    let cases = [Kind::Heartbeat, Kind::Entries].map(|kind| [(kind, 0), (kind, 150)]);
    for (kind, delay) in lab.dice.shuffled(cases.concat()) {
        lab.delay_links_of(IMPOSTOR, Duration::from_millis(delay));
        wait(1_500).await;
        let term = lab.members.status(1).term;
        *script.lock() = Some((HIGHER, Some(kind)));
        if kind == Kind::Entries {
            in_background(put(&client, "a", 0));
        }
        let has_left = within(SECOND, || lab.members.status(1).term > term).await;
        require(has_left, || {
            format!("a leader ignores a higher vote for {kind:?} that takes {delay} ms")
        })?;
        *script.lock() = None;
        lab.delay_links_of(IMPOSTOR, Duration::ZERO);
        lab.await_service(1).await?;
        wait(500).await;
        if !lab.members.status(1).is_leader {
            let (mut maintenance, target_id) = (lab.connect(2).await?.maintenance(), lab.id(1));
            let request = MoveLeaderRequest { target_id };
            succeed("a transfer", maintenance.move_leader(request)).await?;
        }
    }
    lab.members.cluster.kill(2);
    wait(1_000).await;
    require(is_read_served(&client).await, || "a follower confirms no read".to_owned())?;
    *script.lock() = Some((HIGHER, Some(Kind::Confirmation)));
    require(!is_read_served(&client).await, || "a higher vote confirms a read".to_owned())
}

/// Forges the vote in a response from the candidate's vote, and tells whether it is granted.
type Ballot = fn(Vote) -> (Option<Vote>, bool);

const BALLOT_CASES: [(&str, Ballot); 5] = [
    ("a refusal", |vote| (Some(Vote { node_id: 7, ..vote }), false)),
    ("a response without a vote", |_| (None, true)),
    ("an unearned vote", |vote| (Some(Vote { term: vote.term + 1_000, ..vote }), true)),
    ("an unearned refusal", |vote| (Some(Vote { term: vote.term + 1_000, ..vote }), false)),
    ("a huge term", |_| (Some(Vote { term: NUMBER_MAX, node_id: 7, committed: false }), false)),
];

/// The impostor grants each pre-vote. Only a valid response to the vote then elects the candidate, or raises its term.
async fn ballots(mut lab: Lab) -> Checked {
    lab.ready().await?;
    let ballot = Shared::new(BALLOT_CASES[0].1);
    let current = ballot.clone();
    [1, 2].into_iter().for_each(|member| lab.members.cluster.kill(member));
    lab.impersonate(IMPOSTOR, move |method, request| {
        let asked = method.name().ends_with("Vote").then(|| request.transcode_to::<VoteRequest>());
        let Some(Ok(VoteRequest { vote: Some(asked), last_log_id, .. })) = asked else {
            return Vec::new();
        };
        let (vote, granted) = match method.name() {
            "PreVote" => (Some(Vote { term: asked.term - 1, ..asked }), true),
            _ => current.lock()(asked),
        };
        vec![VoteResponse { vote, last_log_id, granted }.encode_to_vec()]
    });
    lab.members.cluster.restart(1);
    wait(1_000).await;
    for (case, forge) in lab.dice.shuffled(BALLOT_CASES.to_vec()) {
        let (before, elections) =
            (lab.members.status(1).term, lab.members.cluster.observed().elections());
        *ballot.lock() = forge;
        wait(2_000).await;
        let (term, is_elected) =
            (lab.members.status(1).term, lab.members.cluster.observed().elections() > elections);
        require(!is_elected && (before + 1..before + 1_000).contains(&term), || {
            format!(
                "after {case}, a candidate of term {before} has term {term}, and is elected: {is_elected}"
            )
        })?;
    }
    *ballot.lock() = |vote| (Some(vote), true);
    let is_elected = within(REACTION, || lab.members.status(1).is_leader).await;
    require(is_elected, || "a valid vote does not elect a candidate".to_owned())
}
