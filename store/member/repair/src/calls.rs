//! Calls the repair service of other members.

use detcd_api::peer;
use detcd_api::peer::repair_client::RepairClient;
use detcd_raft::MemberNode;
use detcd_raft::peers::Purpose;
use detcd_replica::{Member, Replica};
use detcd_runtime::Runtime;
use detcd_transport::Channel;
use futures_util::future::join_all;
use tonic::Status;

use crate::service::client_on;

/// Whether each of these members still has its files and waits for a repair.
#[deprecated(note = "members compare their data all the time; use `Fencing::fence`")]
pub async fn all_wait<R: Runtime>(replica: &Replica<R>, ids: &[u64]) -> bool {
    let members = replica.cluster().members();
    let asking = members.iter().filter(|it| ids.contains(&it.id)).map(|it| condition(replica, it));
    join_all(asking)
        .await
        .into_iter()
        .all(|reply| reply.is_ok_and(|it| it.token != 0 && it.has_files))
}

/// Uses the connection of the heartbeats. If an earlier process of the member still has it, that process answers.
pub(crate) async fn condition<R: Runtime>(
    replica: &Replica<R>,
    member: &Member,
) -> Result<peer::ConditionReply, Status> {
    let request =
        peer::ConditionRequest { cluster_id: replica.peers().cluster_id(), recipient: member.id };
    let asking =
        async { client(replica, member, Purpose::Control).await?.condition(request).await };
    let reply = R::timeout(2 * replica.config().election_timeout(), asking).await;
    Ok(reply.map_err(|_| Status::deadline_exceeded("no answer"))??.into_inner())
}

pub(crate) async fn client<R: Runtime>(
    replica: &Replica<R>,
    member: &Member,
    purpose: Purpose,
) -> Result<RepairClient<Channel>, Status> {
    let node = MemberNode { peer_urls: member.peer_urls.clone(), awaits_vote: false };
    let channel = replica.peers().channel(member.id, &node, purpose).await;
    channel.map(client_on).map_err(|error| Status::unavailable(error.to_string()))
}
