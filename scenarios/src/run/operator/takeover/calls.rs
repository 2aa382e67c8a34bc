//! Sends the requests of a takeover to a healed cluster.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{AuthStatusRequest, SnapshotRequest};
use detcd_node::grpc::Channel;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use tonic::{Response, Status};

use super::Takeover;
use crate::run::operator::mistakes::{Checked, Trouble};
use crate::workload::HASH_BYTES;

/// The time limit of a request.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);
const RECOVERY: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(100);

async fn answer<T>(
    call: impl Future<Output = Result<Response<T>, Status>> + Send,
) -> Result<T, Status> {
    let answer = SimRuntime::timeout(PATIENCE, call).await;
    Ok(answer.map_err(|_| Status::deadline_exceeded("no answer"))??.into_inner())
}

pub(super) async fn accepted<T>(
    request: &str,
    call: impl Future<Output = Result<Response<T>, Status>> + Send,
) -> Checked<T> {
    let refused = |it: Status| Trouble::Violation(format!("{request} fails: {}", it.message()));
    answer(call).await.map_err(refused)
}

/// Returns the database in a member's snapshot, without the hash after it.
pub(super) async fn download_snapshot(client: &Client<Channel>) -> Checked<Vec<u8>> {
    let downloading = async {
        let mut parts = client.maintenance().snapshot(SnapshotRequest {}).await?.into_inner();
        let mut file = Vec::new();
        while let Some(part) = parts.message().await? {
            file.extend_from_slice(&part.blob);
        }
        file.truncate(file.len().saturating_sub(HASH_BYTES));
        Ok(Response::new(file))
    };
    accepted("a snapshot", downloading).await
}

impl Takeover {
    pub(super) async fn channel(&self, member: usize) -> Checked<Channel> {
        let connected = self.client.connect(member, PATIENCE).await;
        connected.map_err(|_| Trouble::Violation(format!("member {member} accepts no connection")))
    }

    pub(super) async fn connect(&self, member: usize) -> Checked<Client<Channel>> {
        Ok(Client::new(self.channel(member).await?, http::Uri::from_static("http://member")))
    }

    /// `AuthStatus` is linearizable, and needs no user.
    pub(super) async fn await_service(&self, member: usize) -> Checked {
        let serves = async {
            loop {
                if let Ok(client) = self.connect(member).await
                    && answer(client.auth().auth_status(AuthStatusRequest {})).await.is_ok()
                {
                    return;
                }
                SimRuntime::sleep(POLL).await;
            }
        };
        let served = SimRuntime::timeout(RECOVERY, serves).await;
        served.map_err(|_| Trouble::Violation(format!("member {member} does not serve")))
    }
}
