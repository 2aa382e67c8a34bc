//! Implements `--force-new-cluster`, which turns this member into a one-member cluster after the other members were
//! lost (K9).

use std::collections::BTreeMap;
use std::io;

use openraft::{EntryPayload, RaftLogReader};

use crate::config::Config;
use crate::raft::log_store::LogStore;
use crate::raft::{MemberNode, Membership, codec};
use crate::runtime::Runtime;
use crate::state::State;

/// Removes all other members from the cluster. Does nothing if the member has no cluster yet, or is its only member.
///
/// Unlike etcd, this keeps all entries of the log, even if this member does not know whether they are committed. The
/// lost members may have committed them, and clients may have seen the result.
pub(super) async fn force<R: Runtime>(
    log_store: &mut LogStore<R>,
    state: &State<R>,
    member_id: u64,
    config: &Config,
) -> io::Result<()> {
    let mark = state.mark();
    let stored =
        codec::decode_stored_membership(mark.membership.clone()).map_err(io::Error::other)?;
    let mut membership = stored.membership().clone();
    for entry in log_store.try_get_log_entries(mark.position.index..).await? {
        if let EntryPayload::Membership(later) = entry.payload {
            membership = later;
        }
    }
    let others: Vec<String> = membership
        .nodes()
        .filter(|(id, _)| **id != member_id)
        .map(|(id, _)| format!("{id:x}"))
        .collect();
    let votes = membership.voter_ids().any(|id| id == member_id);
    if membership.nodes().next().is_none() || (others.is_empty() && votes) {
        return Ok(());
    }
    let peer_urls = match membership.get_node(&member_id) {
        Some(node) => node.peer_urls.clone(),
        None => config.initial_advertise_peer_urls.clone(),
    };
    let node = MemberNode { peer_urls, ..MemberNode::default() };
    let nodes = BTreeMap::from([(member_id, node)]);
    let alone = Membership::new(vec![[member_id].into()], nodes);
    tracing::warn!(removed = others.join(", "), "forcing a new cluster with only this member");
    log_store.force(member_id, alone.map_err(io::Error::other)?).await
}
