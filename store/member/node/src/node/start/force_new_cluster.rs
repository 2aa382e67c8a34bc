//! Implements `--force-new-cluster`, which turns this member into a one-member cluster after the other members were
//! lost.

use std::collections::BTreeMap;
use std::io;

use detcd_config::Config;
use detcd_machine::{Command, Requester};
use detcd_raft::log_store::LogStore;
use detcd_raft::{MemberNode, Membership, Proposal, codec};
use detcd_runtime::Runtime;
use detcd_state::{Lineage, State};
use openraft::{EntryPayload, RaftLogReader};

/// Removes all other members from the cluster. Does nothing if the member has no cluster yet, or is alone already
/// and was forced before.
///
/// Unlike etcd, this keeps all entries of the log, even if this member does not know whether they are committed. The
/// lost members may have committed them, and clients may have seen the result.
pub(super) async fn force<R: Runtime>(
    log_store: &mut LogStore<R>,
    state: &State<R>,
    member_id: u64,
    config: &Config,
) -> io::Result<()> {
    let last_applied = state.last_applied();
    let stored = codec::decode_stored_membership(last_applied.membership.clone())
        .map_err(io::Error::other)?;
    let mut membership = stored.membership().clone();
    let mut lineage = state.cluster_history().lineage.clone();
    for entry in log_store.try_get_log_entries(last_applied.position.index..).await? {
        match entry.payload {
            EntryPayload::Membership(later) => membership = later,
            EntryPayload::Normal(proposal) => {
                if let Ok((_, Command::SetMember(attributes))) = proposal.decoded() {
                    lineage = Lineage::from_attributes(attributes).unwrap_or(lineage);
                }
            }
            EntryPayload::Blank => {}
        }
    }
    let others: Vec<String> = membership
        .nodes()
        .filter(|(id, _)| **id != member_id)
        .map(|(id, _)| format!("{id:x}"))
        .collect();
    let votes = membership.voter_ids().any(|id| id == member_id);
    if membership.nodes().next().is_none() {
        return Ok(());
    }
    // The data of a lone member may be a copy from before its cluster grew, so it needs a new lineage too.
    if others.is_empty() && votes && lineage.was_forced() {
        // An earlier forced start may have ended before the commit.
        return log_store.commit_all().await;
    }
    let peer_urls = match membership.get_node(&member_id) {
        Some(node) => node.peer_urls.clone(),
        None => config.initial_advertise_peer_urls.clone(),
    };
    let node = MemberNode { peer_urls, ..MemberNode::default() };
    let nodes = BTreeMap::from([(member_id, node)]);
    let alone = Membership::new(vec![[member_id].into()], nodes);
    tracing::warn!(removed = others.join(", "), "forcing a new cluster with only this member");
    // The old cluster may have members that this one never heard of. Only a new lineage keeps them out.
    let lineage = Command::SetMember(lineage.extended(R::random_u64()).to_attributes());
    let payloads = vec![
        EntryPayload::Normal(Proposal::new(&Requester::Member, &lineage)),
        EntryPayload::Membership(alone.map_err(io::Error::other)?),
    ];
    log_store.force_all(member_id, payloads).await?;
    // Committed entries are applied before peers are served, so the old cluster gets no chance to overwrite them.
    log_store.commit_all().await
}
