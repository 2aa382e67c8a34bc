//! Finds two processes that run as one member, for example from a cloned volume.
//!
//! A member calls back each process that it has not reached at the sender's peer URL. The sender is waiting meanwhile,
//! so an answer from another process proves that both run. The sender then stops.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use detcd_api::peer;
use detcd_api::peer::report_reply::Phase;
use detcd_raft::MemberNode;
use detcd_runtime::Runtime;
use openraft_rt::WatchReceiver;

use super::Comparison;
use crate::service::comparison_client_on;

/// The process that last answered a call back, for each member.
#[derive(Debug, Default)]
pub(super) struct Reached(Mutex<BTreeMap<u64, u64>>);

impl Reached {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<R: Runtime> Comparison<R> {
    /// Stops this process if the peer `id` reports that another process answers at this member's peer URL.
    pub(super) fn end_if_doubled(&self, id: u64, reply: &peer::ReportReply) {
        if reply.is_sender_doubled && self.is_of_this_cluster(reply) {
            self.end(format!(
                "member {id:x} reaches another process at this member's peer URL; only one process \
                 may run as a member, and a copy of its data directory must not be started"
            ));
        }
    }

    pub(super) async fn is_sender_doubled(&self, request: &peer::ReportRequest) -> bool {
        let (id, process) = (request.sender, request.process);
        if process == 0 || self.reached.lock().get(&id) == Some(&process) {
            return false;
        }
        let stored = self.member.raft.server_metrics().borrow_watched().membership_config.clone();
        self.reached.lock().retain(|id, _| stored.membership().get_node(id).is_some());
        let Some(node) = stored.membership().get_node(&id) else { return false };
        let Some(reply) = Box::pin(self.call_back(id, node)).await else { return false };
        self.reached.lock().insert(id, reply.process);
        // If a repair has replaced the other process's data directory, that process stops and the sender may stay.
        reply.process != process
            && self.is_of_this_cluster(&reply)
            && reply.generation >= self.member.replica.peers().generation(id)
    }

    /// Uses a new connection. An existing one may still lead to an earlier process after the URL has moved.
    async fn call_back(&self, id: u64, node: &MemberNode) -> Option<peer::ReportReply> {
        let replica = &self.member.replica;
        let calling = async {
            let channel =
                replica.peers().new_channel(id, node, 2 * replica.heartbeat()).await.ok()?;
            let request = peer::ReportRequest { process: 0, ..self.request(id) };
            Some(comparison_client_on(channel).report(request).await.ok()?.into_inner())
        };
        R::timeout(replica.config().election_timeout(), calling).await.ok()?
    }

    fn is_of_this_cluster(&self, reply: &peer::ReportReply) -> bool {
        let history = self.member.replica.state().cluster_history();
        reply.phase() == Phase::Running && reply.lineage == history.lineage.to_string()
    }
}
