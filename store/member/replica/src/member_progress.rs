//! Asks all members how far they have applied the log.

use std::time::Duration;

use detcd_api::peer;
use detcd_raft::peers::Purpose;
use detcd_runtime::Runtime;
use futures_util::future::join_all;
use openraft_rt::Instant as _;
use tonic::Code;

use crate::{Member, Replica};

#[derive(Debug, Clone)]
pub struct MemberProgress {
    pub member: Member,
    /// `None` if the member did not answer.
    pub round_trip: Option<Duration>,
    /// `None` if the member did not answer, or runs an older detcd without the `Progress` RPC.
    pub reply: Option<peer::ProgressReply>,
}

pub(crate) fn own_progress<R: Runtime>(replica: &Replica<R>) -> peer::ProgressReply {
    let status = replica.status();
    peer::ProgressReply {
        committed_index: status.raft_index,
        applied_index: status.raft_applied_index,
        db_size: status.db_size,
        db_quota: status.db_size_quota,
    }
}

/// Asks every member for its log indexes and database size. Waits at most one election timeout, and works without a
/// leader.
pub async fn cluster_progress<R: Runtime>(replica: &Replica<R>) -> Vec<MemberProgress> {
    let limit = replica.config().election_timeout();
    let asking = replica.cluster().members().into_iter().map(|member| async move {
        let answer = R::timeout(limit, progress_of(replica, member.id)).await;
        let (round_trip, reply) = answer.ok().flatten().unzip();
        MemberProgress { member, round_trip, reply: reply.flatten() }
    });
    join_all(asking).await
}

async fn progress_of<R: Runtime>(
    replica: &Replica<R>,
    id: u64,
) -> Option<(Duration, Option<peer::ProgressReply>)> {
    if id == replica.member_id() {
        return Some((Duration::ZERO, Some(own_progress(replica))));
    }
    // Connect first, so that the handshake does not count as the round trip.
    replica
        .inner
        .peers
        .client(id, &replica.inner.leadership.node(id)?, Purpose::Control)
        .await
        .ok()?;
    let sent_at = R::Instant::now();
    let reply = match replica.inner.prober.ask(id).await? {
        Ok(reply) => Some(reply.into_inner()),
        Err(status) if status.code() == Code::Unimplemented => None,
        Err(_) => return None,
    };
    Some((sent_at.elapsed(), reply))
}
