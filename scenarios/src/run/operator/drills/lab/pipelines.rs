//! Sends a follower several append requests at once. It must answer as if they had come one after the other.

use std::time::Duration;

use bytes::Bytes;
use detcd_api::peer::append_response::Result as Answer;
use detcd_api::peer::entry::Payload;
use detcd_api::peer::{AppendRequest, AppendResponse, Empty, Entry, LogId, Vote};
use detcd_node::grpc::Verbatim;
use futures_util::{FutureExt, stream};
use http::uri::{PathAndQuery, Uri};
use prost::Message;
use tonic::Request;
use tonic::client::Grpc;

use super::forgeries::APPEND;
use super::{Experiment, Lab, settings, wait};
use crate::run::operator::drills::requests::{accepted, next_message, succeed};
use crate::run::operator::drills::{PATIENCE, within};
use crate::run::operator::mistakes::{Checked, Trouble, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "pipelined appends",
    settings: |_| settings(3, |it| it.election_timeout_ms = 2_000),
    perform: |lab| perform(lab).boxed(),
};

const STREAMS: usize = 8;
const REQUESTS: usize = 6;

/// The drill plays member 3. Within a stream, its term may rise, and its last request may leave a gap.
async fn perform(mut lab: Lab) -> Checked {
    lab.ready().await?;
    wait(300).await;
    let status = lab.status_of(2).await?;
    lab.members.cluster.observed().tolerate_violations();
    [1, 3].into_iter().for_each(|member| lab.members.cluster.kill(member));
    wait(300).await;
    let (cluster_id, recipient) = (status.header.unwrap_or_default().cluster_id, lab.id(2));
    let mut last = LogId { term: status.raft_term, node_id: 0, index: status.raft_index };
    let mut vote = Vote { term: last.term + 1, node_id: lab.id(3), committed: true };
    for _ in 0..STREAMS {
        let (mut requests, mut due) = (Vec::new(), Vec::new());
        for place in 1..=REQUESTS {
            let has_gap = place == REQUESTS && lab.dice.percent(50);
            vote.term += u64::from(!has_gap && lab.dice.percent(25));
            let previous = LogId { index: last.index + u64::from(has_gap), ..last };
            let id = LogId { term: vote.term, index: previous.index + 1, ..last };
            requests.push(AppendRequest {
                vote: Some(vote),
                prev_log_id: Some(previous),
                entries: vec![Entry { log_id: Some(id), payload: Some(Payload::Blank(Empty {})) }],
                leader_commit: Some(if has_gap { last } else { id }),
                cluster_id,
                recipient,
            });
            due.push((!has_gap).then_some(id));
            last = if has_gap { last } else { id };
        }
        let (given, term) = (lab.append_all(requests).await?, lab.members.status(2).term);
        require(given == due && term == vote.term, || {
            format!(
                "a follower matches {given:?} in term {term}, not {due:?} in term {}",
                vote.term
            )
        })?;
        let has_applied = within(PATIENCE, || lab.members.status(2).applied == last.index).await;
        require(has_applied, || format!("a follower does not apply the committed entry {last:?}"))?;
    }
    let empty = AppendRequest { vote: Some(vote), cluster_id, recipient, ..Default::default() };
    slow_disk(&lab, &empty, last).await
}

/// A follower with a slow disk keeps up with a leader that sends one entry per request.
async fn slow_disk(lab: &Lab, empty: &AppendRequest, last: LogId) -> Checked {
    const SYNC: Duration = Duration::from_millis(100);
    const COUNT: u64 = 640;
    let id = |distance| LogId { index: last.index + distance, ..last };
    let request = |distance| AppendRequest {
        prev_log_id: Some(id(distance - 1)),
        entries: vec![Entry {
            log_id: Some(id(distance)),
            payload: Some(Payload::Blank(Empty {})),
        }],
        ..empty.clone()
    };
    lab.stall(2, "wal", SYNC, PATIENCE);
    let (begin, requests) = (lab.now(), (1..=COUNT).map(request).collect());
    let given = lab.append_all(requests).await?;
    let time = lab.now() - begin;
    require(given.iter().copied().eq((1..=COUNT).map(|it| Some(id(it)))) && time < 7 * SYNC, || {
        format!("with syncs of {SYNC:?}, {COUNT} appends get {} answers in {time:?}", given.len())
    })
}

impl Lab {
    /// Returns the log id that member 2 matches for each request.
    async fn append_all(&self, requests: Vec<AppendRequest>) -> Checked<Vec<Option<LogId>>> {
        let mut client =
            Grpc::with_origin(self.connect_as_peer(2).await?, Uri::from_static("http://member"));
        client.ready().await.map_err(|_| Trouble::Unsuitable)?;
        let messages: Vec<Bytes> = requests.iter().map(|it| it.encode_to_vec().into()).collect();
        let (request, path) =
            (Request::new(stream::iter(messages)), PathAndQuery::from_static(APPEND));
        let mut responses =
            succeed("an append", client.streaming(request, path, Verbatim).boxed()).await?;
        let mut matched = Vec::new();
        while let Some(response) = accepted("an append", next_message(&mut responses).await)? {
            matched.push(match AppendResponse::decode(response).unwrap_or_default().result {
                Some(Answer::Matched(it)) => it.log_id,
                _ => None,
            });
        }
        // The member reports its new term a moment later.
        wait(20).await;
        Ok(matched)
    }
}
