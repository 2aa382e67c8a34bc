//! Limits a leader's commit index to the entries that its request confirms (Raft, figure 2).
//!
//! openraft remembers any commit index, even that of a request that it rejects. After a wrong one, it would try to apply
//! entries that its log does not have.

use std::pin::Pin;

use detcd_runtime::Runtime;
use futures_util::stream::unfold;
use futures_util::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;

use super::{LogId, Raft, RaftVote, TypeConfig};

type Request<R> = AppendEntriesRequest<TypeConfig<R>>;

/// After one request has matched the log, the later requests of the stream are not compared. They continue that request,
/// and must not wait for openraft's loop.
pub(super) fn limit<R: Runtime>(
    raft: Raft<R>,
    requests: Pin<Box<impl Stream<Item = Request<R>> + Send + 'static>>,
) -> impl Stream<Item = Request<R>> + Send + 'static {
    unfold((raft, requests, false), |(raft, mut requests, has_matched)| async move {
        let mut request = requests.next().await?;
        let has_matched = has_matched || matches(&raft, request.vote, request.prev_log_id).await;
        let end = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        request.leader_commit = request.leader_commit.min(end).filter(|_| has_matched);
        Some((request, (raft, requests, has_matched)))
    })
}

async fn matches<R: Runtime>(raft: &Raft<R>, vote: RaftVote, prev: Option<LogId>) -> bool {
    let matching = raft.with_raft_state(move |state| {
        let is_stored = |id: LogId| {
            Some(&id) <= state.local_committed() || state.log_ids.get(id.index) == Some(id)
        };
        vote >= *state.vote_ref() && prev.is_none_or(is_stored)
    });
    matching.await.unwrap_or(false)
}
