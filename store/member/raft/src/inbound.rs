//! Passes requests from other members to openraft, and returns its responses.
//!
//! The peer service has already checked the sender, the recipient and the plausibility of the request.

use detcd_api::peer;
use detcd_runtime::Runtime;
use detcd_storage::SnapshotWriter;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use prost::Message;
use tonic::Status;

use super::applier::{SnapshotData, snapshot_meta};
use super::log_store::NOBODY;
use super::{Raft, RaftVote, Snapshot, TypeConfig, codec};

type C<R> = TypeConfig<R>;

/// Queued append requests are merged into one request. These constants limit how many are merged, and their total size.
const JOINED_REQUESTS_MAX: usize = 32;
const JOINED_BYTES_MAX: usize = 256 << 10;

pub fn missing(what: &str) -> Status {
    Status::invalid_argument(format!("{what} is missing"))
}

pub fn malformed(error: impl std::fmt::Display) -> Status {
    Status::invalid_argument(error.to_string())
}

fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

/// Passes a stream of append requests to openraft. The first invalid request ends the stream with its error.
pub fn append<R: Runtime>(
    raft: &Raft<R>,
    requests: impl Stream<Item = Result<peer::AppendRequest, Status>> + Send + 'static,
) -> BoxStream<'static, Result<peer::AppendResponse, Status>> {
    // Queues the `earlier_ends` of each merged request until openraft has answered that request. The channel needs no
    // bound, because openraft limits the number of its unanswered requests.
    let (unanswered, answered) = std::sync::mpsc::channel();
    let (refuse, refusal) = std::sync::mpsc::channel();
    let requests = requests
        .map(|message| {
            message.and_then(|message| Ok((message.encoded_len(), append_request::<R>(message)?)))
        })
        .take_while(move |request| {
            if let Err(status) = request {
                tracing::debug!(%status, "append stream ended");
                _ = refuse.send(status.clone());
            }
            std::future::ready(request.is_ok())
        })
        .filter_map(|request| std::future::ready(request.ok()))
        .ready_chunks(JOINED_REQUESTS_MAX)
        .flat_map(|waiting| futures_util::stream::iter(join::<R>(waiting)))
        .map(move |Joined { request, earlier_ends }| {
            // Sending fails only if the response stream was dropped, and then the value is not needed.
            let _ = unanswered.send(earlier_ends);
            request
        });
    let requests = super::leader_commit::limit(raft.clone(), Box::pin(requests));
    // openraft answers a merged request once, but a leader that runs detcd's first release expects one response for
    // each request that it sent. So a successful response is expanded into one per original request.
    let answers = raft.stream_append(requests).flat_map(move |answer| {
        let ends = answered.try_recv().unwrap_or_default();
        let earlier = match &answer {
            Ok(Ok(matched)) => {
                ends.into_iter().map(|end| end.min(*matched)).map(Ok).map(Ok).collect()
            }
            _ => Vec::new(),
        };
        futures_util::stream::iter(earlier.into_iter().chain([answer]))
    });
    let answers = answers.map(|answer| match answer {
        Ok(result) => Ok(append_response::<R>(result)),
        Err(fatal) => Err(stopped(fatal)),
    });
    let refusal = futures_util::stream::iter(std::iter::from_fn(move || refusal.try_recv().ok()));
    answers.chain(refusal.map(Err)).boxed()
}

struct Joined<R: Runtime> {
    request: AppendEntriesRequest<C<R>>,
    /// For each request that was merged into `request`, except the final one, the log id at which that request ended.
    earlier_ends: Vec<Option<super::LogId>>,
}

/// Merges consecutive append requests of the same leader. `waiting` holds each request with its size in bytes. openraft
/// handles only 64 requests per fsync. Without merging, a follower with a slow disk would lag more and more behind a
/// leader that sends one entry per request.
fn join<R: Runtime>(waiting: Vec<(usize, AppendEntriesRequest<C<R>>)>) -> Vec<Joined<R>> {
    let mut joined: Vec<Joined<R>> = Vec::new();
    let mut last_bytes = 0;
    for (bytes, request) in waiting {
        if let Some(Joined { request: last, earlier_ends }) = joined.last_mut()
            && last.vote == request.vote
            && last.entries.last().is_some_and(|end| Some(end.log_id) == request.prev_log_id)
            && last_bytes + bytes <= JOINED_BYTES_MAX
        {
            earlier_ends.push(request.prev_log_id);
            last.entries.extend(request.entries);
            last.leader_commit = request.leader_commit;
            last_bytes += bytes;
        } else {
            joined.push(Joined { request, earlier_ends: Vec::new() });
            last_bytes = bytes;
        }
    }
    joined
}

fn append_request<R: Runtime>(
    message: peer::AppendRequest,
) -> Result<AppendEntriesRequest<C<R>>, Status> {
    let entries = message
        .entries
        .into_iter()
        .map(codec::entry_from_peer::<R>)
        .collect::<Result<_, _>>()
        .map_err(malformed)?;
    Ok(AppendEntriesRequest {
        vote: codec::vote_from_peer(message.vote.ok_or_else(|| missing("vote"))?),
        prev_log_id: message.prev_log_id.map(codec::log_id_from_peer),
        entries,
        leader_commit: message.leader_commit.map(codec::log_id_from_peer),
    })
}

fn append_response<R: Runtime>(result: AppendResult<C<R>>) -> peer::AppendResponse {
    use peer::append_response::{Matched, Result as Answer};
    let answer = match result {
        Ok(matched) => Answer::Matched(Matched { log_id: matched.map(codec::log_id_to_peer) }),
        Err(AppendError::Conflict { log_id: id, .. }) => {
            Answer::Conflict(codec::log_id_to_peer(id))
        }
        Err(AppendError::HigherVote(vote)) => Answer::HigherVote(codec::vote_to_peer(&vote)),
    };
    peer::AppendResponse { result: Some(answer) }
}

pub async fn vote<R: Runtime>(
    raft: &Raft<R>,
    request: peer::VoteRequest,
) -> Result<peer::VoteResponse, Status> {
    let response = raft.vote(vote_request(raft, request).await?).await.map_err(stopped)?;
    Ok(vote_response::<R>(&response))
}

pub async fn pre_vote<R: Runtime>(
    raft: &Raft<R>,
    request: peer::VoteRequest,
) -> Result<peer::VoteResponse, Status> {
    let response = raft.pre_vote(vote_request(raft, request).await?).await.map_err(stopped)?;
    Ok(vote_response::<R>(&response))
}

/// Keeps this member from voting in `term`, and from following the leaders of earlier terms. Does nothing if the member
/// has reached that term.
pub async fn abstain<R: Runtime>(raft: &Raft<R>, term: u64) -> Result<(), Status> {
    let reading = raft.with_raft_state(|state| (*state.vote_ref(), state.log_ids.last().copied()));
    let (own, last_log_id) = reading.await.map_err(stopped)?;
    if own.leader_id.term < term {
        let vote = RaftVote::new(term, NOBODY);
        // The transfer overrides the lease of the leader in the stored vote.
        let request = VoteRequest { vote, last_log_id, leadership_transfer_from: Some(own) };
        raft.vote(request).await.map_err(stopped)?;
    }
    Ok(())
}

async fn vote_request<R: Runtime>(
    raft: &Raft<R>,
    request: peer::VoteRequest,
) -> Result<VoteRequest<C<R>>, Status> {
    let vote = request.vote.ok_or_else(|| missing("vote"))?;
    let last_log_id = request.last_log_id.map(codec::log_id_from_peer);
    let mut message = VoteRequest::new(codec::vote_from_peer(vote), last_log_id);
    if request.leadership_transfer {
        // The request does not name the leader that resigns. It is the leader of the term before the candidate's.
        let own = raft.with_raft_state(|state| *state.vote_ref()).await.map_err(stopped)?;
        message.leadership_transfer_from = (own.leader_id.term + 1 == vote.term).then_some(own);
    }
    Ok(message)
}

fn vote_response<R: Runtime>(response: &VoteResponse<C<R>>) -> peer::VoteResponse {
    peer::VoteResponse {
        vote: Some(codec::vote_to_peer(&response.vote)),
        last_log_id: response.last_log_id.map(codec::log_id_to_peer),
        granted: response.vote_granted,
    }
}

/// Installs a completely received snapshot.
pub async fn install<R: Runtime>(
    raft: &Raft<R>,
    header: peer::SnapshotHeader,
    received: SnapshotWriter<R>,
) -> Result<peer::SnapshotReply, Status> {
    let vote = codec::vote_from_peer(header.vote.ok_or_else(|| missing("vote"))?);
    let meta = header.meta.ok_or_else(|| missing("snapshot meta"))?;
    let meta = codec::snapshot_meta_from_peer(meta).map_err(malformed)?;
    // openraft treats a failed installation as fatal.
    if received.last_applied().and_then(|last_applied| snapshot_meta(last_applied).ok()).as_ref()
        != Some(&meta)
    {
        return Err(malformed("the snapshot differs from its metadata"));
    }
    let snapshot = Snapshot::<R> { meta, snapshot: SnapshotData::Received(Box::new(received)) };
    let response = raft.install_full_snapshot(vote, snapshot).await.map_err(stopped)?;
    Ok(peer::SnapshotReply { vote: Some(codec::vote_to_peer(&response.vote)) })
}

/// Handles a leader's request to transfer its leadership.
pub async fn transfer_leader<R: Runtime>(
    raft: &Raft<R>,
    request: peer::TransferLeaderRequest,
) -> Result<peer::TransferLeaderReply, Status> {
    let vote = codec::vote_from_peer(request.vote.ok_or_else(|| missing("vote"))?);
    let last_log_id = request.last_log_id.map(codec::log_id_from_peer);
    let message = TransferLeaderRequest::new(vote, request.to, last_log_id);
    let response = raft.handle_transfer_leader(message).await.map_err(stopped)?;
    response.map_err(|error| Status::failed_precondition(error.to_string()))?;
    Ok(peer::TransferLeaderReply {})
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;
    use openraft::EntryPayload;
    use openraft::entry::RaftEntry;

    use super::*;
    use crate::Entry;

    /// Calls `join` on requests given as (term, entry indexes, size in bytes). Returns the number of entries in each
    /// merged request.
    fn joined<const N: usize>(requests: [(u64, std::ops::Range<u64>, usize); N]) -> Vec<usize> {
        let id = |index| codec::log_id_from_peer(peer::LogId { term: 1, node_id: 1, index });
        let entry = |index| Entry::<TokioRuntime>::new(id(index), EntryPayload::Blank);
        let requests = requests.map(|(term, indexes, bytes)| {
            let vote = codec::vote_from_peer(peer::Vote { term, node_id: 1, committed: true });
            let prev_log_id = Some(id(indexes.start - 1));
            let entries = indexes.map(entry).collect();
            (bytes, AppendEntriesRequest { vote, prev_log_id, entries, leader_commit: None })
        });
        join::<TokioRuntime>(requests.into()).iter().map(|it| it.request.entries.len()).collect()
    }

    #[test]
    fn only_consecutive_requests_of_one_leader_are_joined() {
        assert_eq!(joined([(1, 1..3, 9), (1, 3..3, 9), (1, 3..4, 9)]), [3]);
        assert_eq!(joined([(1, 1..3, 9), (2, 3..4, 9)]), [2, 1]);
        assert_eq!(joined([(1, 1..3, 9), (1, 4..5, 9)]), [2, 1]);
        assert_eq!(joined([(1, 1..3, JOINED_BYTES_MAX), (1, 3..4, 9)]), [2, 1]);
    }
}
