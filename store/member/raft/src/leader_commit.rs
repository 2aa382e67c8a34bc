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

/// A request that continues a matching request is not compared with the log, because it must not wait for openraft's
/// loop.
pub(super) fn limit<R: Runtime>(
    raft: Raft<R>,
    requests: Pin<Box<impl Stream<Item = Request<R>> + Send + 'static>>,
) -> impl Stream<Item = Request<R>> + Send + 'static {
    unfold((raft, requests, None), |(raft, mut requests, matched)| async move {
        let mut request = requests.next().await?;
        let (vote, prev) = (request.vote, request.prev_log_id);
        let is_matching = matched == Some((vote, prev))
            || request.leader_commit.is_some() && matches(&raft, vote, prev).await;
        let end = request.entries.last().map(|entry| entry.log_id).or(prev);
        request.leader_commit = request.leader_commit.min(end).filter(|_| is_matching);
        Some((request, (raft, requests, is_matching.then_some((vote, end)))))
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
