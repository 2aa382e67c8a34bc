//! Asks the other members for hashes of their data.

use detcd_api::peer;
use detcd_machine::{HashSpan, SpanHash};
use detcd_raft::peers::Purpose;
use detcd_runtime::Runtime;
use detcd_state::HashAnswer;
use futures_util::future::join_all;

use crate::Replica;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PeerHash {
    pub(super) member_id: u64,
    pub(super) is_voter: bool,
    /// The member's hash; `None` if the member is unreachable or does not have the revision.
    pub(super) answer: Option<HashAnswer>,
}

impl PeerHash {
    pub(super) fn hash(&self) -> Option<SpanHash> {
        self.answer.map(|answer| answer.hash)
    }
}

/// The hashes of all other members at `revision`.
pub(super) async fn peer_hashes<R: Runtime>(replica: &Replica<R>, revision: i64) -> Vec<PeerHash> {
    let limit = replica.config().request_timeout();
    let others =
        replica.cluster().members().into_iter().filter(|member| member.id != replica.member_id());
    let asking = others.map(|member| async move {
        let asking = peer_hash(replica, member.id, revision);
        let answer = R::timeout(limit, asking).await.unwrap_or_else(|_elapsed| {
            let member = format!("{:x}", member.id);
            tracing::warn!(member, revision, "no hash to compare: the member took too long");
            None
        });
        PeerHash { member_id: member.id, is_voter: !member.is_learner, answer }
    });
    join_all(asking).await
}

async fn peer_hash<R: Runtime>(
    replica: &Replica<R>,
    member_id: u64,
    revision: i64,
) -> Option<HashAnswer> {
    let node = replica.inner.leadership.node(member_id)?;
    let client = replica.inner.peers.client(member_id, &node, Purpose::Forward).await;
    let cluster_id = replica.inner.peers.cluster_id();
    let request = peer::HashRequest { cluster_id, recipient: member_id, revision };
    let asked = client.ok()?.hash(request).await;
    let reply = asked.inspect_err(|status| {
        let member = format!("{member_id:x}");
        tracing::warn!(member, revision, problem = status.message(), "no hash to compare");
    });
    let reply = reply.ok()?.into_inner();
    let (compact_revision, revision) = (reply.compact_revision, reply.hashed_revision);
    let hash = SpanHash { span: HashSpan { compact_revision, revision }, hash: reply.hash };
    Some(HashAnswer { revision: reply.revision, hash })
}
